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
   * Returns the monotonic time at which a retention expires: when this leader has measured the whole retainFor period
   * itself, or earlier if both clocks agree that it is over.
   */
  #computeExpiryMs({ service, sinceMs, retainMs }: RetentionRecord): number {
    const { startMs = this.#monotonicMs, ageMs = 0 } = this.#retained.get(service) ?? {}
    const byWallClockMs = this.#monotonicMs + sinceMs + retainMs - this.#nowMs
    return Math.min(startMs + retainMs, Math.max(startMs + retainMs - ageMs, byWallClockMs))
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

      // Keep a timestamp that is in the future. If this clock is behind, an earlier timestamp would make the next
      // leader release the address too soon.
      const sinceMs = isImplausible ? Math.max(record.sinceMs, this.#nowMs) : record.sinceMs
      this.#set(record.service, { ...record, sinceMs }, isImplausible ? 0 : ageMs)
    }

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
    const { key } = service
    const { reservations } = this.#table
    const before = reservations.getRecord(key)
    const previous = getStatusAddresses(service)
    const events = allocation
      ? this.#reassignTo(
          service,
          allocation.ips.filter((address) => !hasAddressFromThisController(this.#table, service, address)),
        )
      : []
    const retainMs = allocation ? (this.#table.pool(allocation.pool)?.retainMs ?? 0) : (before?.retainMs ?? 0)
    // A reservation tracks its addresses itself.
    const addresses = (allocation?.ips ?? previous.slice(0, 2)).filter(
      (address) => reservations.findReservations(address).length === 0,
    )
    if (allocation ? retainMs === 0 || addresses.length === 0 : previous.length > 0 && addresses.length === 0) {
      this.forget(key)
    } else if (allocation || (!before && previous.length > 0)) {
      const sorted = addresses.toSorted((a, b) => Number(a.includes(':')) - Number(b.includes(':')))
      const sinceMs = before?.state === 'InUse' && before.addresses[0] === sorted[0] ? before.sinceMs : this.#nowMs
      this.#set(key, {
        service: key,
        addresses: sorted,
        state: 'InUse',
        sinceMs,
        retainMs,
        ...getSharingFields(service),
      })
    }
    if (!allocation) this.startRetention(key)
    return events
  }

  #reassignTo(service: Service, addresses: readonly string[]): readonly ServiceEvent[] {
    return addresses.flatMap((address) => {
      const others = this.#table.reservations
        .listRetainedRecords(address)
        .filter((record) => record.service !== service.key)
      if (others.length === 0) return []
      const request = parseAllocationRequest(service, this.#table)
      const ended = others.filter(
        (record) =>
          record.service === getDisplacedService(request) || !canShareWithRetainedService(record, request.sharing),
      )
      for (const record of ended) this.#releaseAddress(record, address, `reassigned to ${service.key}`)
      const isRequested =
        getStatusAddresses(service).includes(address) || (request.requested.ok && request.requested.ips.length > 0)
      const wasShared = this.#table.reservations
        .listRetainedRecords(address)
        .some((record) => record.service === service.key)
      const automaticReason = wasShared
        ? 'both Services had the address, and can no longer share it'
        : 'no other address was free, so add addresses to the pool'
      const reason = isRequested ? 'this Service requests it' : automaticReason
      return ended.slice(0, 1).map((record): ServiceEvent => {
        const owner = describeServiceForTenant(service.key, record.service)
        const event = createWarningEvent(
          'retainedAddressReassigned',
          `${address} is no longer retained for ${owner}: ${reason}`,
        )
        return isRequested ? { ...event, type: 'Normal' } : event
      })
    })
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
    const { perNamespace } = this.#retained.size > HIGH_WATERMARK.total ? HIGH_WATERMARK : MAX_RETAINED_DELETED_SERVICES
    const [oldest] =
      namespaceKeys.size > perNamespace || this.#retained.size > MAX_RETAINED_DELETED_SERVICES.total
        ? namespaceKeys
        : []
    const reason = `the retention limit is reached, with ${namespaceKeys.size} in its namespace and ${this.#retained.size} in total`
    if (oldest !== undefined) this.#endRetention(oldest, reason)
  }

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

  #set(key: string, record: RetentionRecord | null, ageMs = 0): void {
    if (isDeepStrictEqual(this.#table.reservations.getRecord(key) ?? null, record)) return

    this.changed.add(key)
    this.#onFreed(this.#table.reservations.setRecord(key, record))

    const namespace = getNamespaceOfServiceKey(key)
    const namespaceKeys = this.#retainedByNamespace.get(namespace) ?? new Set()
    if (record?.state !== 'Retained') for (const keys of [this.#retained, namespaceKeys]) keys.delete(key)
    else if (!this.#retained.has(key)) {
      this.#retained.set(key, { startMs: this.#monotonicMs, ageMs })
      namespaceKeys.add(key)
    }

    if (namespaceKeys.size === 0) this.#retainedByNamespace.delete(namespace)
    else this.#retainedByNamespace.set(namespace, namespaceKeys)

    if (record?.state === 'Retained') this.#nextExpiryMs = Math.min(this.#nextExpiryMs, this.#computeExpiryMs(record))
  }
}

function getSharingFields(service: Service): Pick<RetentionRecord, 'sharingKey' | 'backendKey' | 'ports'> {
  const sharing = getSharingParams(service)
  const { sharingKey, ports } = sharing
  const backendKey = formatRecordedBackends(sharing)

  // The namespaces of Cilium's cross-namespace annotation have a limit of their own, and do not count here. Otherwise
  // a Service could list more namespaces until its record became unshared and superseded the records of its sharers.
  const chars = JSON.stringify([sharingKey, sharing.backendKey]).length
  if (!isSharing(sharing) || chars > MAX_SHARING_CHARS) return UNSHARED

  // Record the sharing key regardless of the number of ports. Otherwise a Service could add ports until its record
  // superseded the records of its sharers.
  const fitting = Math.floor((MAX_SHARING_CHARS - chars) / 'SCTP/65535,'.length)
  return { sharingKey, backendKey, ports: ports.slice(0, Math.max(fitting, 1)) }
}
