// SPDX-License-Identifier: Apache-2.0
/**
 * Implements address retention: maintains the records of which Service has or had an address. Most Services have no
 * record and cost nothing here.
 *
 *   the Service                    in a pool with retainFor    in any other pool
 *   has addresses                  InUse                       no record
 *   loses them and gets no others  Retained                    Remembered
 *   is deleted                     Retained                    no record
 *
 * A retained address is released when its retention period expires, when another Service gets it, or when its namespace
 * retains too many addresses. If the Service still exists at expiry or beyond the limit, the address is remembered as
 * in any other pool.
 *
 * Releasing an address cannot be undone, so the wall clock alone never triggers it. The leader measures time with its
 * monotonic clock. For the time before its term it has only the stored timestamp, which it trusts if the result is
 * plausible.
 */

import { isDeepStrictEqual } from 'node:util'
import { getNamespaceOfServiceKey, type RetentionRecord } from '../model/pool/reservation.ts'
import type { Service } from '../model/service/service.ts'
import { describeServiceForTenant } from '../model/service/tenant-redaction.ts'
import { parseAllocationRequest } from './allocation-request.ts'
import type { Allocation, AllocationTable } from './allocation-table.ts'
import { getSharingParams, isSharing } from './ip-sharing.ts'
import {
  canShareWithRetainedService,
  formatRecordedBackends,
  getDisplacedService,
  hasAddressFromThisController,
  parseReservationIps,
} from './reservation-policy.ts'
import { getStatusAddresses } from './service-address-index.ts'
import { createWarningEvent, type ServiceEvent } from './validate-existing-addresses.ts'

/**
 * Maximum number of deleted Services whose addresses are retained. Without a limit, a tenant that creates and deletes
 * Services could retain addresses without bound, because an IPv6 pool never fills up.
 */
export const MAX_RETAINED_DELETED_SERVICES = { perNamespace: 250, total: 5000 } as const
/**
 * Above this total of retained Services, a namespace can grow only to the smaller limit, so that a few namespaces
 * cannot use up the quota of all others.
 */
const HIGH_WATERMARK = { total: 4000, perNamespace: 10 } as const
/**
 * Maximum length in characters of the sharing key and ports in a retention record. Further ports are not recorded. With
 * a longer key, the address is retained as unshared.
 */
const MAX_SHARING_CHARS = 1000
const UNSHARED = { sharingKey: '', backendKey: '', ports: [] } as const

/**
 * Timing of one retention. `startMs` is when this leader began to retain the address, on its monotonic clock; `ageMs`
 * is the time that had elapsed before that.
 */
type Retention = Readonly<{ startMs: number; ageMs: number }>

/**
 * Retains the addresses of deleted Services for the pool's retainFor period, and remembers the previous addresses of
 * other Services.
 */
export class AddressRetentionTracker {
  /**
   * Called with the addresses that are no longer retained for a Service and the reason, unless the Service itself ended
   * the retention.
   */
  onRelease: (service: string, addresses: readonly string[], reason: string) => void = () => {}
  /** Keys of the Services whose retention record changed. The component that persists the records clears this set. */
  readonly changed = new Set<string>()
  readonly #table: AllocationTable
  readonly #onFreed: (pools: readonly string[]) => void
  readonly #getService: (key: string) => Service | undefined
  /** Services with retained addresses, oldest first: across the cluster, and by namespace. */
  readonly #retained = new Map<string, Retention>()
  readonly #retainedByNamespace = new Map<string, Set<string>>()
  #nowMs = 0
  #monotonicMs = 0
  #nextExpiryMs = Number.POSITIVE_INFINITY

  /**
   * Creates a tracker. `onFreed` is called with the pools in which capacity was freed, and `getService` returns the
   * current version of a Service.
   */
  constructor(
    table: AllocationTable,
    onFreed: (pools: readonly string[]) => void,
    getService: (key: string) => Service | undefined,
  ) {
    this.#getService = getService
    this.#table = table
    this.#onFreed = onFreed
  }

  /** Earliest time on the monotonic clock, in milliseconds, at which a retained address can expire. */
  get nextExpiryMs(): number {
    return this.#nextExpiryMs
  }

  /**
   * Sets the wall clock (milliseconds since the Unix epoch) and the monotonic clock, and releases the addresses whose
   * retention has expired.
   */
  advance(nowMs: number, monotonicMs = nowMs): void {
    this.#nowMs = nowMs
    this.#monotonicMs = monotonicMs
    if (monotonicMs < this.#nextExpiryMs) return

    this.#nextExpiryMs = Number.POSITIVE_INFINITY
    for (const record of this.#listRetainedRecords()) {
      const expiryMs = this.#computeExpiryMs(record)
      if (expiryMs <= monotonicMs) this.#endRetention(record.service, 'retainFor has expired')
      else this.#nextExpiryMs = Math.min(this.#nextExpiryMs, expiryMs)
    }
  }

  /**
   * Returns the time on the monotonic clock at which a retention expires. Part of the retainFor period may have passed
   * under a previous leader. That part is known only from a stored timestamp. A retention that relies on that part
   * therefore expires only when both the monotonic clock and the wall clock say that the period is over.
   */
  #computeExpiryMs({ service, sinceMs, retainMs }: RetentionRecord): number {
    const retention = this.#retained.get(service)
    const startMs = retention?.startMs ?? this.#monotonicMs
    const ageMs = retention?.ageMs ?? 0

    const expiryByMonotonicClockMs = startMs + retainMs - ageMs
    const remainingByWallClockMs = sinceMs + retainMs - this.#nowMs
    const expiryByWallClockMs = this.#monotonicMs + remainingByWallClockMs
    const expiryByBothClocksMs = Math.max(expiryByMonotonicClockMs, expiryByWallClockMs)

    // Once this leader has measured the whole period itself, the wall clock no longer matters.
    const expiryAfterFullPeriodMs = startMs + retainMs
    return Math.min(expiryAfterFullPeriodMs, expiryByBothClocksMs)
  }

  /**
   * Loads stored retention records, whose Services may have been deleted while there was no leader. Returns the
   * Services whose retention restarts because its timestamp is in the future or older than retainFor, which suggests
   * that the clock of this or the previous leader is wrong.
   */
  load(records: readonly RetentionRecord[]): readonly string[] {
    const sorted = records.toSorted((a, b) => a.sinceMs - b.sinceMs)
    const restarted: string[] = []

    for (const record of sorted) {
      const ageMs = this.#nowMs - record.sinceMs
      const isImplausible = record.state === 'Retained' && (ageMs < 0 || ageMs >= record.retainMs)
      if (isImplausible) restarted.push(record.service)

      // A restarted retention begins now, but a timestamp in the future is kept. If this clock is behind, an earlier
      // timestamp would make the next leader release the address too soon.
      const sinceMs = isImplausible ? Math.max(record.sinceMs, this.#nowMs) : record.sinceMs
      const trustedAgeMs = isImplausible ? 0 : ageMs
      this.#set(record.service, { ...record, sinceMs }, trustedAgeMs)
    }

    // Catch up with the Services that were deleted or lost their addresses while there was no leader.
    for (const { service: key } of sorted) {
      const service = this.#getService(key)
      if (!service) this.onServiceDeleted(key)
      else if (getStatusAddresses(service).length === 0) this.startRetention(key)
    }

    this.advance(this.#nowMs, this.#monotonicMs)
    return restarted
  }

  /** Applies the current retainFor of each pool to the addresses that are already retained. */
  onPoolsChanged(): void {
    for (const record of this.#listRetainedRecords()) {
      this.#set(record.service, { ...record, retainMs: this.#getRetainMs(record) })
    }
    this.advance(this.#nowMs, this.#monotonicMs)
  }

  /**
   * Handles the deletion of a Service: retains its addresses if their pool has retainFor, and otherwise removes its
   * record.
   */
  onServiceDeleted(key: string): void {
    this.startRetention(key)
    if (this.#table.reservations.getRecord(key)?.state === 'Remembered') this.forget(key)
  }

  /** Removes the retention record of a Service. */
  forget(key: string): void {
    this.#set(key, null)
  }

  /** Removes the retention record of a Service, and reports its retained addresses to `onRelease`. */
  release(key: string, reason: string): void {
    const record = this.#table.reservations.getRecord(key)
    if (record?.state === 'Retained') this.onRelease(key, record.addresses, reason)
    this.forget(key)
  }

  /**
   * Updates the retention record after a Service was converged; `service` still has its previous addresses. Returns an
   * event if the new allocation ends the retention of an address.
   */
  onServiceConverged(service: Service, allocation: Allocation | null): readonly ServiceEvent[] {
    if (!allocation) {
      this.#onAddressesLost(service)
      return []
    }

    const newAddresses = allocation.ips.filter(
      (address) => !hasAddressFromThisController(this.#table, service, address),
    )
    const events: ServiceEvent[] = []
    for (const address of newAddresses) {
      const event = this.#reassignTo(service, address)
      if (event) events.push(event)
    }

    const retainMs = this.#table.pool(allocation.pool)?.retainMs ?? 0
    const addresses = this.#omitReserved(allocation.ips)
    if (retainMs === 0 || addresses.length === 0) this.forget(service.key)
    else this.#recordInUse(service, addresses, retainMs)

    return events
  }

  /** Retains or remembers the addresses of a Service that has no allocation, and records them first if necessary. */
  #onAddressesLost(service: Service): void {
    const { key } = service
    const previous = getStatusAddresses(service)
    if (previous.length > 0) {
      // A valid Service has at most two addresses, but a status may contain anything.
      const addresses = this.#omitReserved(previous.slice(0, 2))
      if (addresses.length === 0) {
        this.forget(key)
      } else if (!this.#table.reservations.getRecord(key)) {
        // `startRetention` needs an InUse record, and replaces this period with the retainFor of the pool.
        const placeholderRetainMs = 0
        this.#recordInUse(service, addresses, placeholderRetainMs)
      }
    }

    this.startRetention(key)
  }

  /** Returns the addresses that are in no reservation. A reservation tracks its addresses itself. */
  #omitReserved(addresses: readonly string[]): readonly string[] {
    return addresses.filter((address) => this.#table.reservations.findReservations(address).length === 0)
  }

  /** Records that a Service has `addresses`. The timestamp is kept for as long as the first address stays the same. */
  #recordInUse(service: Service, addresses: readonly string[], retainMs: number): void {
    const { key } = service
    const ipv4 = addresses.filter((address) => !address.includes(':'))
    const ipv6 = addresses.filter((address) => address.includes(':'))
    const sorted = [...ipv4, ...ipv6]

    const before = this.#table.reservations.getRecord(key)
    const sinceMs = before?.state === 'InUse' && before.addresses[0] === sorted[0] ? before.sinceMs : this.#nowMs
    this.#set(key, { service: key, addresses: sorted, state: 'InUse', sinceMs, retainMs, ...getSharingFields(service) })
  }

  /**
   * Ends the retention of `address` for the Services that `service` displaces or cannot share with. Returns the event
   * that reports this, or null if no retention ended.
   */
  #reassignTo(service: Service, address: string): ServiceEvent | null {
    const { reservations } = this.#table
    const others = reservations.listRetainedRecords(address).filter((record) => record.service !== service.key)
    if (others.length === 0) return null

    const request = parseAllocationRequest(service, this.#table)
    const ended = others.filter(
      (record) =>
        record.service === getDisplacedService(request) || !canShareWithRetainedService(record, request.sharing),
    )
    const [firstEnded] = ended
    if (!firstEnded) return null

    for (const record of ended) this.#releaseAddress(record, address, `reassigned to ${service.key}`)

    const owner = describeServiceForTenant(service.key, firstEnded.service)
    const createEvent = (reason: string) =>
      createWarningEvent('retainedAddressReassigned', `${address} is no longer retained for ${owner}: ${reason}`)

    const isRequested =
      getStatusAddresses(service).includes(address) || (request.requested.ok && request.requested.ips.length > 0)
    if (isRequested) return { ...createEvent('this Service requests it'), type: 'Normal' }

    const wasShared = reservations.listRetainedRecords(address).some((record) => record.service === service.key)
    if (wasShared) return createEvent('both Services had the address, and can no longer share it')
    return createEvent('no other address was free, so add addresses to the pool')
  }

  #releaseAddress(record: RetentionRecord, address: string, reason: string): void {
    this.onRelease(record.service, [address], reason)
    const addresses = record.addresses.filter((item) => item !== address)
    this.#set(record.service, addresses.length === 0 ? null : { ...record, addresses })
  }

  /**
   * Starts the retention of addresses that a Service has lost, or only remembers them if the pool has no retainFor. The
   * Service was their last user, so it supersedes older records that cannot share with it.
   */
  startRetention(key: string): void {
    const record = this.#table.reservations.getRecord(key)
    if (record?.state !== 'InUse') return

    const retainMs = this.#getRetainMs(record)

    for (const address of record.addresses) {
      for (const other of this.#table.reservations.listRetainedRecords(address)) {
        if (!canShareWithRetainedService(other, record)) this.#releaseAddress(other, address, `last used by ${key}`)
      }
    }

    this.#set(key, { ...record, state: retainMs > 0 ? 'Retained' : 'Remembered', sinceMs: this.#nowMs, retainMs })
    if (retainMs > 0) this.#enforceLimits(getNamespaceOfServiceKey(key))
  }

  /**
   * Enforces the retention limits by evicting the oldest entry of the namespace that just added one, which may be the
   * new entry. Other namespaces are never affected.
   */
  #enforceLimits(namespace: string): void {
    const namespaceKeys = this.#retainedByNamespace.get(namespace) ?? new Set()
    const isNearlyFull = this.#retained.size > HIGH_WATERMARK.total
    const namespaceLimit = isNearlyFull ? HIGH_WATERMARK.perNamespace : MAX_RETAINED_DELETED_SERVICES.perNamespace
    const isOverLimit = namespaceKeys.size > namespaceLimit || this.#retained.size > MAX_RETAINED_DELETED_SERVICES.total
    if (!isOverLimit) return

    const [oldest] = namespaceKeys
    const reason = `the retention limit is reached, with ${namespaceKeys.size} in its namespace and ${this.#retained.size} in total`
    if (oldest !== undefined) this.#endRetention(oldest, reason)
  }

  /** Ends a retention. The addresses of a Service that still exists are remembered; a deleted one loses its record. */
  #endRetention(key: string, reason: string): void {
    const record = this.#table.reservations.getRecord(key)
    if (record) this.onRelease(key, record.addresses, reason)
    this.#set(key, record && this.#getService(key) ? { ...record, state: 'Remembered' } : null)
  }

  /**
   * Returns the retention period of a record in milliseconds. A missing pool may be recreated, so its last known period
   * still applies.
   */
  #getRetainMs(record: RetentionRecord): number {
    const [pool] = parseReservationIps(record).flatMap((ip) => this.#table.findPool(ip) ?? [])
    return pool ? (pool.retainMs ?? 0) : record.retainMs
  }

  #listRetainedRecords(): readonly RetentionRecord[] {
    return [...this.#retained.keys()].flatMap((key) => this.#table.reservations.getRecord(key) ?? [])
  }

  /**
   * Stores the retention record of a Service, or removes it if `record` is null, and updates the expiry schedule. If
   * the record starts a retention, `ageMs` is the part of its period that has already passed.
   */
  #set(key: string, record: RetentionRecord | null, ageMs = 0): void {
    if (isDeepStrictEqual(this.#table.reservations.getRecord(key) ?? null, record)) return

    this.changed.add(key)
    const freedPools = this.#table.reservations.setRecord(key, record)
    this.#onFreed(freedPools)

    if (record?.state === 'Retained') {
      if (!this.#retained.has(key)) this.#addRetained(key, ageMs)
      this.#nextExpiryMs = Math.min(this.#nextExpiryMs, this.#computeExpiryMs(record))
    } else {
      this.#removeRetained(key)
    }
  }

  #addRetained(key: string, ageMs: number): void {
    this.#retained.set(key, { startMs: this.#monotonicMs, ageMs })

    const namespace = getNamespaceOfServiceKey(key)
    const namespaceKeys = this.#retainedByNamespace.get(namespace) ?? new Set()
    namespaceKeys.add(key)
    this.#retainedByNamespace.set(namespace, namespaceKeys)
  }

  #removeRetained(key: string): void {
    this.#retained.delete(key)

    const namespace = getNamespaceOfServiceKey(key)
    const namespaceKeys = this.#retainedByNamespace.get(namespace)
    namespaceKeys?.delete(key)
    if (namespaceKeys?.size === 0) this.#retainedByNamespace.delete(namespace)
  }
}

/**
 * Returns the fields of a retention record that decide who may share the retained address. Their size is limited to
 * about `MAX_SHARING_CHARS`: surplus ports are omitted, and a Service with longer keys is recorded as unshared.
 */
function getSharingFields(service: Service): Pick<RetentionRecord, 'sharingKey' | 'backendKey' | 'ports'> {
  const sharing = getSharingParams(service)
  const { sharingKey, ports } = sharing
  const backendKey = formatRecordedBackends(sharing)

  // The namespaces in Cilium's cross-namespace annotation have a limit of their own, and do not count here. Otherwise,
  // a Service could make its record unshared by listing many namespaces. That record would then supersede the records
  // of the other Services that share the address.
  const chars = JSON.stringify([sharingKey, sharing.backendKey]).length
  if (!isSharing(sharing) || chars > MAX_SHARING_CHARS) return UNSHARED

  // Record the sharing key regardless of the number of ports. Otherwise, a Service could make its record unshared by
  // adding many ports. That record would then supersede the records of the other Services that share the address.
  const maxPorts = Math.floor((MAX_SHARING_CHARS - chars) / 'SCTP/65535,'.length)
  return { sharingKey, backendKey, ports: ports.slice(0, Math.max(maxPorts, 1)) }
}
