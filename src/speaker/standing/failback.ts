// SPDX-License-Identifier: Apache-2.0
/**
 * Implements non-preemptive failback (--l2-failback), so that a returning node does not interrupt its addresses a
 * second time. A returning node publishes an epoch higher than any that it has seen and enters hold-down. During
 * hold-down it announces only the addresses that no node with an earlier epoch can announce. Hold-down ends after a
 * delay, or when an operator requests the failback.
 */

import { createFinding, type Finding } from '../../findings/finding.ts'
import type { Clock, Timer } from '../../lib/clock.ts'
import { Listeners } from '../../lib/listeners.ts'
import { decodeSpeakerMetadata } from '../../plan/members/node-meta.ts'
import type { PlannedService } from '../announce-decision-observer.ts'
import type { SilentLinkDetector } from '../membership/silent-link.ts'
import type { SpeakerList } from '../membership/speaker-list.ts'
import { advanceHoldDown, type HoldDownEvent, INITIAL_HOLD_DOWN_STATE } from './failback-fsm.ts'

/** Failback delay in milliseconds, or `manual`. With 0, a returning node takes its addresses back immediately. */
export type FailbackDelay = number | 'manual'

/** A process that resumes learns of its pause within this time. */
const PAUSE_REPORT_DELAY_MS = 250
/** The memberlist forgets a dead member after this time. */
const DEAD_MEMBER_RETENTION_MS = 30_000

type FailbackControllerOptions = Readonly<{
  node: string
  failback: FailbackDelay
  silentLink: Pick<SilentLinkDetector, 'isSilent'>
  clock: Clock
}>

/** Drives failback-fsm.ts, and publishes the node's epoch and hold-down in its memberlist metadata. */
export class FailbackController {
  readonly #speakerList: SpeakerList
  readonly #options: FailbackControllerOptions
  #state = INITIAL_HOLD_DOWN_STATE
  /** Whether a plan has assigned an address to another node. */
  #hasOtherOwner = false
  /** Last value of the annotation metallb.io/failback, or undefined until the local Node is known. */
  #lastRequest: string | null | undefined
  #timer: Timer | undefined
  readonly #findingsListeners = new Listeners<[findings: readonly Finding[]]>()
  /** Number of memberlist resyncs in progress after a process pause. */
  #pendingResyncs = 0
  #refutedMs = -Infinity

  constructor(speakerList: SpeakerList, options: FailbackControllerOptions) {
    this.#speakerList = speakerList
    this.#options = options

    speakerList.updateMetadata({ failback: this.#state.published })
    speakerList.onChange(() => {
      const isLastLossRemote = speakerList.isLastLossRemote || (speakerList.isAlone && this.#isOnlyPeerDeaf())
      this.#dispatch({ type: 'membersChanged', inherited: speakerList.session.predecessor?.failback, isLastLossRemote })
    })
  }

  /** Reports whether the only peer sends heartbeats that say it receives none, although this node's link works. */
  #isOnlyPeerDeaf(): boolean {
    const { node, silentLink } = this.#options
    const [peer, ...others] = this.#speakerList.members().filter(({ name }) => name !== node)
    return (
      peer !== undefined &&
      others.length === 0 &&
      !silentLink.isSilent &&
      this.#speakerList.getBfdState(peer.name) === 'Init'
    )
  }

  /**
   * Adds a listener that receives the `failbackPending` finding when hold-down begins, and an empty list when it
   * ends.
   */
  onFindings(listener: (findings: readonly Finding[]) => void): void {
    this.#findingsListeners.add(listener)
  }

  /** Records whether a Service's plan leaves its address to a higher-ranked node. */
  onPlanned({ l2 }: Pick<PlannedService, 'l2'>): void {
    if (l2?.announce === false && l2.outrankedBy !== undefined) this.#hasOtherOwner = true
  }

  /** Resyncs the memberlist after a process pause. Resolves when it is known whether this node was declared dead. */
  async resync(pausedMs: number): Promise<void> {
    // The `dead` message may have been read just before the pause was reported. After a long pause, the peers
    // have forgotten this node, and send none.
    const hasJustRefuted = this.#options.clock.monotonicMs() - this.#refutedMs < PAUSE_REPORT_DELAY_MS
    if (hasJustRefuted || pausedMs > DEAD_MEMBER_RETENTION_MS) this.returnAfterOutage()

    this.#pendingResyncs++
    try {
      await this.#speakerList.session.resync()
      // The peers may have declared this node dead during the pause, and their `dead` message may still be unread after
      // the resync. The message must be processed while `#pendingResyncs` is above zero (see `onRefuted`).
      await this.#speakerList.session.drainBacklog()
    } finally {
      this.#pendingResyncs--
    }
  }

  /**
   * Handles a refuted `dead` message about this node. Hold-down begins only if this node is resyncing after a process
   * pause. In any other case, the peers may have been cut off rather than this node.
   */
  onRefuted(): void {
    this.#refutedMs = this.#options.clock.monotonicMs()
    if (this.#pendingResyncs > 0) this.returnAfterOutage()
  }

  /** Begins hold-down after this node was unreachable long enough for peers to declare this node dead. */
  returnAfterOutage(): void {
    this.#dispatch({ type: 'replaced' })
  }

  /** Marks the first plan as complete. Hold-down ends at once if no other node owns an address, as in a new cluster. */
  markStarted(): void {
    this.#dispatch({ type: 'started', hasOtherOwner: this.#hasOtherOwner })
  }

  /**
   * Handles the current value of the local Node's metallb.io/failback annotation. Each new value ends the hold-down.
   */
  handleFailbackRequest(request: string | null): void {
    // The value that the annotation has at startup is an old request, and removing the annotation is no request.
    const isFirstValue = this.#lastRequest === undefined
    const isNew = !isFirstValue && request !== null && request !== this.#lastRequest
    this.#lastRequest = request
    if (isNew) this.#dispatch({ type: 'released' })
  }

  close(): void {
    this.#timer?.cancel()
  }

  /** Advances the state machine, publishes its state to the peers, and updates the timer and the finding. */
  #dispatch(event: HoldDownEvent): void {
    const { failback: failbackDelay, clock } = this.#options

    // A speaker whose metadata cannot be decoded, such as MetalLB's, is assumed to announce.
    const peers = this.#speakerList
      .listLivePeers()
      .map(({ meta }) => decodeSpeakerMetadata(meta) ?? { announces: true })
    const before = this.#state
    this.#state = advanceHoldDown(before, event, peers)

    const { phase, published } = this.#state
    this.#speakerList.updateMetadata({ failback: published })
    if (phase === before.phase && published === before.published) return

    // A hold-down has begun, restarted or ended. Each new hold-down lasts for the full delay.
    this.#timer?.cancel()
    const isHeldDown = phase === 'heldDown'
    if (isHeldDown && failbackDelay !== 'manual') {
      this.#timer = clock.after(failbackDelay, () => this.#dispatch({ type: 'released' }))
    }

    const wasHeldDown = before.phase === 'heldDown'
    if (isHeldDown !== wasHeldDown) this.#findingsListeners.emit(isHeldDown ? [this.#buildFinding()] : [])
  }

  #buildFinding(): Finding {
    const { node, failback } = this.#options
    const until = failback === 'manual' ? 'until a manual failback' : `for ${Math.round(failback / 1000)} s`
    const message = `Node ${node} has rejoined, and leaves its Layer 2 addresses on other nodes ${until} (--l2-failback).`
    return createFinding('failbackPending', message, { fix: `kubectl metallb failback ${node}` })
  }
}
