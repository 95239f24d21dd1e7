// SPDX-License-Identifier: Apache-2.0
import { computeTimeSliceDeadline } from '../lib/time-slice.ts'

/**
 * Cooperative time slicing: limits the long-running work of several async tasks to one shared slice per event loop
 * iteration. A task checks `isExhausted` between steps and, if it is true, awaits `waitForNextSlice`.
 */
export class Slices {
  #endMs = 0
  readonly #resting: (() => void)[] = []
  #turning = false

  /** Whether the time slice of the current event loop iteration is used up. */
  get isOver(): boolean {
    if (!this.#turning) this.#beginTurn()
    return performance.now() >= this.#endMs
  }

  /** Resolves in a later event loop iteration with a fresh time slice. One waiting task resumes per iteration. */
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
