// SPDX-License-Identifier: Apache-2.0
/** Emits a Kubernetes Event on a BGPPeer whose BGP session is established while its BFD session stays down. */
import { BFD_DOWN_GRACE_MS, describeBfdDown } from '../../findings/bfd-down.ts'
import type { Timer } from '../../lib/clock.ts'
import type { BgpSessionEventRecorderOptions } from './bgp-session-events.ts'
import type { BgpSessionStatus } from './bgp-session-state-content.ts'

type SessionState = Pick<BgpSessionStatus, 'bgpPeer' | 'bgpStatus' | 'bfdStatus'>

/** Emits one BFDSessionDown Event for each period in which a BGP session runs without its BFD session. */
export class BfdDownEventRecorder {
  readonly #options: BgpSessionEventRecorderOptions
  /** The timer of each affected BGPPeer. It stays after it has fired, so that the Event is not repeated. */
  readonly #timers = new Map<string, Timer>()

  constructor(options: BgpSessionEventRecorderOptions) {
    this.#options = options
  }

  /** Records the current state of all BGP sessions of this node. */
  update(sessions: Iterable<SessionState>): void {
    const down = [...sessions].filter(({ bgpStatus, bfdStatus }) => bgpStatus === 'Established' && bfdStatus === 'down')
    const peers = new Set(down.map(({ bgpPeer }) => bgpPeer))

    for (const peer of new Set(this.#timers.keys()).difference(peers)) {
      this.#timers.get(peer)?.cancel()
      this.#timers.delete(peer)
    }

    for (const peer of peers.difference(this.#timers)) {
      const timer = this.#options.clock.after(BFD_DOWN_GRACE_MS, () => this.#emit(peer))
      this.#timers.set(peer, timer)
    }
  }

  close(): void {
    this.update([])
  }

  #emit(name: string): void {
    const { namespace, node, event, getPeerUid } = this.#options
    const uid = getPeerUid?.(name)
    event({
      object: { kind: 'BGPPeer', namespace, name },
      ...(uid !== undefined && { uid }),
      type: 'Warning',
      reason: 'BFDSessionDown',
      message: describeBfdDown(`peer "${name}" on node "${node}"`),
    })
  }
}
