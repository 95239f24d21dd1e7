// SPDX-License-Identifier: Apache-2.0
/**
 * A queue of keys to work on. Each key has one worker at a time. A key that is added during its work is processed
 * again. After a Fault, a key is retried after a growing pause with jitter. Tenants are served round-robin (fair-share.ts), so
 * the backlog of one namespace does not delay another. For that to hold, `work` must not loop while its key keeps changing.
 */

import { applyJitter, computeBackoffMs } from './backoff.ts'
import type { Clock, Timer } from './clock.ts'
import { FairQueue, getTenant } from './fair-share.ts'
import { Fault } from './fault.ts'
import { supervise } from './supervise.ts'

/** First pause after a fault; doubles with each further one. Most faults are conflicts or a busy disk. */
const FIRST_PAUSE_MS = 10
/** Longest pause: long enough to protect an overloaded API server, short enough that nobody restarts us by hand. */
const LONGEST_PAUSE_MS = 30_000

export type WorkQueueOptions = Readonly<{
  name: string
  /** Number of keys that are processed at the same time. */
  workers: number
  work(key: string): Promise<void>
  onFault(key: string, fault: Error, retryMs: number): void
  clock: Clock
  /** Returns 0 ≤ x < 1, for jitter. */
  random(): number
}>

export class WorkQueue {
  readonly #options: WorkQueueOptions
  readonly #ready = new FairQueue<string>()
  /** Keys that go before all others. */
  readonly #expedited = new Set<string>()
  readonly #busy = new Set<string>()
  /** Busy keys that were added again, and whether they were expedited. */
  readonly #requeued = new Map<string, boolean>()
  readonly #faults = new Map<string, number>()
  /** Until a key is tried again. There is one for each, also if the key is added meanwhile and fails again. */
  readonly #pauses = new Map<string, Timer>()
  #closed = false
  #waiting: (() => void)[] = []

  constructor(options: WorkQueueOptions) {
    this.#options = options
  }

  add(key: string): void {
    if (this.#busy.has(key)) this.#requeued.set(key, this.#requeued.get(key) ?? false)
    else if (!this.#expedited.has(key)) this.#ready.add(getTenant(key), key)
    this.#fill()
  }

  /** Moves a queued key to the front, because the work of another tenant depends on it. Other keys are ignored. */
  expedite(key: string): void {
    if (this.#requeued.has(key)) this.#requeued.set(key, true)
    else if (this.#ready.delete(getTenant(key), key)) this.#expedited.add(key)
  }

  /** Returns the number of queued keys that have the same tenant as this one. */
  countQueued(key: string): number {
    return this.#ready.count(getTenant(key))
  }

  /** Resolves when all keys added so far were processed without a fault. */
  idle(): Promise<void> {
    if (this.#isIdle()) return Promise.resolve()
    return new Promise((resolve) => this.#waiting.push(resolve))
  }

  /** Starts no more work; running work is finished. */
  close(): void {
    this.#closed = true
  }

  #isIdle(): boolean {
    return this.#ready.isEmpty && this.#expedited.size === 0 && this.#busy.size === 0 && this.#pauses.size === 0
  }

  #fill(): void {
    while (!this.#closed && this.#busy.size < this.#options.workers) {
      const [key = this.#ready.take()] = this.#expedited
      if (key === undefined) return
      this.#expedited.delete(key)
      this.#busy.add(key)
      supervise(`${this.#options.name} of ${key}`, this.#run(key))
    }
  }

  async #run(key: string): Promise<void> {
    this.#pauses.get(key)?.cancel()
    this.#pauses.delete(key)
    try {
      await this.#options.work(key)
      this.#faults.delete(key)
    } catch (thrown) {
      if (!(thrown instanceof Fault)) throw thrown
      this.#pause(key, thrown)
    }
    this.#busy.delete(key)
    if (this.#requeued.get(key)) this.#expedited.add(key)
    else if (this.#requeued.has(key)) this.#ready.add(getTenant(key), key)
    this.#requeued.delete(key)
    this.#fill()
    if (this.#isIdle()) for (const resolve of this.#waiting.splice(0)) resolve()
  }

  #pause(key: string, fault: Error): void {
    const before = this.#faults.get(key) ?? 0
    this.#faults.set(key, before + 1)
    const longest = computeBackoffMs(before, { initialMs: FIRST_PAUSE_MS, maxMs: LONGEST_PAUSE_MS })
    const retryMs = applyJitter(longest, this.#options.random())
    this.#options.onFault(key, fault, retryMs)
    const again = this.#options.clock.after(retryMs, () => {
      this.#pauses.delete(key)
      this.add(key)
    })
    this.#pauses.set(key, again)
  }
}
