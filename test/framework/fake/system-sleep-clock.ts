// SPDX-License-Identifier: Apache-2.0
import type { Clock, Timer } from '../../../src/lib/clock.ts'

type PendingTimer = { readonly dueMs: number; readonly fire: () => void; timer: Timer }

/**
 * CLOCK_MONOTONIC of a machine that can be suspended, as Node sees it. The clock does not advance during system sleep,
 * so timers keep their remaining time.
 */
export class SystemSleepClock implements Clock {
  readonly #clock: Clock
  readonly #pending = new Set<PendingTimer>()
  #sleptMs = 0
  #sleepStartMs: number | null = null

  constructor(clock: Clock) {
    this.#clock = clock
  }

  monotonicMs(): number {
    return (this.#sleepStartMs ?? this.#clock.monotonicMs()) - this.#sleptMs
  }

  wallMs(): number {
    return this.#clock.wallMs()
  }

  after(delayMs: number, fire: () => void): Timer {
    const pending: PendingTimer = {
      dueMs: this.monotonicMs() + Math.max(0, delayMs),
      fire,
      timer: { cancel: () => {} },
    }

    this.#pending.add(pending)
    if (this.#sleepStartMs === null) this.#arm(pending)
    return {
      cancel: () => {
        this.#pending.delete(pending)
        pending.timer.cancel()
      },
    }
  }

  sleep(): void {
    this.#sleepStartMs ??= this.#clock.monotonicMs()
    for (const { timer } of this.#pending) timer.cancel()
  }

  wake(): void {
    if (this.#sleepStartMs === null) return

    this.#sleptMs += this.#clock.monotonicMs() - this.#sleepStartMs
    this.#sleepStartMs = null
    for (const pending of this.#pending) this.#arm(pending)
  }

  #arm(pending: PendingTimer): void {
    pending.timer = this.#clock.after(pending.dueMs - this.monotonicMs(), () => {
      this.#pending.delete(pending)
      pending.fire()
    })
  }
}
