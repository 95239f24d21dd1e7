// SPDX-License-Identifier: Apache-2.0
/** Logs the state changes of BGP sessions, and each distinct failure reason once. */
import type { PeerEvent, Withheld } from '../../../bgp/peer-setup.ts'
import { bgpPeerOf } from '../../../bgp/rib-keys.ts'
import type { Log } from '../../../lib/log.ts'
import type { DrainState } from './leaving.ts'

const WORDS = {
  stays: 'this node stays, and announces as before',
  draining: 'this node is to leave: routers are asked to prefer others',
  left: 'this node leaves: from now on it announces only what no other node can',
} as const

/** Logs BGP session events and drain transitions without repeating identical failures. */
export class SessionLog {
  readonly #log: Log
  /** The last logged reason for each peer that is not up, so that repeated failures are logged once. */
  readonly #said = new Map<string, string>()
  #isLeaving = false

  constructor(log: Log) {
    this.#log = log
  }

  /** Logs a BGP session event. `address` is the peer as labelled in the metrics. */
  told(event: PeerEvent, address: string): void {
    const about = { peer: address, bgpPeer: bgpPeerOf(event.peer), protocol: 'bgp' }
    if (event.type === 'up') {
      this.#said.delete(event.peer)
      this.#log.info('session up', { event: 'sessionUp', ...about })
      if (event.warning) this.#log.warn(event.warning, { event: 'sessionLimited', ...about })
    } else if (event.type === 'down') {
      this.#said.set(event.peer, event.why)
      this.#log.warn(`session down: ${event.why}`, { event: 'sessionDown', ...about })
    } else if (this.#said.get(event.peer) === event.why) {
      this.#log.debug?.(`session not up: ${event.why}`, { event: 'sessionFailed', ...about })
    } else {
      this.#said.set(event.peer, event.why)
      this.#log.warn(`session not up: ${event.why}`, { event: 'sessionFailed', ...about })
    }
  }

  /** Logs that a peer is not dialed. Returns true if that state or its reason is new. */
  withheld(peer: string, { reason, message }: Withheld): boolean {
    if (this.#said.get(peer) === message) return false
    this.#said.set(peer, message)
    // BgpConflictDetector has already logged a warning with this message.
    if (reason === 'bgpSessionConflict') return true
    this.#log.info(`BGP peer ${peer} is not dialled: ${message}`, {
      event: 'sessionWithheld',
      bgpPeer: peer,
      code: reason,
    })
    return true
  }

  /**
   * Logs a graceful shutdown transition. Only the first step is logged at info level, and none for an explicitly
   * drained node, whose drain result is logged separately.
   */
  drain(state: DrainState): void {
    const isKnown = this.#isLeaving
    this.#isLeaving = state.phase !== 'stays'
    const why = state.phase === 'stays' ? '' : `: ${state.leaving.message}`
    const isDetail = state.phase !== 'stays' && (isKnown || state.leaving.code === 'nodeDrained')
    const at = isDetail ? this.#log.debug : this.#log.info
    at?.(`${WORDS[state.phase]}${why}`, { event: 'drain' })
  }

  /** Drops the state of peers that this node no longer has. */
  forget(isThere: (peer: string) => boolean): void {
    for (const peer of this.#said.keys()) if (!isThere(peer)) this.#said.delete(peer)
  }
}
