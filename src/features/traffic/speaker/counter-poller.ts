// SPDX-License-Identifier: Apache-2.0
/** Schedules the reads of the kernel's traffic counters, and knows whether the last one is still current. */
import type { Clock, Timer } from '../../../lib/clock.ts'

/** Common scrape intervals are multiples of this, so each scrape sees counters of the same age. */
export const POLL_INTERVAL_MS = 5000
/** The minimum pause between two reads, which bounds the CPU time that Service changes can cause. */
export const MIN_PAUSE_MS = 250
/** Counters that are older than this are not reported. */
export const MAX_AGE_MS = 3 * POLL_INTERVAL_MS

/** Runs one read at a time: periodically, and on request. */
export class CounterPoller {
  readonly #clock: Clock
  readonly #read: () => Promise<boolean>
  /** When the last finished read started, or null if it failed. */
  #readAtMs: number | null = null
  #isRequested = false
  #isReading = false
  #pauseTimer: Timer | null = null
  #pollTimer: Timer | null = null

  /** `read` resolves to whether it succeeded. It may stay pending for any time. */
  constructor(clock: Clock, read: () => Promise<boolean>) {
    this.#clock = clock
    this.#read = read
    this.#schedulePoll()
  }

  /** Whether the last read succeeded and is recent enough. */
  get isCurrent(): boolean {
    return this.#readAtMs !== null && this.#clock.monotonicMs() - this.#readAtMs <= MAX_AGE_MS
  }

  /** Starts a read as soon as possible. */
  request(): void {
    this.#isRequested = true
    if (!this.#isReading && !this.#pauseTimer) this.#pause(0)
  }

  close(): void {
    this.#pollTimer?.cancel()
    this.#pollTimer = null
    this.#pauseTimer?.cancel()
  }

  #schedulePoll(): void {
    // Polls run at the multiples of POLL_INTERVAL_MS on the clock, so that they do not drift. A drifting poll would
    // eventually move from just before a Prometheus scrape to just after it, and distort the rate for that scrape.
    //
    // A timer may fire slightly early, so a multiple that is less than MIN_PAUSE_MS ahead is skipped. For example, at
    // 4,999 ms the next poll is at 10,000 ms, and not at 5,000 ms.
    const nowMs = this.#clock.monotonicMs()
    const earliestMs = nowMs + MIN_PAUSE_MS
    const untilNextMultipleMs = POLL_INTERVAL_MS - (earliestMs % POLL_INTERVAL_MS)
    const delayMs = MIN_PAUSE_MS + untilNextMultipleMs

    this.#pollTimer = this.#clock.after(delayMs, () => {
      this.#schedulePoll()
      this.request()
    })
  }

  #pause(delayMs: number): void {
    const isClosed = this.#pollTimer === null
    if (!isClosed) this.#pauseTimer = this.#clock.after(delayMs, () => void this.#readIfRequested())
  }

  async #readIfRequested(): Promise<void> {
    this.#pauseTimer = null
    if (!this.#isRequested) return

    this.#isRequested = false
    this.#isReading = true
    const startMs = this.#clock.monotonicMs()
    const hasSucceeded = await this.#read()

    this.#readAtMs = hasSucceeded ? startMs : null

    this.#isReading = false
    this.#pause(MIN_PAUSE_MS)
  }
}
