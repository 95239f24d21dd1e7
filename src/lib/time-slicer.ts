// SPDX-License-Identifier: Apache-2.0
import { computeTimeSliceDeadline } from './time-slice-deadline.ts'

/**
 * Cooperative time slicing: limits the long-running work of several async tasks to one shared slice per event loop
 * iteration. A task checks `isExhausted` between steps and, if it is true, awaits `waitForNextSlice`.
 */
export class TimeSlicer {
  #endMs = 0
  readonly #waiters: (() => void)[] = []
  #isSliceActive = false

  /** Whether the time slice of the current event loop iteration is used up. The first read starts the slice. */
  get isExhausted(): boolean {
    if (!this.#isSliceActive) this.#beginSlice()
    return performance.now() >= this.#endMs
  }

  /** Resolves in a later event loop iteration with a fresh time slice. One waiting task resumes per iteration. */
  waitForNextSlice(): Promise<void> {
    return new Promise((resolve) => this.#waiters.push(resolve))
  }

  /** Runs a computation that may be interrupted at each `yield`, and resolves with its result. */
  async run<T>(steps: Generator<void, T>): Promise<T> {
    for (;;) {
      const step = steps.next()
      if (step.done) return step.value
      if (this.isExhausted) await this.waitForNextSlice()
    }
  }

  /**
   * Starts a time slice that stays active until the next event loop iteration. If tasks are waiting by then, the first
   * of them resumes in a new slice.
   */
  #beginSlice(): void {
    this.#isSliceActive = true
    this.#endMs = computeTimeSliceDeadline()

    setImmediate(() => {
      this.#isSliceActive = false
      const resumeTask = this.#waiters.shift()
      if (!resumeTask) return

      this.#beginSlice()
      resumeTask()
    })
  }
}
