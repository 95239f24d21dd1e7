// SPDX-License-Identifier: Apache-2.0
/** Logs the state changes of BGP sessions, and each distinct failure reason once. */
import type { BgpNotDialingReason, BgpPeerEvent } from '../../bgp/peer-config.ts'
import { getBgpPeerNameOfSession } from '../../bgp/peer-rename-tracker.ts'
import type { Log } from '../../lib/log.ts'
import type { BgpDrainState } from './graceful-shutdown.ts'

const DRAIN_MESSAGES = {
  serving: 'this node is no longer draining and announces its routes normally',
  draining: 'this node is draining: routers are asked to prefer other nodes',
  left: 'this node is drained: it now announces only what no other node can',
} as const

/** Logs BGP session events and drain transitions without repeating identical failures. */
export class BgpSessionLogger {
  readonly #log: Log
  /** The last logged reason for each peer that is not up, so that repeated failures are logged once. */
  readonly #lastLogged = new Map<string, string>()
  #isLeaving = false

  constructor(log: Log) {
    this.#log = log
  }

  /** Logs a BGP session event. `address` is the peer as labelled in the metrics. */
  logEvent(event: BgpPeerEvent, address: string): void {
    const fields = { peer: address, bgpPeer: getBgpPeerNameOfSession(event.peer), protocol: 'bgp' }

    if (event.type === 'up') {
      this.#lastLogged.delete(event.peer)
      this.#log.info('session up', { event: 'sessionUp', ...fields })
      if (event.warning) this.#log.warn(event.warning, { event: 'sessionLimited', ...fields })
      return
    }

    if (event.type === 'down') {
      this.#lastLogged.set(event.peer, event.reason)
      this.#log.warn(`session down: ${event.reason}`, { event: 'sessionDown', ...fields })
      return
    }

    // A connection attempt has failed. Only the first failure with each reason is a warning.
    const isRepeated = this.#lastLogged.get(event.peer) === event.reason
    if (isRepeated) {
      this.#log.debug?.(`session not up: ${event.reason}`, { event: 'sessionFailed', ...fields })
    } else {
      this.#lastLogged.set(event.peer, event.reason)
      this.#log.warn(`session not up: ${event.reason}`, { event: 'sessionFailed', ...fields })
    }
  }

  /** Logs that a peer is not dialed. Returns true if that state or its reason is new. */
  logBlocked(peer: string, { reason, message }: BgpNotDialingReason): boolean {
    if (this.#lastLogged.get(peer) === message) return false
    this.#lastLogged.set(peer, message)

    // OtherDaemonBgpSessionDetector has already logged a warning with this message.
    if (reason === 'bgpSessionConflict') return true
    this.#log.info(`BGP peer ${peer} is not dialled: ${message}`, {
      event: 'sessionWithheld',
      bgpPeer: peer,
      code: reason,
    })
    return true
  }

  /**
   * Logs a graceful shutdown transition. The later steps of a drain are logged at debug level. So are all steps for an
   * explicitly drained node, because its drain result is logged separately.
   */
  logDrain(state: BgpDrainState): void {
    const wasLeaving = this.#isLeaving
    this.#isLeaving = state.phase !== 'serving'

    const why = state.phase === 'serving' ? '' : `: ${state.leaving.message}`
    const isDetail = state.phase !== 'serving' && (wasLeaving || state.leaving.code === 'nodeDrained')
    const write = isDetail ? this.#log.debug : this.#log.info
    write?.(`${DRAIN_MESSAGES[state.phase]}${why}`, { event: 'drain' })
  }

  /** Drops the state of peers that this node no longer has. */
  forget(exists: (peer: string) => boolean): void {
    for (const peer of this.#lastLogged.keys()) {
      if (!exists(peer)) this.#lastLogged.delete(peer)
    }
  }
}
