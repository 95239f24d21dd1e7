// SPDX-License-Identifier: Apache-2.0
/**
 * Grace period for Services whose pool may not have arrived yet: when a leadership term begins, while there is no pool,
 * and shortly after the first ones arrive. The pool may have been deleted together with its CRD, or a restore may
 * create the Services before their pools. Such Services keep their addresses until pools exist and have been stable for
 * a while.
 */

import type { CrdPresenceChecker } from '../../daemon/crd-presence.ts'
import { parseAllocationRequest } from '../../ipam/allocation-request.ts'
import type { AllocationTable } from '../../ipam/allocation-table.ts'
import { validateStatusAddresses } from '../../ipam/validate-existing-addresses.ts'
import { runInBackground } from '../../lib/background-task.ts'
import type { Clock, Timer } from '../../lib/clock.ts'
import type { Log } from '../../lib/log.ts'
import type { Service } from '../../model/service/service.ts'
import { parseIp } from '../../net/ip.ts'

/**
 * Time for which the pools must be unchanged before addresses that are in no pool are released. Pools that are
 * applied or restored together arrive one at a time.
 */
const POOL_STABILIZATION_MS = 10_000
const POOL_KIND = 'IPAddressPool'

export type MissingPoolGracePeriodOptions = Readonly<{
  table: AllocationTable
  installation: Pick<CrdPresenceChecker, 'check'>
  clock: Clock
  log: Log
  /** Schedules the Services for a normal reconcile. */
  requeue(keys: Iterable<string>): void
}>

/** Defers the release of addresses whose pool may not have arrived yet. */
export class MissingPoolGracePeriod {
  readonly #options: MissingPoolGracePeriodOptions
  readonly #keys = new Set<string>()
  /** Whether the first reconcile pass over all Services is still in progress. */
  #isFirstPass = true
  /** When the first pools arrived, on the monotonic clock. It is +Infinity while there is no pool. */
  #firstPoolsAtMs = Number.NEGATIVE_INFINITY
  #hasWarned = false
  #timer: Timer | null = null
  /** Incremented on every pool change, so that the response to an earlier request is ignored. */
  #generation = 0

  constructor(options: MissingPoolGracePeriodOptions) {
    this.#options = options
  }

  /** Decides and records whether the Service keeps its addresses for now although the pools do not allow them. */
  deferIfNeeded(service: Service): boolean {
    const { table, clock } = this.#options
    const { key, type, ingress } = service
    const wasDeferred = this.#keys.delete(key)
    const arePoolsArriving = clock.monotonicMs() < this.#firstPoolsAtMs + POOL_STABILIZATION_MS
    const isGracePeriodActive = wasDeferred || arePoolsArriving || this.#isFirstPass
    if (type !== 'LoadBalancer' || !isGracePeriodActive) return false

    const ips = ingress.flatMap(({ ip }) => parseIp(ip) ?? [])
    // Once a pool has the addresses, the pool that the Service requests or that admits it may still be missing.
    const isDeferred = wasDeferred
      ? countValidAddresses(service, table) < ips.length
      : ips.some((ip) => !table.findPool(ip))
    if (isDeferred) this.#keys.add(key)
    return isDeferred
  }

  /** Marks the end of a reconcile pass, and logs a warning if the grace period has begun. */
  onPassComplete(): void {
    if (!this.#hasWarned && this.#keys.size > 0) {
      const message = `Services have addresses outside all pools; they keep them until the pools have been stable for ${POOL_STABILIZATION_MS / 1000} s`
      this.#options.log.warn(`${this.#keys.size} ${message}`)
    }

    this.#hasWarned = this.#keys.size > 0
    this.#isFirstPass = false
  }

  /** Restarts the grace period after a change of the pools. */
  onPoolsChanged(): void {
    this.close()

    const { table, clock } = this.#options
    const isEmpty = table.pools.length === 0
    this.#firstPoolsAtMs = isEmpty ? Number.POSITIVE_INFINITY : Math.min(this.#firstPoolsAtMs, clock.monotonicMs())
    if (isEmpty) return

    this.#timer = clock.after(POOL_STABILIZATION_MS, () =>
      runInBackground('checking addresses outside all pools', this.#expire()),
    )
  }

  close(): void {
    this.#generation++
    this.#timer?.cancel()
  }

  async #expire(): Promise<void> {
    this.#firstPoolsAtMs = Number.NEGATIVE_INFINITY // The timer may be a moment ahead of the clock.
    if (this.#keys.size === 0) return

    const generation = this.#generation
    const getDeletionCause = await this.#options.installation.check([POOL_KIND])
    if (generation !== this.#generation) return
    if (getDeletionCause(POOL_KIND, '') !== null) {
      this.onPoolsChanged()
      return
    }

    const keys = [...this.#keys]
    this.#keys.clear()
    this.#options.requeue(keys)
  }
}

/** Returns how many of the addresses in its status the Service may keep with the current pools. */
function countValidAddresses(service: Service, table: AllocationTable): number {
  const { kept } = validateStatusAddresses(table, parseAllocationRequest(service, table))
  return kept?.ips.length ?? 0
}
