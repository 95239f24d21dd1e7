// SPDX-License-Identifier: Apache-2.0
import type { Clock } from '../../../src/lib/clock.ts'

/**
 * Watchdog of a simulated fast path. It tracks heartbeats from the JavaScript thread, as the native implementation
 * does.
 */
export class SimWatchdog {
  /** Clock of the process's JavaScript timers. */
  readonly #clock: Pick<Clock, 'monotonicMs'>
  #lastMs = 0
  #timeoutMs = 0

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock
  }

  /** Records a heartbeat. Returns the milliseconds since the previous one if this one was overdue, and 0 otherwise. */
  heartbeat(timeoutMs: number): number {
    const { overdueMs } = this
    this.#timeoutMs = timeoutMs
    this.#lastMs = this.#clock.monotonicMs()
    return overdueMs
  }

  get overdueMs(): number {
    const sinceMs = this.#clock.monotonicMs() - this.#lastMs
    return this.#timeoutMs > 0 && sinceMs > this.#timeoutMs ? sinceMs : 0
  }
}
