// SPDX-License-Identifier: Apache-2.0
/**
 * Rate-limited work queue, as in client-go. Each key is processed by one worker at a time, and a key that is added
 * while it is being processed is processed again. After an OperationalError, a key is retried with exponential backoff
 * and jitter.
 *
 * Tenants are served round-robin (see tenant-fair-share.ts), so that one namespace's backlog does not delay another.
 * For that to hold, `work` must not loop while its key keeps changing.
 */

import { runInBackground } from './background-task.ts'
import { applyJitter, computeBackoffMs } from './backoff.ts'
import type { Clock, Timer } from './clock.ts'
import { OperationalError } from './errors.ts'
import { FairQueue, getTenantOfKey } from './tenant-fair-share.ts'

/**
 * Backoff after the first failure; it doubles with each further one. Most failures are write conflicts or a busy disk.
 */
const INITIAL_BACKOFF_MS = 10
/**
 * Upper limit of the retry backoff: long enough to protect an overloaded API server, and short enough that operators do
 * not resort to a restart.
 */
const MAX_BACKOFF_MS = 30_000

export type WorkQueueOptions = Readonly<{
  name: string
  /** Maximum number of keys that are processed concurrently. */
  workers: number
  work(key: string): Promise<void> | void
  /** Called before a retry is scheduled. If it is not set, nothing is retried and every error ends the process. */
  onError?(key: string, error: Error, retryMs: number): void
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
  /** Keys that pass the backlog in `#ready`. They get every second turn. */
  readonly #preferred = new FairQueue<string>()
  #isPreferredTurn = false
  readonly #processing = new Set<string>()
  /** Keys that were added again while being processed, mapped to the priority with which they will be queued. */
  readonly #requeued = new Map<string, 'normal' | 'expedited'>()
  readonly #failures = new Map<string, number>()
  /** Timers of `addAfter` and of the retry backoff. Each key has at most one. */
  readonly #delayed = new Map<string, Readonly<{ dueMs: number; timer: Timer }>>()
  #closed = false
  #idleWaiters: (() => void)[] = []

  constructor(options: WorkQueueOptions) {
    this.#options = options
  }

  add(key: string): void {
    if (this.#processing.has(key)) {
      if (!this.#requeued.has(key)) this.#requeued.set(key, 'normal')
    } else if (!this.#expedited.has(key) && !this.#preferred.has(getTenantOfKey(key), key)) {
      this.#ready.add(getTenantOfKey(key), key)
    }

    this.#startWorkers()
  }

  /**
   * Adds a key after a delay, unless its processing begins earlier. A further call can only shorten the wait, and an
   * infinite delay does nothing.
   */
  addAfter(key: string, delayMs: number): void {
    const { clock } = this.#options
    const dueMs = clock.monotonicMs() + delayMs
    const pendingDueMs = this.#delayed.get(key)?.dueMs ?? Number.POSITIVE_INFINITY
    if (this.#closed || dueMs >= pendingDueMs) return

    this.#cancelDelay(key)
    const timer = clock.after(delayMs, () => {
      this.#delayed.delete(key)
      this.add(key)
    })
    this.#delayed.set(key, { dueMs, timer })
  }

  /**
   * Moves a queued key to the front of the queue. Use it when another tenant's work depends on that key. Keys that are
   * not queued are ignored.
   */
  expedite(key: string): void {
    if (this.#requeued.has(key)) {
      this.#requeued.set(key, 'expedited')
      return
    }

    const wasQueued = this.#ready.delete(getTenantOfKey(key), key)
    if (wasQueued) this.#expedited.add(key)
  }

  /**
   * Lets a queued key pass the backlog of other keys, or ends that. Unlike `expedite`, this is safe for keys that a
   * tenant controls: preferred keys are served round-robin too, and leave half of the turns to the others.
   */
  setPreferred(key: string, isPreferred: boolean): void {
    const [from, to] = isPreferred ? [this.#ready, this.#preferred] : [this.#preferred, this.#ready]
    const wasQueued = from.delete(getTenantOfKey(key), key)
    if (wasQueued) to.add(getTenantOfKey(key), key)
  }

  /** Returns the number of queued keys that belong to the same tenant as `key`, without the preferred ones. */
  countQueued(key: string): number {
    return this.#ready.count(getTenantOfKey(key))
  }

  /** Resolves when all keys added so far have been processed successfully. It does not wait for `addAfter`. */
  idle(): Promise<void> {
    if (this.#isIdle()) return Promise.resolve()
    return new Promise((resolve) => this.#idleWaiters.push(resolve))
  }

  /** Stops starting new work. Work in progress runs to completion, and `idle` then resolves. */
  close(): void {
    this.#closed = true
    for (const key of this.#delayed.keys()) this.#cancelDelay(key)
    this.#notifyIfIdle()
  }

  #cancelDelay(key: string): void {
    this.#delayed.get(key)?.timer.cancel()
    this.#delayed.delete(key)
  }

  #isIdle(): boolean {
    if (this.#processing.size > 0) return false
    if (this.#closed) return true
    return this.#ready.isEmpty && this.#preferred.isEmpty && this.#expedited.size === 0 && this.#failures.size === 0
  }

  #startWorkers(): void {
    while (!this.#closed && this.#processing.size < this.#options.workers) {
      const key = this.#dequeue()
      if (key === undefined) return

      this.#processing.add(key)
      runInBackground(`${this.#options.name} of ${key}`, this.#run(key))
    }
  }

  /** Removes and returns the next key to process, or undefined if no key is queued. Expedited keys come first. */
  #dequeue(): string | undefined {
    const [expeditedKey] = this.#expedited
    if (expeditedKey !== undefined) {
      this.#expedited.delete(expeditedKey)
      return expeditedKey
    }

    this.#isPreferredTurn = !this.#preferred.isEmpty && (!this.#isPreferredTurn || this.#ready.isEmpty)
    return (this.#isPreferredTurn ? this.#preferred : this.#ready).take()
  }

  async #run(key: string): Promise<void> {
    this.#cancelDelay(key)

    try {
      await this.#options.work(key)
      this.#failures.delete(key)
    } catch (thrown) {
      if (!(thrown instanceof OperationalError) || !this.#options.onError) throw thrown
      this.#scheduleRetry(key, thrown)
    }

    this.#processing.delete(key)
    // Queue the key again if it was added while it was being processed.
    const priority = this.#requeued.get(key)
    if (priority === 'expedited') this.#expedited.add(key)
    if (priority === 'normal') this.#ready.add(getTenantOfKey(key), key)
    this.#requeued.delete(key)

    this.#startWorkers()
    this.#notifyIfIdle()
  }

  #notifyIfIdle(): void {
    if (!this.#isIdle()) return
    for (const resolve of this.#idleWaiters.splice(0)) resolve()
  }

  #scheduleRetry(key: string, error: Error): void {
    const failures = this.#failures.get(key) ?? 0
    this.#failures.set(key, failures + 1)

    const backoffMs = computeBackoffMs(failures, { initialMs: INITIAL_BACKOFF_MS, maxMs: MAX_BACKOFF_MS })
    const retryMs = applyJitter(backoffMs, this.#options.random())

    this.#options.onError?.(key, error, retryMs)
    this.addAfter(key, retryMs)
  }
}
