// SPDX-License-Identifier: Apache-2.0
/**
 * Manages the UDP sockets for BFD sessions with BGP peers: one for each combination of port, IP family and VRF in use.
 */
import type { BfdReflex, ReflexId } from '../lib/bfd-reflex.ts'
import type { BfdNeed } from './need.ts'

/** UDP destination ports of single-hop BFD (RFC 5881 §4) and multihop BFD (RFC 5883 §5). */
const SINGLE_HOP_PORT = 3784
const MULTIHOP_PORT = 4784
/** TTL of sent BFD packets, as RFC 5881 §5 requires. In multihop sessions the peer decides which TTL it accepts. */
const SENT_TTL = 255

export class BfdPorts {
  readonly #reflex: BfdReflex
  readonly #open = new Map<string, ReflexId>()

  constructor(reflex: BfdReflex) {
    this.#reflex = reflex
  }

  /**
   * Returns the socket for a BFD session config, opening it if necessary. Throws an OperationalError on network errors.
   */
  for(need: BfdNeed, port = portOf(need)): ReflexId {
    const key = keyOf(need, port)
    const known = this.#open.get(key)
    if (known !== undefined) return known
    const local = { address: isIpv6(need) ? '::' : '0.0.0.0', port }
    const device = need.device === null ? {} : { device: need.device }
    const socket = this.#reflex.openSocket(local, { ttl: SENT_TTL, ...device })
    this.#open.set(key, socket)
    return socket
  }

  /**
   * Returns whether `socket` listens on the BFD port that the session does not use, in the session's IP family and VRF.
   */
  isOtherPort(need: BfdNeed, socket: ReflexId): boolean {
    return this.#open.get(keyOf(need, getOtherPort(need))) === socket
  }

  /**
   * Closes the sockets that none of the given sessions uses. Sessions in `onBothPorts` also keep the other BFD port
   * open.
   */
  keep(needs: readonly BfdNeed[], onBothPorts: readonly BfdNeed[] = []): void {
    const others = onBothPorts.map((need) => keyOf(need, getOtherPort(need)))
    const kept = new Set([...needs.map((need) => keyOf(need, portOf(need))), ...others])
    for (const [key, socket] of this.#open) {
      if (kept.has(key)) continue
      this.#open.delete(key)
      this.#reflex.closeSocket(socket)
    }
  }
}

/** Returns the UDP port on which both ends of the BFD session listen: 3784 for single-hop, 4784 for multihop. */
export function portOf({ link }: BfdNeed): number {
  return link === null ? MULTIHOP_PORT : SINGLE_HOP_PORT
}

/** Returns the BFD port to which a peer sends if it disagrees about whether the session is single-hop or multihop. */
export function getOtherPort(need: BfdNeed): number {
  return portOf(need) === MULTIHOP_PORT ? SINGLE_HOP_PORT : MULTIHOP_PORT
}

function keyOf(need: BfdNeed, port: number): string {
  return `${port} ${isIpv6(need)} ${need.device ?? ''}`
}

function isIpv6({ address }: BfdNeed): boolean {
  return address.includes(':')
}
