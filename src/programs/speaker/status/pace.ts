// SPDX-License-Identifier: Apache-2.0
import { type Clock, sleep, within } from '../../../lib/clock.ts'
import { WRITES_PER_SECOND } from '../../daemon/status-budget.ts'

export type PaceOptions = Readonly<{
  node: string
  /** Nodes with a live speaker, which share the rate. */
  ring(): ReadonlySet<string>
  /** Turns of all speakers together; without it, the rate of status writes. */
  perSecond?(): number
  /** Resolves when the receiver can be reached. Without it, it always can. */
  reachable?(): Promise<void>
  /** Resolves when nothing more urgent is left to do. Without it, nothing is. */
  free?(): Promise<void>
}>

/** More urgent work that takes longer may never end, and the reports about it would be missed. */
const PATIENCE_MS = 5000

/**
 * Limits how often the speakers of a cluster write, all together, and lets more urgent work go first for up to 5 s.
 * Callers get their turns in the order of their arrival.
 *
 * The speakers take turns without a word: each one may write in the slot that belongs to its place in the
 * sorted list of the ring, again and again. Wrong clocks, and rings that differ for a moment, make two write at the same
 * time, but neither writes more often.
 */
export class Pace {
  readonly #clock: Clock
  readonly #options: PaceOptions
  /** The last slot that was used, on the monotonic clock. */
  #lastMs = Number.NEGATIVE_INFINITY
  /** Ends with the turn of the last caller. */
  #queue = Promise.resolve()

  constructor(clock: Clock, options: PaceOptions) {
    this.#clock = clock
    this.#options = options
  }

  /** Resolves when it is the caller's turn, and `afterMs` from now at the earliest. */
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
    const earliestMs = Math.max(nowMs + afterMs, this.#lastMs + slotMs / 2) // later than that is the next slot's
    const inRoundMs = (this.#clock.wallMs() - nowMs + earliestMs - place * slotMs) % roundMs
    this.#lastMs = inRoundMs === 0 ? earliestMs : earliestMs + roundMs - inRoundMs
    if (this.#lastMs > nowMs) await sleep(this.#clock, this.#lastMs - nowMs)
  }
}
