// SPDX-License-Identifier: Apache-2.0
/**
 * Implements non-preemptive failback (--l2-failback), so that a returning node does not interrupt its addresses a
 * second time. A returning node publishes an epoch higher than any that it has seen and enters hold-down. During
 * hold-down it announces only the addresses that no node with an earlier epoch can announce. Hold-down ends after a
 * delay, or when an operator requests the failback.
 */

import { createFinding, type Finding } from '../../diagnostics/finding.ts'
import { type Clock, sleep, type Timer } from '../../lib/clock.ts'
import type { FailbackState } from '../../plan/planner-input.ts'
import type { PlannedService } from '../announce-decision-observer.ts'
import { decodeSpeakerMetadata } from '../membership/node-meta.ts'
import type { SpeakerList } from '../membership/speaker-list.ts'

/** Failback delay in milliseconds, or `manual`. With 0, a returning node takes its addresses back immediately. */
export type FailbackDelay = number | 'manual'

/** A live peer speaker. Its failback state is absent if it runs without --l2-failback. */
type PeerSpeaker = Readonly<{ announces: boolean; failback?: FailbackState }>

type FailbackControllerOptions = Readonly<{
  node: string
  failback: FailbackDelay
  clock: Clock
  listPeers(): readonly PeerSpeaker[]
  /** Returns the state of a crashed speaker of this node whose addresses have not moved. */
  getInherited?(): FailbackState | undefined
  publish(state: FailbackState): void
}>

/** Highest failback epoch that fits into the memberlist metadata (32 bits). */
const MAX_EPOCH = 0xffff_ffff
/** Iterations of the event loop that read the gossip backlog of a pause. Node reads 32 datagrams in each. */
const BACKLOG_ITERATIONS = 16

/**
 * Creates the failback controller, which delays the return of Layer 2 addresses to this node (hold-down) each time it
 * rejoins the memberlist. Returns null if the failback delay is 0.
 */
export function createFailbackController(
  speakerList: SpeakerList,
  options: Omit<FailbackControllerOptions, 'listPeers' | 'publish'>,
): FailbackController | null {
  if (options.failback === 0) return null
  const listPeers = () =>
    speakerList.listLivePeers().map(({ meta }): PeerSpeaker => decodeSpeakerMetadata(meta) ?? { announces: true })
  const failback = new FailbackController({
    ...options,
    listPeers,
    getInherited: () => speakerList.predecessor?.failback,
    publish: (state) => speakerList.updateMetadata({ failback: state }),
  })
  speakerList.onChange(() => failback.onMembersChanged())
  return failback
}

/**
 * Manages the delayed return of Layer 2 addresses to this node after it recovers (failback). It maintains the node's
 * rejoin order (epoch) and hold-down, and publishes them in its memberlist metadata.
 */
export class FailbackController {
  readonly #options: FailbackControllerOptions
  #state: FailbackState = { epoch: 0, holdDown: true }
  #latestEpoch = 0
  #hasStarted = false
  #isAlone = true
  /** Whether a plan has assigned an address to another node. */
  #hasOtherOwner = false
  /** Last value of the annotation metallb.io/failback, or undefined until the local Node is known. */
  #lastRequest: string | null | undefined
  #timer: Timer | undefined
  #listener: (findings: readonly Finding[]) => void = () => {}
  #isReported = false
  /** Number of memberlist resyncs in progress after a process pause. */
  #pendingResyncs = 0

  constructor(options: FailbackControllerOptions) {
    this.#options = options
    options.publish(this.#state)
  }

  /** Sets the listener that receives the `failbackPending` finding when hold-down begins, and an empty list when it ends. */
  onFindings(listener: (findings: readonly Finding[]) => void): void {
    this.#listener = listener
  }

  /** Updates the failback state. Call it when the members or their metadata have changed. */
  onMembersChanged(): void {
    const active = this.#options.listPeers().filter(({ announces }) => announces)
    for (const { failback: state } of active) this.#latestEpoch = Math.max(this.#latestEpoch, state?.epoch ?? 0)
    const wasAlone = this.#isAlone
    this.#isAlone = active.length === 0
    const inherited = !this.#hasStarted && this.#options.getInherited?.()
    if (inherited) return this.#setState(inherited)
    // A node that has lost all peers may be the partitioned one. If the peers really were dead, they return with a
    // later epoch.
    if (!this.#hasStarted || (this.#isAlone && !wasAlone)) this.#beginHoldDown()
    else this.#setState(this.#state)
  }

  /** Records whether a Service's plan leaves its address to a higher-ranked node. */
  onPlanned({ l2 }: Pick<PlannedService, 'l2'>): void {
    if (l2?.announce === false && l2.outrankedBy !== undefined) this.#hasOtherOwner = true
  }

  /** Tracks the memberlist resync that follows a process pause, and resolves when it completes. */
  async trackResync(resync: Promise<void>): Promise<void> {
    this.#pendingResyncs++
    try {
      await resync
      // The peer may have answered after this node refuted a suspicion, and the `dead` message may still be unread.
      for (let iteration = 0; iteration < BACKLOG_ITERATIONS; iteration++) await sleep(this.#options.clock, 0)
    } finally {
      this.#pendingResyncs--
    }
  }

  /**
   * Handles a refuted `dead` message about this node. Hold-down begins only after a process pause, because otherwise
   * the peers may have been the partitioned side.
   */
  onRefuted(): void {
    if (this.#pendingResyncs > 0) this.#beginHoldDown()
  }

  /** Begins hold-down after the memberlist's link was down long enough for peers to declare this node dead. */
  returnAfterOutage(): void {
    this.#beginHoldDown()
  }

  /** Marks the first plan as complete. Hold-down ends at once if no other node owns an address, as in a new cluster. */
  markStarted(): void {
    this.#hasStarted = true
    const isEnabledOnAllPeers = this.#options.listPeers().every(({ failback: state }) => state !== undefined)
    this.#setState({ ...this.#state, holdDown: this.#state.holdDown && isEnabledOnAllPeers && this.#hasOtherOwner })
  }

  /** Advances the epoch and begins hold-down, because peers have taken over this node's addresses or may do so. */
  #beginHoldDown(): void {
    this.#stopTimer()
    const epoch = Math.max(this.#latestEpoch, this.#hasStarted ? this.#state.epoch : 0) + 1
    this.#setState({ epoch: Math.min(epoch, MAX_EPOCH), holdDown: true })
  }

  /** Handles the current value of the local Node's metallb.io/failback annotation. Each new value ends the hold-down. */
  handleFailbackRequest(request: string | null): void {
    const isNew = this.#lastRequest !== undefined && request !== null && request !== this.#lastRequest
    this.#lastRequest = request
    if (isNew) this.#setState({ ...this.#state, holdDown: false })
  }

  close(): void {
    this.#stopTimer()
  }

  #setState(state: FailbackState): void {
    const { failback, clock, publish, listPeers } = this.#options
    this.#state = state
    publish(state)
    const hasEarlierEpoch = ({ announces, failback: peerState }: PeerSpeaker) =>
      announces && (peerState?.epoch ?? 0) < state.epoch
    const isHeldDown = state.holdDown && this.#hasStarted && listPeers().some(hasEarlierEpoch)
    if (!isHeldDown) this.#stopTimer()
    else if (failback !== 'manual')
      this.#timer ??= clock.after(failback, () => this.#setState({ ...state, holdDown: false }))
    if (isHeldDown !== this.#isReported) this.#listener(isHeldDown ? [this.#buildFinding()] : [])
    this.#isReported = isHeldDown
  }

  #stopTimer(): void {
    this.#timer?.cancel()
    this.#timer = undefined
  }

  #buildFinding(): Finding {
    const { node, failback } = this.#options
    const until = failback === 'manual' ? 'until a manual failback' : `for ${Math.round(failback / 1000)} s`
    const message = `node ${node} has rejoined and leaves its Layer 2 addresses on other nodes ${until} (--l2-failback)`
    return createFinding('failbackPending', message, { fix: `kubectl metallb failback ${node}` })
  }
}
