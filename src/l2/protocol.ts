// SPDX-License-Identifier: Apache-2.0
/** Protocol-specific operations for ARP and NDP: which links support each protocol, and how an address is announced. */
import type { NeighborProtocol } from '../lib/neighbors.ts'
import type { Link } from '../lib/net.ts'
import { encode as encodeArp, gratuitous, putGratuitousIp } from './arp.ts'
import { encode as encodeNdp, unsolicited } from './ndp.ts'
import { answersArp, answersNdp } from './scan.ts'

export type Spoken = Readonly<{
  /** Human-readable name of the protocol. */
  name: string
  isSpokenOn(link: Link): boolean
  /**
   * Returns a function that builds one round of announcement frames for an address. The frames are valid until that
   * function is called again.
   */
  announcing(link: Link): (ip: string) => readonly Uint8Array[]
}>

export const SPOKEN: Readonly<Record<NeighborProtocol, Spoken>> = {
  arp: {
    name: 'ARP',
    isSpokenOn: answersArp,
    // Send both a request and a reply, because some neighbours accept only one of them. The frames are reused and only
    // the address is rewritten, because a thousand addresses may move at once.
    announcing({ mac }) {
      const frames = (['request', 'reply'] as const).map((operation) => encodeArp(gratuitous(operation, 0, mac ?? '')))
      return (ip) => {
        for (const frame of frames) putGratuitousIp(frame, numberOf(ip))
        return frames
      }
    },
  },
  ndp: {
    name: 'NDP',
    isSpokenOn: answersNdp,
    announcing:
      ({ mac, linkLocal }) =>
      (ip) => [encodeNdp(unsolicited(ip, mac ?? '', linkLocal ?? ''))],
  },
}

/** Converts a dotted IPv4 address to a 32-bit number. */
export function numberOf(ipv4: string): number {
  return ipv4.split('.').reduce((number, octet) => number * 256 + Number(octet), 0)
}
