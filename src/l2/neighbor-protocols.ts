// SPDX-License-Identifier: Apache-2.0
/** Protocol-specific operations for ARP and NDP: which links support each protocol, and how an address is announced. */

import type { Link } from '../net/links.ts'
import type { NeighborProtocol } from '../net/neighbor-fast-path.ts'
import { buildGratuitousArp, encodeArpFrame as encodeArp, setGratuitousArpIp } from './arp.ts'
import { supportsArp, supportsNdp } from './interface-filter.ts'
import { buildUnsolicitedAdvertisement, encodeNdpFrame as encodeNdp } from './ndp.ts'

export type NeighborProtocolOps = Readonly<{
  /** Human-readable name of the protocol. */
  name: string
  supportsLink(link: Link): boolean
  /**
   * Returns a function that builds one round of announcement frames for an address. The frames are valid until that
   * function is called again.
   */
  createRoundBuilder(link: Link): (ip: string) => readonly Uint8Array[]
}>

export const NEIGHBOR_PROTOCOL_OPS: Readonly<Record<NeighborProtocol, NeighborProtocolOps>> = {
  arp: {
    name: 'ARP',
    supportsLink: supportsArp,
    // Send both a request and a reply, because some neighbors accept only one of them. The frames are reused and only
    // the address is rewritten, because a thousand addresses may move at once.
    createRoundBuilder({ mac }) {
      const frames = (['request', 'reply'] as const).map((operation) =>
        encodeArp(buildGratuitousArp(operation, 0, mac ?? '')),
      )
      return (ip) => {
        for (const frame of frames) setGratuitousArpIp(frame, ipv4ToNumber(ip))
        return frames
      }
    },
  },
  ndp: {
    name: 'NDP',
    supportsLink: supportsNdp,
    createRoundBuilder({ mac, linkLocal }) {
      return (ip) => [encodeNdp(buildUnsolicitedAdvertisement(ip, mac ?? '', linkLocal ?? ''))]
    },
  },
}

/** Converts a dotted IPv4 address to a 32-bit number. */
export function ipv4ToNumber(ipv4: string): number {
  return ipv4.split('.').reduce((number, octet) => number * 256 + Number(octet), 0)
}
