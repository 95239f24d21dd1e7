// SPDX-License-Identifier: Apache-2.0
/**
 * Runs work at most once per event loop iteration, however often it is triggered, and divides it into time slices.
 *
 * The work is a generator that yields wherever it may be interrupted. After a slice it continues in the next iteration,
 * so that timers and sockets wait for at most one slice (the budget is 20 ms). A trigger that arrives while the work is
 * running starts it again afterwards.
 */
import { runTimeSlice } from './steps.ts'

/** Runs a generator function in time slices whenever it is triggered, and coalesces repeated triggers. */
export class CoalescingTaskRunner {
  readonly #work: () => Generator<void>
  readonly #isUrgent: () => boolean
  #running: Generator<void> | null = null
  /** When the last slice ended. */
  #pausedMs = 0
  #triggered = false
  #scheduled = false
  #closed = false
  #idleWaiters: (() => void)[] = []

  /** While `isUrgent` returns true, a slice may last as long as all other work since the previous slice has. */
  constructor(work: () => Generator<void>, { isUrgent = () => false }: Readonly<{ isUrgent?: () => boolean }> = {}) {
    this.#work = work
    this.#isUrgent = isUrgent
  }

  /** Schedules a run for the next event loop iteration. */
  trigger(): void {
    this.#triggered = true
    this.#schedule()
  }

  /** Resolves when no run is in progress or pending, or the runner is closed. */
  idle(): Promise<void> {
    if (this.isIdle) return Promise.resolve()
    return new Promise((resolve) => this.#idleWaiters.push(resolve))
  }

  /** Whether no run is in progress or pending. */
  get isIdle(): boolean {
    return !this.#scheduled
  }

  close(): void {
    this.#closed = true
    this.#scheduled = false
    this.#resolveIdleWaiters()
  }

  #schedule(): void {
    if (this.#scheduled || this.#closed) return
    this.#scheduled = true
    setImmediate(() => this.#runSlice())
  }

  /** Continues the current run, or starts a new one, for one time slice. Schedules another slice if work remains. */
  #runSlice(): void {
    this.#scheduled = false
    if (this.#closed) return

    const wantedMs = this.#running && this.#isUrgent() ? performance.now() - this.#pausedMs : 0
    if (!this.#running) {
      this.#triggered = false
      this.#running = this.#work()
    }

    if (runTimeSlice(this.#running, wantedMs).done) this.#running = null
    this.#pausedMs = performance.now()

    if (this.#running || this.#triggered) this.#schedule()
    else this.#resolveIdleWaiters()
  }

  #resolveIdleWaiters(): void {
    for (const resolve of this.#idleWaiters.splice(0)) resolve()
  }
}
