// SPDX-License-Identifier: Apache-2.0
import { computeTimeSliceDeadline } from '../lib/time-slice.ts'

/**
 * Divides long work of several promises, so that all of it together takes one slice of each turn of the event loop. A
 * worker checks `isOver` between two steps, and then awaits `nextTurn`.
 */
export class Slices {
  #endMs = 0
  readonly #resting: (() => void)[] = []
  #turning = false

  /** Whether the slice of this turn is used up. */
  get isOver(): boolean {
    if (!this.#turning) this.#beginTurn()
    return performance.now() >= this.#endMs
  }

  /** Resolves in a turn that has time left; one waiting worker continues per turn. */
  nextTurn(): Promise<void> {
    return new Promise((resolve) => this.#resting.push(resolve))
  }

  #beginTurn(): void {
    this.#turning = true
    this.#endMs = computeTimeSliceDeadline()
    setImmediate(() => {
      this.#turning = false
      const next = this.#resting.shift()
      if (!next) return
      this.#beginTurn()
      next()
    })
  }
}
