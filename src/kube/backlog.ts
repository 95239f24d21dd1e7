// SPDX-License-Identifier: Apache-2.0
import type { Clock, Timer } from '../lib/clock.ts'

const WAIT_MS = 1000
/** Maximum number of batched watch events. This many can be delivered within one time slice. */
const MOST_WAITING = 128

/**
 * Batches low-priority watch events. A batch is delivered after one second, or before the next urgent event so that the
 * order is preserved. An event that wakes the process by itself costs thirty times as much CPU as one in a batch,
 * because the CPU caches are cold.
 */
export class Backlog {
  readonly #clock: Clock
  readonly #waiting: (() => void)[] = []
  #timer: Timer | undefined

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Adds a delivery callback to the batch. Returns false, without adding it, if the batch is full. */
  add(deliver: () => void): boolean {
    if (this.#waiting.length >= MOST_WAITING) return false
    this.#waiting.push(deliver)
    this.#timer ??= this.#clock.after(WAIT_MS, () => this.release())
    return true
  }

  /** Delivers all batched events immediately. */
  release(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    for (const deliver of this.#waiting.splice(0)) deliver()
  }
}
