// SPDX-License-Identifier: Apache-2.0
import type { Clock, Timer } from '../lib/clock.ts'

const WAIT_MS = 1000
/** So many events are delivered within one slice of a turn. */
const MOST_WAITING = 128

/**
 * The events of a source that nobody waits for. They are delivered together: after a second, or before the next event
 * that cannot wait, so the order stays the same. An event that wakes the process alone costs thirty times as much as
 * one of many, because the processor's caches are cold.
 */
export class Backlog {
  readonly #clock: Clock
  readonly #waiting: (() => void)[] = []
  #timer: Timer | undefined

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Calls `deliver` later. False: too many events wait, and this one is not taken. */
  add(deliver: () => void): boolean {
    if (this.#waiting.length >= MOST_WAITING) return false
    this.#waiting.push(deliver)
    this.#timer ??= this.#clock.after(WAIT_MS, () => this.release())
    return true
  }

  /** Delivers all waiting events now. */
  release(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    for (const deliver of this.#waiting.splice(0)) deliver()
  }
}
