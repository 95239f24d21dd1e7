// SPDX-License-Identifier: Apache-2.0
/**
 * Rate-limited work queue, as in client-go. Each key is processed by one worker at a time, and a key that is added
 * while it is being processed is processed again. After an OperationalError, a key is retried with exponential backoff
 * and jitter.
 *
 * Tenants are served round-robin (see fair-share.ts), so that one namespace's backlog does not delay another. For that
 * to hold, `work` must not loop while its key keeps changing.
 */

import { applyJitter, computeBackoffMs } from './backoff.ts'
import type { Clock, Timer } from './clock.ts'
import { FairQueue, getTenant } from './fair-share.ts'
import { Fault } from './fault.ts'
import { supervise } from './supervise.ts'

/**
 * Backoff after the first failure; it doubles with each further one. Most failures are write conflicts or a busy disk.
 */
const FIRST_PAUSE_MS = 10
/**
 * Upper limit of the retry backoff: long enough to protect an overloaded API server, and short enough that operators do
 * not resort to a restart.
 */
const LONGEST_PAUSE_MS = 30_000

export type WorkQueueOptions = Readonly<{
  name: string
  /** Maximum number of keys that are processed concurrently. */
  workers: number
  work(key: string): Promise<void>
  onFault(key: string, fault: Error, retryMs: number): void
  clock: Clock
  /** Returns a random number in [0, 1), used for jitter. */
  random(): number
}>

/** Processes keys with a bounded number of workers, with deduplication, per-tenant fairness and retry backoff. */
export class WorkQueue {
  readonly #options: WorkQueueOptions
  readonly #ready = new FairQueue<string>()
  /** Keys that are processed before all others. */
  readonly #expedited = new Set<string>()
  readonly #busy = new Set<string>()
  /** Keys that were added again while being processed, mapped to whether they were expedited. */
  readonly #requeued = new Map<string, boolean>()
  readonly #faults = new Map<string, number>()
  /**
   * Backoff timers of failed keys. Each key has at most one, even if it is added again and fails again in the meantime.
   */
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

  /**
   * Moves a queued key to the front, for when another tenant's work depends on it. Keys that are not queued are
   * ignored.
   */
  expedite(key: string): void {
    if (this.#requeued.has(key)) this.#requeued.set(key, true)
    else if (this.#ready.delete(getTenant(key), key)) this.#expedited.add(key)
  }

  /** Returns the number of queued keys that belong to the same tenant as `key`. */
  countQueued(key: string): number {
    return this.#ready.count(getTenant(key))
  }

  /** Resolves when all keys added so far have been processed successfully. */
  idle(): Promise<void> {
    if (this.#isIdle()) return Promise.resolve()
    return new Promise((resolve) => this.#waiting.push(resolve))
  }

  /** Stops starting new work. Work in progress runs to completion. */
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
