// SPDX-License-Identifier: Apache-2.0
import type { Clock } from '../lib/clock.ts'

/** Maximum pause after a run. It is capped because a run also appears long if the process was suspended during it. */
const MAX_PAUSE_MS = 1000

/**
 * Runs synchronous work on request, but for at most half of the time: after each run it pauses for as long as the run
 * took. A remote cluster can trigger a full reconcile with each change, and the event loop must stay available for
 * Lease renewals and for responses to speakers.
 */
export class ThrottledTask {
  readonly #clock: Clock
  readonly #work: () => void
  #isScheduled = false
  #earliestMs = Number.NEGATIVE_INFINITY

  constructor(clock: Clock, work: () => void) {
    this.#clock = clock
    this.#work = work
  }

  /**
   * Requests a run of the task. Requests made before it begins are coalesced, and a request during a run causes another
   * run.
   */
  schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    this.#clock.after(0, () => this.#run())
  }

  #run(): void {
    const startMs = this.#clock.monotonicMs()
    if (startMs < this.#earliestMs) return void this.#clock.after(this.#earliestMs - startMs, () => this.#run())
    this.#isScheduled = false
    this.#work()
    const endMs = this.#clock.monotonicMs()
    this.#earliestMs = endMs + Math.min(endMs - startMs, MAX_PAUSE_MS)
  }
}
