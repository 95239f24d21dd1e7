// SPDX-License-Identifier: Apache-2.0
/**
 * Schedules the refresh of `status.lastHeartbeatTime` of GlobalServices whose status does not change, so that readers can tell a
 * current status from one that a dead or frozen fleet controller left behind.
 */
import type { Clock, Timer } from '../../lib/clock.ts'

const PERIOD_MS = 30_000
/** The rate limit for all GlobalServices together. With more than 30 of them, the period grows instead of the load. */
const GAP_MS = 1000

/** Returns the age in ms from which a status counts as stale, in a cluster with this many GlobalServices: three periods. */
export function computeStaleAfterMs(globalServices: number): number {
  return 3 * Math.max(PERIOD_MS, globalServices * GAP_MS)
}

export class StatusHeartbeat {
  readonly #clock: Clock
  readonly #onDue: (key: string) => void
  /** By `namespace/name`, the oldest first: when the status was last written or became due, on the monotonic clock. */
  readonly #writtenMs = new Map<string, number>()
  readonly #due = new Set<string>()
  #timer: Timer | null = null

  /** `onDue` asks for a reconcile of the GlobalService `namespace/name`. */
  constructor(clock: Clock, onDue: (key: string) => void) {
    this.#clock = clock
    this.#onDue = onDue
  }

  /** Whether the status must be written although it has not changed. The first call starts its schedule. */
  isDue(key: string): boolean {
    if (!this.#writtenMs.has(key)) this.#schedule(key)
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
    this.#timer?.cancel()
  }

  #schedule(key: string): void {
    this.#writtenMs.delete(key)
    this.#writtenMs.set(key, this.#clock.monotonicMs())
    this.#timer ??= this.#clock.after(GAP_MS, () => this.#tick())
  }

  #tick(): void {
    const [oldest] = this.#writtenMs
    this.#timer = oldest ? this.#clock.after(GAP_MS, () => this.#tick()) : null
    if (!oldest || this.#clock.monotonicMs() - oldest[1] < PERIOD_MS) return
    const [key] = oldest
    this.#schedule(key)
    this.#due.add(key)
    this.#onDue(key)
  }
}
