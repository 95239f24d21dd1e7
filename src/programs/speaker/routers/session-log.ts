// SPDX-License-Identifier: Apache-2.0
/** Logs the sessions with routers: each change, and each new reason of a failure once. */
import type { PeerEvent, Withheld } from '../../../bgp/peer-setup.ts'
import { bgpPeerOf } from '../../../bgp/rib-keys.ts'
import type { Log } from '../../../lib/log.ts'
import type { DrainState } from './leaving.ts'

const WORDS = {
  stays: 'this node stays, and announces as before',
  draining: 'this node is to leave: routers are asked to prefer others',
  left: 'this node leaves: from now on it announces only what no other node can',
} as const

export class SessionLog {
  readonly #log: Log
  /** The last reason for each peer that is not up, so that equal failures are logged once. */
  readonly #said = new Map<string, string>()
  #isLeaving = false

  constructor(log: Log) {
    this.#log = log
  }

  /** `address` is the peer as metrics name it. */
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

  /** The peer is not dialled. Returns true if this, or its reason, is new. */
  withheld(peer: string, { reason, message }: Withheld): boolean {
    if (this.#said.get(peer) === message) return false
    this.#said.set(peer, message)
    // ConflictDetector has logged a warning with this message.
    if (reason === 'bgpSessionConflict') return true
    this.#log.info(`BGP peer ${peer} is not dialled: ${message}`, {
      event: 'sessionWithheld',
      bgpPeer: peer,
      code: reason,
    })
    return true
  }

  /** This node leaves or stays. Only the first step is logged, and none of a drained node: drain-report.ts logs the result. */
  drain(state: DrainState): void {
    const isKnown = this.#isLeaving
    this.#isLeaving = state.phase !== 'stays'
    const why = state.phase === 'stays' ? '' : `: ${state.leaving.message}`
    const isDetail = state.phase !== 'stays' && (isKnown || state.leaving.code === 'nodeDrained')
    const at = isDetail ? this.#log.debug : this.#log.info
    at?.(`${WORDS[state.phase]}${why}`, { event: 'drain' })
  }

  /** Forgets the peers that are not on this node any more. */
  forget(isThere: (peer: string) => boolean): void {
    for (const peer of this.#said.keys()) if (!isThere(peer)) this.#said.delete(peer)
  }
}
