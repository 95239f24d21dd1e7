// SPDX-License-Identifier: Apache-2.0
import type { Clock, Timer } from '../lib/clock.ts'

const BATCH_DELAY_MS = 1000
/** Maximum number of batched watch events. This many can be delivered within one time slice. */
const MAX_BATCH_SIZE = 128

/**
 * Batches low-priority watch events. A batch is delivered after one second, or before the next urgent event so that the
 * order is preserved. An event that wakes the process by itself costs thirty times as much CPU as one in a batch,
 * because the CPU caches are cold.
 */
export class WatchEventBatcher {
  readonly #clock: Clock
  readonly #pending: (() => void)[] = []
  #timer: Timer | undefined

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Adds a delivery callback to the batch. Returns false, without adding it, if the batch is full. */
  add(deliver: () => void): boolean {
    if (this.#pending.length >= MAX_BATCH_SIZE) return false
    this.#pending.push(deliver)
    this.#timer ??= this.#clock.after(BATCH_DELAY_MS, () => this.flush())
    return true
  }

  /** Delivers all batched events immediately. */
  flush(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    for (const deliver of this.#pending.splice(0)) deliver()
  }
}
