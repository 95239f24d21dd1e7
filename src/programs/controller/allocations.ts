// SPDX-License-Identifier: Apache-2.0
/**
 * Counters of allocated addresses and allocation failures for the allocator metrics. A failure is counted when it
 * occurs and again every minute while it persists, so that rate() reveals a Service that stays without an address.
 * Elapsed minutes are computed at scrape time, so no timer is needed and the cost of recording a result does not grow
 * with the number of Services.
 */
import type { Verdict } from '../../ipam/converge.ts'
import type { Ledger } from '../../ipam/ledger.ts'
import type { RefusalCode } from '../../ipam/refusal.ts'
import type { Clock } from '../../lib/clock.ts'
import { annotation } from '../../model/annotations.ts'
import type { Service } from '../../model/service.ts'

/** Interval at which a persistent allocation failure is counted again. */
const REPEAT_MS = 60_000

/**
 * Metric labels of an allocation failure. `pool` is the pool that the Service requests, or '' if it requests none or an
 * unknown one.
 */
type Cause = Readonly<{ pool: string; reason: RefusalCode }>
type Refused = Cause & Readonly<{ sinceMs: number }>

/** Counts allocated addresses and allocation failures for the Prometheus metrics of the allocator. */
export class Allocations {
  readonly #clock: Clock
  readonly #refused = new Map<string, Refused>()
  /** Accumulated counts of allocation failures that have ended, keyed by pool and reason. */
  readonly #past = new Map<string, number>()
  /** Number of addresses allocated so far, by pool name. */
  readonly #allocated = new Map<string, number>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /**
   * Updates the counters with the result of reconciling one Service. `service` is the state before that, including its
   * previous addresses.
   */
  onVerdict(service: Service, { lease, refusal }: Verdict, ledger: Pick<Ledger, 'pool'>): void {
    const before = new Set(service.ingress.map(({ ip }) => ip))
    const given = lease?.ips.filter((ip) => !before.has(ip)).length ?? 0
    if (lease && given > 0) this.#allocated.set(lease.pool, (this.#allocated.get(lease.pool) ?? 0) + given)
    const known = this.#refused.get(service.key)
    const named = annotation(service, 'address-pool') ?? ''
    const pool = ledger.pool(named) ? named : '' // An arbitrary pool name must not create a time series.
    if (refusal && known?.reason === refusal.code && known.pool === pool) return
    this.onGone(service.key)
    if (refusal) this.#refused.set(service.key, { pool, reason: refusal.code, sinceMs: this.#clock.monotonicMs() })
  }

  /** Ends the ongoing allocation failure of a Service that was deleted or is no longer handled by this controller. */
  onGone(key: string): void {
    const refused = this.#refused.get(key)
    if (!refused) return
    this.#refused.delete(key)
    const cause = keyOf(refused)
    this.#past.set(cause, (this.#past.get(cause) ?? 0) + this.#countOf(refused))
  }

  /** Ends all ongoing allocation failures when leadership ends. The next leader counts those that persist. */
  onTermEnd(): void {
    for (const key of this.#refused.keys()) this.onGone(key)
  }

  /** Returns the number of addresses allocated from the pool so far. */
  allocated(pool: string): number {
    return this.#allocated.get(pool) ?? 0
  }

  /**
   * Returns a snapshot of the allocation failure counts by pool and reason. Its `get` returns 0 for an unknown cause.
   */
  failures(): { of(cause: Cause): number } {
    const counts = new Map(this.#past)
    for (const refused of this.#refused.values()) {
      const cause = keyOf(refused)
      counts.set(cause, (counts.get(cause) ?? 0) + this.#countOf(refused))
    }
    return { of: (cause) => counts.get(keyOf(cause)) ?? 0 }
  }

  #countOf({ sinceMs }: Refused): number {
    return 1 + Math.floor((this.#clock.monotonicMs() - sinceMs) / REPEAT_MS)
  }
}

/** Returns the map key of a failure cause. The separator is safe because a pool name cannot contain a slash. */
function keyOf({ pool, reason }: Cause): string {
  return `${pool}/${reason}`
}
