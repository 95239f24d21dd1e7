// SPDX-License-Identifier: Apache-2.0
/**
 * Grace period for Services whose address is in no pool when a leadership term begins. This controller did not observe
 * why the pool disappeared: it may have been deleted while no controller was running, or together with its CRD and be
 * about to be recreated. Such Services keep their addresses until pools exist and have been stable for a while.
 */

import type { CrdPresenceChecker } from '../../daemon/crd-presence.ts'
import type { AllocationTable } from '../../ipam/allocation-table.ts'
import { runInBackground } from '../../lib/background-task.ts'
import type { Clock, Timer } from '../../lib/clock.ts'
import type { Log } from '../../lib/log.ts'
import type { Service } from '../../model/service.ts'
import { parseIp } from '../../net/ip.ts'

/**
 * Time for which the pools must be unchanged before a new leader releases addresses that are in no pool. Pools that are
 * applied or restored together arrive one at a time.
 */
const POOL_STABILIZATION_MS = 10_000
const POOL_KIND = 'IPAddressPool'

export type MissingPoolGracePeriodOptions = Readonly<{
  table: AllocationTable
  installation: Pick<CrdPresenceChecker, 'check'>
  clock: Clock
  log: Log
  /**
   * Schedules the given Services for a normal reconcile, which ends their grace period for an address that is in no
   * pool.
   */
  requeue(keys: Iterable<string>): void
}>

/** Defers the release of addresses whose pool was already missing when this controller became the leader. */
export class MissingPoolGracePeriod {
  readonly #options: MissingPoolGracePeriodOptions
  readonly #keys = new Set<string>()
  /** Whether the new leader's first reconcile pass over all Services is still in progress. */
  #isFirstPass = true
  #timer: Timer | null = null
  /**
   * Incremented on every change of the address pools, so that the response to an API request sent before the change is
   * ignored.
   */
  #generation = 0

  constructor(options: MissingPoolGracePeriodOptions) {
    this.#options = options
  }

  /** Returns whether the Service keeps its addresses for now although no pool contains them. */
  shouldDefer({ key, type, ingress }: Service): boolean {
    if (!this.#isFirstPass && !this.#keys.has(key)) return false
    const ips = ingress.flatMap(({ ip }) => parseIp(ip) ?? [])
    const isOutsidePools = type === 'LoadBalancer' && ips.some((ip) => !this.#options.table.findPool(ip))
    if (isOutsidePools) this.#keys.add(key)
    else this.#keys.delete(key)
    return isOutsidePools
  }

  /**
   * Marks the end of a reconcile pass over all Services. After the first pass, no further Service is granted the grace
   * period for an address that is in no pool.
   */
  onPassComplete(): void {
    if (this.#isFirstPass && this.#keys.size > 0) {
      const message =
        'Services have addresses outside all pools; they keep them until the pools have been stable for 10 s'
      this.#options.log.warn(`${this.#keys.size} ${message}`)
    }
    this.#isFirstPass = false
  }

  /**
   * Restarts the grace period during which Services keep addresses that are in no pool, because the pools have changed.
   */
  onPoolsChanged(): void {
    this.close()
    const { table, clock } = this.#options
    if (table.pools.length === 0) return
    this.#timer = clock.after(POOL_STABILIZATION_MS, () =>
      runInBackground('checking addresses outside all pools', this.#expire()),
    )
  }

  close(): void {
    this.#generation++
    this.#timer?.cancel()
  }

  async #expire(): Promise<void> {
    if (this.#keys.size === 0) return
    const generation = this.#generation
    const getDeletionCause = await this.#options.installation.check([POOL_KIND])
    if (generation !== this.#generation) return
    if (getDeletionCause(POOL_KIND, '') !== null) return this.onPoolsChanged()
    const keys = [...this.#keys]
    this.#keys.clear()
    this.#options.requeue(keys)
  }
}
