// SPDX-License-Identifier: Apache-2.0
/**
 * Catches up with the cluster when this node's carrier returns, and holds the gratuitous announcements meanwhile. A node
 * whose link hung before it lost its carrier has claimed the addresses of its peers. Announcing them would reset the
 * connections to healthy nodes.
 */
import type { L2Responder } from '../../l2/responder.ts'
import { runInBackground } from '../../lib/background-task.ts'
import { awaitWithTimeout, type Clock, type Timer } from '../../lib/clock.ts'
import type { MemberlistLink } from './memberlist-link.ts'
import type { SpeakerList } from './speaker-list.ts'

/** A missing peer may really be dead, and this node must then announce its addresses. */
const MAX_HOLD_MS = 5000
/** Pods may have moved during the outage, but the API server may be unreachable for much longer. */
const REFRESH_TIMEOUT_MS = 1000

type RejoinHoldOptions = Readonly<{
  link: MemberlistLink
  speakerList: SpeakerList
  responder: Pick<L2Responder, 'setHold'>
  refreshObjects(): Promise<void>
  clock: Clock
}>

/** Holds the announcements from the return of the carrier until this node has given the addresses of its peers back. */
export class RejoinHold {
  readonly #options: RejoinHoldOptions
  /** Set during a hold. */
  #timer: Timer | undefined
  #hasPlanned = false
  #pendingCatchUps = 0

  constructor(options: RejoinHoldOptions) {
    this.#options = options

    options.link.onChange((state, before) => {
      // An unplugged node cannot announce anyway. The hold ends, so that its timeout restarts when the carrier returns.
      if (state === 'unplugged') this.end()
      else if (before !== 'up') this.#begin()

      if (state === 'up') runInBackground('catching up after a link outage', this.#catchUp())
    })
  }

  /** Ends the hold if all peers are found. Call it whenever all Services are planned for the current members. */
  onAllPlanned(): void {
    const { link, speakerList } = this.#options
    this.#hasPlanned = true
    if (!this.#timer) return

    const hasCaughtUp = link.state === 'up' && this.#pendingCatchUps === 0

    // A peer that has been suspect since the outage may be declared dead at any moment, so it is not found yet.
    const hasSuspectPeer = speakerList.listLivePeers().some(({ state }) => state === 'suspect')
    if (hasCaughtUp && !hasSuspectPeer && speakerList.listMissing().length === 0) this.end()
  }

  end(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    this.#options.responder.setHold('rejoin', false)
  }

  #begin(): void {
    // A speaker that is still starting has claimed nothing.
    if (!this.#hasPlanned) return

    this.#options.responder.setHold('rejoin', true)
    this.#timer ??= this.#options.clock.after(MAX_HOLD_MS, () => this.end())
  }

  async #catchUp(): Promise<void> {
    const { speakerList, refreshObjects, clock } = this.#options
    speakerList.joinMissing()

    this.#pendingCatchUps++
    await Promise.all([speakerList.resync(), awaitWithTimeout(clock, REFRESH_TIMEOUT_MS, refreshObjects())])
    this.#pendingCatchUps--

    // This leads to `onAllPlanned`, even if this node has missed nothing.
    speakerList.notifyChange()
  }
}
