// SPDX-License-Identifier: Apache-2.0
/**
 * Schedules the refresh of `status.lastHeartbeatTime` for GlobalServices whose status does not change, so that readers
 * can distinguish a current status from one that a dead or frozen fleet controller left behind.
 */
import { Job } from '../../../daemon/job.ts'
import type { Clock } from '../../../lib/clock.ts'
import { HEARTBEAT_PERIOD_MS, MIN_HEARTBEAT_GAP_MS } from '../policy/status-staleness.ts'

/** Rate-limited scheduler of heartbeat writes for unchanged GlobalService statuses. */
export class StatusHeartbeat {
  readonly #clock: Clock
  readonly #onDue: (key: string) => void
  /** Monotonic time at which each status was last written or became due, keyed by `namespace/name`, oldest first. */
  readonly #writtenMs = new Map<string, number>()
  readonly #due = new Set<string>()
  readonly #job: Job

  /** `onDue` requests a reconcile of the GlobalService `namespace/name`. */
  constructor(clock: Clock, onDue: (key: string) => void) {
    this.#clock = clock
    this.#onDue = onDue
    this.#job = new Job({ name: 'the status heartbeat', run: () => this.#tick(), clock })
  }

  /** Starts the heartbeat schedule of a status, unless it has already started. */
  track(key: string): void {
    if (!this.#writtenMs.has(key)) this.#schedule(key)
  }

  /** Returns whether a status must be written for its heartbeat although it has not changed. */
  isDue(key: string): boolean {
    return this.#due.has(key)
  }

  recordWrite(key: string): void {
    this.#due.delete(key)
    this.#schedule(key)
  }

  forget(key: string): void {
    this.#writtenMs.delete(key)
    this.#due.delete(key)
  }

  close(): void {
    this.#job.close()
  }

  #schedule(key: string): void {
    // Deleting the key first moves it to the end of the map.
    this.#writtenMs.delete(key)
    this.#writtenMs.set(key, this.#clock.monotonicMs())
    this.#job.triggerAfter(MIN_HEARTBEAT_GAP_MS)
  }

  /**
   * Requests a heartbeat for the status that was written longest ago, if it is due. Handling at most one status per
   * tick limits the rate of writes.
   */
  #tick(): void {
    const [oldest] = this.#writtenMs
    if (!oldest) return
    this.#job.triggerAfter(MIN_HEARTBEAT_GAP_MS)

    const [key, writtenMs] = oldest
    if (this.#clock.monotonicMs() - writtenMs < HEARTBEAT_PERIOD_MS) return

    this.#schedule(key)
    this.#due.add(key)
    this.#onDue(key)
  }
}
