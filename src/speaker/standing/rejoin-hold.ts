// SPDX-License-Identifier: Apache-2.0
/**
 * Catches up with the cluster when this node's carrier returns or its silent link (silent-link.ts) passes frames again,
 * and holds the gratuitous announcements meanwhile. A node whose link was silent has claimed the addresses of its peers.
 * Announcing them would reset the connections to healthy nodes.
 */
import { filterExcludedLinks, isUsableWithCarrier } from '../../l2/interface-filter.ts'
import { runInBackground } from '../../lib/background-task.ts'
import { awaitWithTimeout, type Clock, type Timer } from '../../lib/clock.ts'
import type { MemberlistLink } from '../membership/memberlist-link.ts'
import type { SilentLinkDetector } from '../membership/silent-link.ts'
import type { SpeakerList } from '../membership/speaker-list.ts'
import type { SpeakerMembershipOptions } from './setup-options.ts'

/** A missing peer may really be dead, and this node must then announce its addresses. */
const MAX_HOLD_MS = 5000
/** If a gateway answers but no probed peer does, the peers are probably dead. */
const MAX_HOLD_WITHOUT_PEER_MS = 250
/** Pods may have moved during the outage, but the API server may be unreachable for much longer. */
const REFRESH_TIMEOUT_MS = 1000

type RejoinHoldOptions = Pick<
  SpeakerMembershipOptions,
  'links' | 'excludeInterfaces' | 'responder' | 'refreshObjects'
> &
  Readonly<{ link: MemberlistLink; silentLink: SilentLinkDetector; speakerList: SpeakerList; clock: Clock }>

/** Holds the announcements from the return of the link until this node has given the addresses of its peers back. */
export class RejoinHold {
  readonly #options: RejoinHoldOptions
  /** Set during a hold. */
  #timer: Timer | undefined
  #pendingCatchUps = 0

  constructor(options: RejoinHoldOptions) {
    this.#options = options
    const { link, silentLink, links, excludeInterfaces } = options

    link.onChange((state, before) => {
      // An unplugged node cannot announce anyway. The hold ends, so that its timeout restarts when the carrier returns.
      if (state === 'unplugged') this.end()
      else if (before !== 'up') this.#begin()

      if (state === 'up') runInBackground('catching up after a link outage', this.#catchUp())
    })

    silentLink.onHeard((hasHeardPeer) => {
      // A hold that began with the carrier may be about to time out, although the peers can only be found from now on.
      if (hasHeardPeer) this.end()

      this.#begin(hasHeardPeer ? MAX_HOLD_MS : MAX_HOLD_WITHOUT_PEER_MS)
      runInBackground('catching up after a link outage', this.#catchUp())
    })

    // A loopback interface or a tunnel keeps its carrier, and cannot be probed. Any link may carry its traffic, so the
    // hold begins when any link gains a carrier.
    const countCarriers = () =>
      [...filterExcludedLinks(links.list(), excludeInterfaces).values()].filter(isUsableWithCarrier).length
    let carrierCount = countCarriers()
    links.onChange(() => {
      const countBefore = carrierCount
      carrierCount = countCarriers()
      if (silentLink.isSilent && carrierCount > countBefore) this.#begin()
    })
  }

  get isActive(): boolean {
    return this.#timer !== undefined
  }

  /** Ends the hold if all peers are found. Call it whenever all Services are planned for the current members. */
  onAllPlanned(): void {
    const { link, speakerList } = this.#options
    if (!this.#timer) return

    const hasCaughtUp = link.state === 'up' && this.#pendingCatchUps === 0

    // A peer that has been suspect since the outage may be declared dead at any moment, so it is not found yet.
    const hasSuspectPeer = speakerList.listLivePeers().some(({ state }) => state === 'suspect')
    if (hasCaughtUp && !hasSuspectPeer && speakerList.session.listMissing().length === 0) this.end()
  }

  end(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    this.#options.responder.setHold('rejoin', false)
  }

  #begin(timeoutMs = MAX_HOLD_MS): void {
    this.#options.responder.setHold('rejoin', true)
    this.#timer ??= this.#options.clock.after(timeoutMs, () => this.end())
  }

  async #catchUp(): Promise<void> {
    const { speakerList, refreshObjects, clock } = this.#options
    speakerList.session.joinMissing()

    this.#pendingCatchUps++
    await Promise.all([speakerList.session.resync(), awaitWithTimeout(clock, REFRESH_TIMEOUT_MS, refreshObjects())])
    this.#pendingCatchUps--

    // This leads to `onAllPlanned`, even if this node has missed nothing.
    speakerList.notifyChange()
  }
}
