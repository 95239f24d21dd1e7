// SPDX-License-Identifier: Apache-2.0

import { runInBackground } from '../../lib/background-task.ts'
import { awaitWithTimeout, type Clock, sleep } from '../../lib/clock.ts'

/**
 * Status updates applied per batch. The resulting 1,600 updates per second need little CPU time and still far exceed
 * the write rate limit.
 */
const BATCH_SIZE = 32
const BATCH_INTERVAL_MS = 20
/** Maximum time to wait for planning to finish, so that a speaker that plans continuously still reports. */
const MAX_WAIT_MS = 5000

export type DeferredStatusUpdatesOptions<Value> = Readonly<{
  clock: Clock
  /** Resolves when announcements no longer need the CPU. */
  waitUntilIdle(): Promise<void>
  apply(service: string, value: Value): void
}>

/**
 * Defers status computations out of the Service planning loop, where each would delay all later routes. Only the latest
 * value for each Service is applied, in batches, after planning has finished.
 */
export class DeferredStatusUpdates<Value> {
  readonly #options: DeferredStatusUpdatesOptions<Value>
  readonly #pending = new Map<string, Value>()
  #draining: Promise<void> | null = null
  #isDeferring = false

  constructor(options: DeferredStatusUpdatesOptions<Value>) {
    this.#options = options
  }

  /**
   * Starts deferring updates. Before this call, updates are applied immediately. A starting speaker deletes the status
   * objects of all Services that have no status yet, which would include the Services with a deferred update.
   */
  start(): void {
    this.#isDeferring = true
  }

  /** Queues the value of a Service (`namespace/name`). Before `start` and after `close`, applies it at once. */
  set(service: string, value: Value): void {
    if (!this.#isDeferring) {
      this.#options.apply(service, value)
      return
    }

    this.#pending.set(service, value)
    if (!this.#draining) {
      this.#draining = this.#drain()
      runInBackground('applying status updates', this.#draining)
    }
  }

  /** Resolves when no update is pending. */
  async flushed(): Promise<void> {
    await this.#draining
  }

  /** Drops the pending updates and stops deferring. */
  close(): void {
    this.#isDeferring = false
    this.#pending.clear()
  }

  async #drain(): Promise<void> {
    const { clock, waitUntilIdle, apply } = this.#options
    await awaitWithTimeout(clock, MAX_WAIT_MS, waitUntilIdle())

    for (;;) {
      for (const [service, value] of this.#pending.entries().take(BATCH_SIZE)) {
        this.#pending.delete(service)
        apply(service, value)
      }

      if (this.#pending.size === 0) break
      await sleep(clock, BATCH_INTERVAL_MS)
    }

    this.#draining = null
  }
}
