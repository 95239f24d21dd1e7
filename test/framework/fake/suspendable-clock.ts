// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import type { Clock, Timer } from '../../../src/lib/clock.ts'

/**
 * The clock of one simulated process. While the process is stopped (SIGSTOP), time advances but its timers do not fire;
 * overdue timers fire as soon as it continues. A killed process has no timers.
 */
export class SuspendableClock implements Clock {
  readonly #clock: Clock
  #state: 'running' | 'stopped' | 'killed' = 'running'
  /** Timers that expired while the process was stopped, in order. */
  readonly #overdue: Overdue[] = []

  constructor(clock: Clock) {
    this.#clock = clock
  }

  monotonicMs(): number {
    return this.#clock.monotonicMs()
  }

  wallMs(): number {
    return this.#clock.wallMs()
  }

  after(delayMs: number, fire: () => void): Timer {
    const overdue: Overdue = { fire }
    const timer = this.#clock.after(delayMs, () => this.#fireOrDefer(overdue))
    return {
      cancel: () => {
        overdue.fire = null
        timer.cancel()
      },
    }
  }

  /**
   * Runs an action immediately if the process is running, defers it while the process is stopped, and drops it if the
   * process was killed.
   */
  run(action: () => void): void {
    this.#fireOrDefer({ fire: action })
  }

  stop(): void {
    if (this.#state === 'running') this.#state = 'stopped'
  }

  continue(): void {
    assert.notEqual(this.#state, 'killed', 'a killed process cannot continue')
    this.#state = 'running'
    for (const overdue of this.#overdue.splice(0)) this.#clock.after(0, () => this.#fireOrDefer(overdue))
  }

  kill(): void {
    this.#state = 'killed'
    this.#overdue.length = 0
  }

  #fireOrDefer(overdue: Overdue): void {
    if (this.#state === 'running') overdue.fire?.()
    else if (this.#state === 'stopped') this.#overdue.push(overdue)
  }
}

type Overdue = { fire: (() => void) | null }
