// SPDX-License-Identifier: Apache-2.0
/**
 * Detects a peer that sends single-hop BFD (port 3784) to a multihop session (port 4784), or vice versa. That
 * misconfiguration otherwise leaves the session Down without any error. The other port is open only while a session
 * receives no response, and nothing is sent from it.
 */
import type { BfdArrival } from '../lib/bfd-reflex.ts'
import type { Clock } from '../lib/clock.ts'
import { Fault } from '../lib/fault.ts'
import type { Log } from '../lib/log.ts'
import { type BfdNeed, describeNeed } from './need.ts'
import type { PeerSession } from './peer-session.ts'
import { type BfdPorts, getOtherPort, portOf } from './ports.ts'

/**
 * Time after which an observed port mismatch expires. A peer in state Down sends about once per second (RFC 5880
 * §6.8.3), and FRR every two seconds.
 */
const EXPIRY_MS = 10_000

function isUnanswered({ id, session }: PeerSession): boolean {
  return id !== null && session.remoteId === 0
}

export class PortMismatchDetector {
  readonly #ports: BfdPorts
  readonly #clock: Clock
  readonly #log: Log
  /** Monotonic time in milliseconds at which each session's peer last sent to the other BFD port. */
  readonly #seenMs = new WeakMap<PeerSession, number>()
  #watched: ReadonlySet<PeerSession> = new Set()

  constructor(ports: BfdPorts, { clock, log }: Readonly<{ clock: Clock; log: Log }>) {
    this.#ports = ports
    this.#clock = clock
    this.#log = log
  }

  /** Starts listening on the other BFD port for each of the given sessions that has no response from its peer. */
  listen(peers: readonly PeerSession[]): void {
    this.#watched = new Set(peers.filter(isUnanswered))
    for (const need of this.listWatched(peers)) {
      try {
        this.#ports.for(need, getOtherPort(need))
      } catch (thrown) {
        // Another daemon may be bound to the port. The session works without it.
        if (!(thrown instanceof Fault)) throw thrown
      }
    }
  }

  /** Returns the configs of the given sessions for which the other BFD port must stay open. */
  listWatched(peers: readonly PeerSession[]): readonly BfdNeed[] {
    return peers.filter((peer) => this.#watched.has(peer)).map(({ shared }) => shared.need)
  }

  /**
   * Records a well-formed control packet that matches no session, and logs a warning the first time it reveals a port
   * mismatch for a session.
   */
  record({ socket, from }: BfdArrival, peers: Iterable<PeerSession>): void {
    const [sender] = from.address.split('%', 1)
    for (const peer of peers) {
      const { need, names } = peer.shared
      if (need.address !== sender || !isUnanswered(peer) || !this.#ports.isOtherPort(need, socket)) continue
      const message = `BFD with ${describeNeed(need)} stays down: ${describeMismatch(need)}`
      if (!this.#seenMs.has(peer)) this.#log.warn(message, { event: 'bfdPortMismatch', bgpPeers: names })
      this.#seenMs.set(peer, this.#clock.monotonicMs())
    }
  }

  /**
   * Returns a description of the port mismatch and its remediation, or null unless the peer has recently sent only to
   * the other BFD port.
   */
  describe(peer: PeerSession): string | null {
    const ageMs = this.#clock.monotonicMs() - (this.#seenMs.get(peer) ?? Number.NEGATIVE_INFINITY)
    return isUnanswered(peer) && ageMs < EXPIRY_MS ? describeMismatch(peer.shared.need) : null
  }
}

function describeMismatch(need: BfdNeed): string {
  const isMultihop = need.link === null
  const [ours, theirs] = isMultihop ? ['multihop', 'single-hop'] : ['single-hop', 'multihop']
  const fix = isMultihop
    ? 'configure multihop BFD on the router, or remove spec.ebgpMultiHop and give this node a route to the peer without a gateway'
    : 'configure single-hop BFD on the router, or set spec.ebgpMultiHop if it is an eBGP peer'
  return `the peer sends ${theirs} BFD to port ${getOtherPort(need)}, but this node expects ${ours} BFD on port ${portOf(need)}; ${fix}`
}
