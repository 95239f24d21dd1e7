// SPDX-License-Identifier: Apache-2.0
import type { Clock } from '../../src/lib/clock.ts'

/**
 * Watchdog of a simulated fast path. It tracks heartbeats from the JavaScript thread, as the native implementation
 * does.
 */
export class SimHeartbeat {
  /** Clock of the process's JavaScript timers. */
  readonly #clock: Pick<Clock, 'monotonicMs'>
  #lastMs = 0
  #withinMs = 0

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock
  }

  /** Records a heartbeat. Returns the milliseconds since the previous one if this one was overdue, and 0 otherwise. */
  beat(withinMs: number): number {
    const { overdueMs } = this
    this.#withinMs = withinMs
    this.#lastMs = this.#clock.monotonicMs()
    return overdueMs
  }

  get overdueMs(): number {
    const sinceMs = this.#clock.monotonicMs() - this.#lastMs
    return this.#withinMs > 0 && sinceMs > this.#withinMs ? sinceMs : 0
  }
}
