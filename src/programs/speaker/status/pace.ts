// SPDX-License-Identifier: Apache-2.0
import { type Clock, sleep, within } from '../../../lib/clock.ts'
import { WRITES_PER_SECOND } from '../../daemon/status-budget.ts'

export type PaceOptions = Readonly<{
  node: string
  /** Returns the nodes with a live speaker, which share the rate limit. */
  ring(): ReadonlySet<string>
  /** Returns the cluster-wide number of slots per second. Defaults to the rate of status writes. */
  perSecond?(): number
  /** Resolves when the receiver is reachable. If unset, it is assumed to be reachable. */
  reachable?(): Promise<void>
  /** Resolves when no more urgent work remains. If unset, there is no such wait. */
  free?(): Promise<void>
}>

/** Maximum time to yield to more urgent work, which may never end and would then suppress the reports about it. */
const PATIENCE_MS = 5000

/**
 * Rate limit shared by all speakers of a cluster. Callers are served in FIFO order, after yielding to more urgent work
 * for up to 5 s.
 *
 * It uses time-division slots without any coordination: each speaker uses the recurring wall clock slot that
 * corresponds to its position in the sorted member list. Clock skew or briefly inconsistent member lists make two
 * speakers use the same slot, but neither exceeds its own share.
 */
export class Pace {
  readonly #clock: Clock
  readonly #options: PaceOptions
  /** Monotonic time of the last slot used. */
  #lastMs = Number.NEGATIVE_INFINITY
  /** Resolves when the last queued caller gets its slot. */
  #queue = Promise.resolve()

  constructor(clock: Clock, options: PaceOptions) {
    this.#clock = clock
    this.#options = options
  }

  /** Resolves at this speaker's next free slot, at least `afterMs` from now. */
  async turn(afterMs = 0): Promise<void> {
    const { reachable, free } = this.#options
    await reachable?.()
    if (free) await within(this.#clock, PATIENCE_MS, free())
    this.#queue = this.#queue.then(() => this.#slot(afterMs))
    await this.#queue
  }

  async #slot(afterMs: number): Promise<void> {
    const { node, ring, perSecond } = this.#options
    const slotMs = 1000 / (perSecond?.() ?? WRITES_PER_SECOND)
    const nodes = ring()
    let place = 0
    for (const name of nodes) if (name < node) place++
    const roundMs = Math.max(1, nodes.size) * slotMs
    const nowMs = this.#clock.monotonicMs()
    // Half a slot ensures that the last slot is not reused.
    const earliestMs = Math.max(nowMs + afterMs, this.#lastMs + slotMs / 2)
    const inRoundMs = (this.#clock.wallMs() - nowMs + earliestMs - place * slotMs) % roundMs
    this.#lastMs = inRoundMs === 0 ? earliestMs : earliestMs + roundMs - inRoundMs
    if (this.#lastMs > nowMs) await sleep(this.#clock, this.#lastMs - nowMs)
  }
}
