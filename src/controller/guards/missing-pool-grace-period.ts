// SPDX-License-Identifier: Apache-2.0
/**
 * Grace period for Services whose pool might not have arrived yet. It applies when a leadership term begins, while
 * there is no pool, and shortly after the first pools arrive.
 *
 * A Service's pool may have been deleted together with its CRD, or a restore may create the Services before their
 * pools. Such Services keep their addresses until pools exist and have been stable for a while.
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
/** Passed in place of an object's creationTimestamp if the check concerns no particular object. */
const UNKNOWN_CREATION_TIME = ''

export type MissingPoolGracePeriodOptions = Readonly<{
  table: AllocationTable
  installation: Pick<CrdPresenceChecker, 'check'>
  clock: Clock
  log: Log
  /** Schedules the Services for a normal reconcile. */
  requeue(keys: Iterable<string>): void
}>

/** Defers the release of addresses whose pool might not have arrived yet. */
export class MissingPoolGracePeriod {
  readonly #options: MissingPoolGracePeriodOptions
  /** The Services that keep their addresses for now, by `namespace/name`. */
  readonly #deferred = new Set<string>()
  /** Whether the first reconcile pass over all Services is still in progress. */
  #isFirstPass = true
  /**
   * The monotonic time until which further pools are expected: POOL_STABILIZATION_MS after the first ones have arrived.
   * It is +Infinity while there is no pool, and -Infinity while none are expected.
   */
  #poolsExpectedUntilMs = Number.NEGATIVE_INFINITY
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
    const wasDeferred = this.#deferred.delete(key)
    const arePoolsExpected = clock.monotonicMs() < this.#poolsExpectedUntilMs
    const isGracePeriodActive = wasDeferred || arePoolsExpected || this.#isFirstPass
    if (type !== 'LoadBalancer' || !isGracePeriodActive) return false

    // A deferral begins if an address is in no pool. The deferral ends only when the Service may keep all its
    // addresses. It is not enough that some pool contains the addresses. The pool that the Service requests, or a pool
    // that admits the Service, may still be missing.
    const ips = ingress.flatMap(({ ip }) => parseIp(ip) ?? [])
    const isDeferred = wasDeferred
      ? countValidAddresses(service, table) < ips.length
      : ips.some((ip) => !table.findPool(ip))

    if (isDeferred) this.#deferred.add(key)
    return isDeferred
  }

  /** Marks the end of a reconcile pass, and logs a warning if the grace period has begun. */
  onPassComplete(): void {
    if (!this.#hasWarned && this.#deferred.size > 0) {
      const message = `Services have addresses outside all pools; they keep them until the pools have been stable for ${POOL_STABILIZATION_MS / 1000} s`
      this.#options.log.warn(`${this.#deferred.size} ${message}`)
    }

    this.#hasWarned = this.#deferred.size > 0
    this.#isFirstPass = false
  }

  /** Restarts the grace period after a change of the pools. */
  onPoolsChanged(): void {
    this.#cancelExpiry()

    // Without any pool, the grace period does not end.
    const { table, clock } = this.#options
    if (table.pools.length === 0) {
      this.#poolsExpectedUntilMs = Number.POSITIVE_INFINITY
      return
    }

    const areFirstPools = this.#poolsExpectedUntilMs === Number.POSITIVE_INFINITY
    if (areFirstPools) this.#poolsExpectedUntilMs = clock.monotonicMs() + POOL_STABILIZATION_MS

    this.#timer = clock.after(POOL_STABILIZATION_MS, () =>
      runInBackground('checking addresses outside all pools', this.#expire()),
    )
  }

  close(): void {
    this.#cancelExpiry()
  }

  /** Cancels the timer, and a call of `#expire` that is waiting for the API server. */
  #cancelExpiry(): void {
    this.#generation++
    this.#timer?.cancel()
  }

  /**
   * Ends the grace period and requeues the deferred Services. If the pools' CRD or namespace is gone, the pools were
   * not deleted on purpose, and the grace period starts again instead.
   */
  async #expire(): Promise<void> {
    // The timer may fire a moment before the clock reaches the deadline, so the deadline is cleared explicitly.
    this.#poolsExpectedUntilMs = Number.NEGATIVE_INFINITY
    if (this.#deferred.size === 0) return

    const generation = this.#generation
    const getDeletionCause = await this.#options.installation.check([POOL_KIND])
    if (generation !== this.#generation) return

    const isCrdOrNamespaceGone = getDeletionCause(POOL_KIND, UNKNOWN_CREATION_TIME) !== null
    if (isCrdOrNamespaceGone) {
      this.onPoolsChanged()
      return
    }

    const keys = [...this.#deferred]
    this.#deferred.clear()
    this.#options.requeue(keys)
  }
}

/** Returns how many of the addresses in its status the Service may keep with the current pools. */
function countValidAddresses(service: Service, table: AllocationTable): number {
  const { kept } = validateStatusAddresses(table, parseAllocationRequest(service, table))
  return kept?.ips.length ?? 0
}
