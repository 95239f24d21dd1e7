// SPDX-License-Identifier: Apache-2.0
/** The sockets for BFD with BGP peers: one for each port, IP family and VRF in use. */
import type { BfdReflex, ReflexId } from '../lib/bfd-reflex.ts'
import type { BfdNeed } from './need.ts'

/** RFC 5881 §4, RFC 5883 §5. */
const SINGLE_HOP_PORT = 3784
const MULTIHOP_PORT = 4784
/** RFC 5881 §5. Over several hops the peer decides which TTL it accepts. */
const SENT_TTL = 255

export class BfdPorts {
  readonly #reflex: BfdReflex
  readonly #open = new Map<string, ReflexId>()

  constructor(reflex: BfdReflex) {
    this.#reflex = reflex
  }

  /** Returns the socket for this need, and opens it if necessary. Throws Fault<NetworkFault>. */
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

  /** Whether `socket` listens on the port that this need does not use, in its family and VRF. */
  isOtherPort(need: BfdNeed, socket: ReflexId): boolean {
    return this.#open.get(keyOf(need, getOtherPort(need))) === socket
  }

  /** Closes the sockets that none of these needs uses. Those of `onBothPorts` keep the other port, too. */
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

/** The port that both sides listen on. */
export function portOf({ link }: BfdNeed): number {
  return link === null ? MULTIHOP_PORT : SINGLE_HOP_PORT
}

/** The port to which a peer sends if it disagrees about the number of hops. */
export function getOtherPort(need: BfdNeed): number {
  return portOf(need) === MULTIHOP_PORT ? SINGLE_HOP_PORT : MULTIHOP_PORT
}

function keyOf(need: BfdNeed, port: number): string {
  return `${port} ${isIpv6(need)} ${need.device ?? ''}`
}

function isIpv6({ address }: BfdNeed): boolean {
  return address.includes(':')
}
