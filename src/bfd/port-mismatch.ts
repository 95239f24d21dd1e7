// SPDX-License-Identifier: Apache-2.0
/**
 * Detects a peer that sends single-hop BFD (port 3784) to a multihop session (port 4784), or the reverse. Such a session
 * stays Down without any error. The other port is open only while a session gets no answer, and nothing is sent from it.
 */
import type { BfdArrival } from '../lib/bfd-reflex.ts'
import type { Clock } from '../lib/clock.ts'
import { Fault } from '../lib/fault.ts'
import type { Log } from '../lib/log.ts'
import { type BfdNeed, describeNeed } from './need.ts'
import type { PeerSession } from './peer-session.ts'
import { type BfdPorts, getOtherPort, portOf } from './ports.ts'

/** A peer whose session is Down sends about once a second (RFC 5880 §6.8.3), and FRR every two seconds. */
const EXPIRY_MS = 10_000

function isUnanswered({ id, session }: PeerSession): boolean {
  return id !== null && session.remoteId === 0
}

export class PortMismatchDetector {
  readonly #ports: BfdPorts
  readonly #clock: Clock
  readonly #log: Log
  /** When the peer of a session last sent to the other port, on the monotonic clock. */
  readonly #seenMs = new WeakMap<PeerSession, number>()
  #watched: ReadonlySet<PeerSession> = new Set()

  constructor(ports: BfdPorts, { clock, log }: Readonly<{ clock: Clock; log: Log }>) {
    this.#ports = ports
    this.#clock = clock
    this.#log = log
  }

  /** Opens the other port for the unanswered sessions among these. */
  listen(peers: readonly PeerSession[]): void {
    this.#watched = new Set(peers.filter(isUnanswered))
    for (const need of this.listWatched(peers)) {
      try {
        this.#ports.for(need, getOtherPort(need))
      } catch (thrown) {
        // Another daemon may have the port. The session does not need it.
        if (!(thrown instanceof Fault)) throw thrown
      }
    }
  }

  /** The needs of those of `peers` for which the other port has to stay open. */
  listWatched(peers: readonly PeerSession[]): readonly BfdNeed[] {
    return peers.filter((peer) => this.#watched.has(peer)).map(({ shared }) => shared.need)
  }

  /** Takes a well-formed control packet that belongs to no session. */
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

  /** What was seen and how to fix it; null unless the peer has recently sent only to the other port. */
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
