// SPDX-License-Identifier: Apache-2.0
/**
 * Counters of allocated addresses and allocation failures for the allocator metrics. A failure is counted when it
 * occurs and again every minute while it persists, so that rate() reveals a Service that stays without an address.
 * Elapsed minutes are computed at scrape time, so no timer is needed and the cost of recording a result does not grow
 * with the number of Services.
 */

import type { AllocationErrorCode } from '../ipam/allocation-error.ts'
import type { AllocationTable } from '../ipam/allocation-table.ts'
import type { ConvergeResult } from '../ipam/converge-service.ts'
import type { Clock } from '../lib/clock.ts'
import type { Service } from '../model/service/service.ts'
import { getAnnotation } from '../model/service/service-annotations.ts'

/** Interval at which a persistent allocation failure is counted again. */
const FAILURE_RECOUNT_INTERVAL_MS = 60_000

/**
 * Metric labels of an allocation failure. `pool` is the pool that the Service requests, or '' if it requests none or an
 * unknown one.
 */
type FailureCause = Readonly<{ pool: string; reason: AllocationErrorCode }>
type OngoingFailure = FailureCause & Readonly<{ sinceMs: number }>

/** Counts allocated addresses and allocation failures for the Prometheus metrics of the allocator. */
export class AllocationCounters {
  readonly #clock: Clock
  readonly #ongoingFailures = new Map<string, OngoingFailure>()
  /** Accumulated counts of allocation failures that have ended, keyed by pool and reason. */
  readonly #endedFailureCounts = new Map<string, number>()
  /** Number of addresses allocated so far, by pool name. */
  readonly #allocated = new Map<string, number>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /**
   * Updates the counters with the result of reconciling one Service. `service` is the Service before the reconcile,
   * with its previous addresses.
   */
  recordResult(service: Service, { allocation, error }: ConvergeResult, table: Pick<AllocationTable, 'pool'>): void {
    const previousIps = new Set(service.ingress.map(({ ip }) => ip))
    const addedCount = allocation?.ips.filter((ip) => !previousIps.has(ip)).length ?? 0
    if (allocation && addedCount > 0) {
      this.#allocated.set(allocation.pool, (this.#allocated.get(allocation.pool) ?? 0) + addedCount)
    }

    const requestedPool = getAnnotation(service, 'address-pool') ?? ''
    const pool = table.pool(requestedPool) ? requestedPool : '' // An arbitrary pool name must not create a time series.

    const ongoing = this.#ongoingFailures.get(service.key)
    const isSameFailure = error && ongoing?.reason === error.code && ongoing.pool === pool
    if (isSameFailure) return

    this.#endFailure(service.key)
    if (error) this.#ongoingFailures.set(service.key, { pool, reason: error.code, sinceMs: this.#clock.monotonicMs() })
  }

  /** Ends the ongoing allocation failure of a Service that was deleted or is no longer handled by this controller. */
  onServiceRemoved(key: string): void {
    this.#endFailure(key)
  }

  /** Adds the count of the Service's ongoing failure, if it has one, to the counts of the failures that have ended. */
  #endFailure(key: string): void {
    const failure = this.#ongoingFailures.get(key)
    if (!failure) return

    this.#ongoingFailures.delete(key)
    const cause = formatCauseKey(failure)
    this.#endedFailureCounts.set(cause, (this.#endedFailureCounts.get(cause) ?? 0) + this.#countOccurrences(failure))
  }

  /** Ends all ongoing allocation failures when leadership ends. The next leader counts those that persist. */
  onTermEnd(): void {
    for (const key of this.#ongoingFailures.keys()) this.#endFailure(key)
  }

  /** Returns the number of addresses allocated from the pool so far. */
  getAllocatedCount(pool: string): number {
    return this.#allocated.get(pool) ?? 0
  }

  /**
   * Returns a snapshot of the allocation failure counts by pool and reason. Its `get` returns 0 for an unknown cause.
   */
  getFailureCounts(): { get(cause: FailureCause): number } {
    const counts = new Map(this.#endedFailureCounts)
    for (const failure of this.#ongoingFailures.values()) {
      const cause = formatCauseKey(failure)
      counts.set(cause, (counts.get(cause) ?? 0) + this.#countOccurrences(failure))
    }

    return { get: (cause) => counts.get(formatCauseKey(cause)) ?? 0 }
  }

  #countOccurrences({ sinceMs }: OngoingFailure): number {
    return 1 + Math.floor((this.#clock.monotonicMs() - sinceMs) / FAILURE_RECOUNT_INTERVAL_MS)
  }
}

/** Returns the map key of a failure cause. The separator is safe because a pool name cannot contain a slash. */
function formatCauseKey({ pool, reason }: FailureCause): string {
  return `${pool}/${reason}`
}
