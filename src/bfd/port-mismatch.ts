// SPDX-License-Identifier: Apache-2.0
/**
 * Detects a peer that sends single-hop BFD (port 3784) to a multihop session (port 4784), or vice versa. That
 * misconfiguration otherwise leaves the session Down without any error. The other port is open only while a session
 * receives no response, and nothing is sent from it.
 */

import type { Clock } from '../lib/clock.ts'
import { OperationalError } from '../lib/errors.ts'
import type { Log } from '../lib/log.ts'
import type { BfdReceivedPacket } from '../net/bfd-fast-path.ts'
import { type BfdSessionConfig, describeBfdPeer } from './session-config.ts'
import type { SharedBfdSession } from './shared-session.ts'
import { type BfdSocketPool, getBfdPort, getOtherBfdPort } from './socket-pool.ts'

/**
 * Time after which an observed port mismatch expires. A peer in state Down sends about once per second (RFC 5880
 * §6.8.3), and FRR every two seconds.
 */
const EXPIRY_MS = 10_000

/** Returns whether a session is open but receives no packets from its peer. */
function isUnanswered({ id, session }: SharedBfdSession): boolean {
  const isOpen = id !== null
  const knowsPeerDiscriminator = session.remoteId !== 0
  return isOpen && !knowsPeerDiscriminator
}

export class BfdPortMismatchDetector {
  readonly #sockets: BfdSocketPool
  readonly #clock: Clock
  readonly #log: Log
  /** Monotonic time in milliseconds at which each session's peer last sent to the other BFD port. */
  readonly #lastMismatchMs = new WeakMap<SharedBfdSession, number>()
  #monitored: ReadonlySet<SharedBfdSession> = new Set()

  constructor(sockets: BfdSocketPool, { clock, log }: Readonly<{ clock: Clock; log: Log }>) {
    this.#sockets = sockets
    this.#clock = clock
    this.#log = log
  }

  /** Starts listening on the other BFD port for each of the given sessions that has no response from its peer. */
  listen(peers: readonly SharedBfdSession[]): void {
    const unanswered = peers.filter(isUnanswered)
    this.#monitored = new Set(unanswered)

    for (const peer of unanswered) {
      const { config } = peer.shared
      try {
        this.#sockets.getOrOpen(config, getOtherBfdPort(config))
      } catch (error) {
        // Another daemon may be bound to the port. The session works without it.
        if (!(error instanceof OperationalError)) throw error
      }
    }
  }

  /** Returns the configs of the given sessions for which the other BFD port must stay open. */
  listMonitored(peers: readonly SharedBfdSession[]): readonly BfdSessionConfig[] {
    return peers.filter((peer) => this.#monitored.has(peer)).map(({ shared }) => shared.config)
  }

  /**
   * Records a well-formed control packet that matches no session, and logs a warning the first time it reveals a port
   * mismatch for a session.
   */
  record({ socket, from }: BfdReceivedPacket, peers: Iterable<SharedBfdSession>): void {
    const [sender] = from.address.split('%', 1) // Strips the zone of a link-local address.
    for (const peer of peers) {
      const { config, names } = peer.shared
      if (config.address !== sender) continue

      const isMismatch = isUnanswered(peer) && this.#sockets.isOtherPort(config, socket)
      if (!isMismatch) continue

      const isFirstMismatch = !this.#lastMismatchMs.has(peer)
      if (isFirstMismatch) {
        const message = `BFD with ${describeBfdPeer(config)} stays down: ${describeMismatch(config)}`
        this.#log.warn(message, { event: 'bfdPortMismatch', bgpPeers: names })
      }
      this.#lastMismatchMs.set(peer, this.#clock.monotonicMs())
    }
  }

  /**
   * Returns a description of the port mismatch and its remediation, or null unless the peer has recently sent only to
   * the other BFD port.
   */
  describe(peer: SharedBfdSession): string | null {
    const ageMs = this.#clock.monotonicMs() - (this.#lastMismatchMs.get(peer) ?? Number.NEGATIVE_INFINITY)
    return isUnanswered(peer) && ageMs < EXPIRY_MS ? describeMismatch(peer.shared.config) : null
  }
}

function describeMismatch(config: BfdSessionConfig): string {
  const isMultihop = config.link === null
  const localMode = isMultihop ? 'multihop' : 'single-hop'
  const remoteMode = isMultihop ? 'single-hop' : 'multihop'
  const fix = isMultihop
    ? 'configure multihop BFD on the router, or remove spec.ebgpMultiHop and give this node a route to the peer without a gateway'
    : 'configure single-hop BFD on the router, or set spec.ebgpMultiHop if it is an eBGP peer'

  return `the peer sends ${remoteMode} BFD to port ${getOtherBfdPort(config)}, but this node expects ${localMode} BFD on port ${getBfdPort(config)}; ${fix}`
}
