// SPDX-License-Identifier: Apache-2.0
import { type Clock, sleep } from '../../lib/clock.ts'

/** Number of plans within HOLD_OFF_MS that indicates a bulk change, such as a new advertisement or a failover. */
const MIN_BULK_PLANS = 100
const HOLD_OFF_MS = 1000
/** Minimum interval between hold-offs, so that consecutive bulk changes cannot starve the status writes. */
const MIN_INTERVAL_MS = 10_000

/**
 * Delays status writes for a second after a bulk change. When this speaker has planned all Services, slower speakers
 * and the routers are still busy, and in a small cluster they share their CPUs with the API server.
 */
export class BulkChangeStatusWriteDelay {
  readonly #clock: Clock
  #windowStartMs = Number.NEGATIVE_INFINITY
  #plansInWindow = 0
  /** The time of the last plan that was part of a bulk change. */
  #bulkPlanMs = Number.NEGATIVE_INFINITY
  #endMs = Number.NEGATIVE_INFINITY

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Counts a planned Service towards the detection of bulk changes. */
  recordPlan(): void {
    const nowMs = this.#clock.monotonicMs()
    if (nowMs - this.#windowStartMs > HOLD_OFF_MS) {
      this.#windowStartMs = nowMs
      this.#plansInWindow = 0
    }

    this.#plansInWindow++
    if (this.#plansInWindow >= MIN_BULK_PLANS) this.#bulkPlanMs = nowMs
  }

  /**
   * Resolves when a status write may start. Must be called after planning has finished, because the delay is measured
   * from the last plan.
   */
  async wait(): Promise<void> {
    const nowMs = this.#clock.monotonicMs()

    const mayStartHoldOff = this.#bulkPlanMs - this.#endMs >= MIN_INTERVAL_MS
    if (mayStartHoldOff) this.#endMs = this.#bulkPlanMs + HOLD_OFF_MS
    if (nowMs < this.#endMs) await sleep(this.#clock, this.#endMs - nowMs)
  }
}
