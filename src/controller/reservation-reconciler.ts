// SPDX-License-Identifier: Apache-2.0
/**
 * Reconciles AddressReservations on the leader. It passes them to the allocator, and stores the allocator's records of
 * the addresses that are retained for deleted Services.
 *
 * During a leadership term, the allocator is the source of truth and the objects follow it. A separate write queue
 * keeps these writes from delaying Services.
 */

import { isDeepStrictEqual } from 'node:util'
import type { CachedService, ServiceCache } from '../cluster-state/service-cache.ts'
import { StatusWriteQueue } from '../daemon/status-write-queue.ts'
import type { Allocator } from '../ipam/allocator.ts'
import type { ReservationChange, ReservationStore } from '../ipam/reservation-store.ts'
import { createWarningEvent } from '../ipam/validate-existing-addresses.ts'
import type { Clock, Timer } from '../lib/clock.ts'
import { isAddressRetentionRecord, RESERVATION_KIND, type StatusAndEventSink } from '../lib/kube-object.ts'
import type { Log } from '../lib/log.ts'
import type { UnstructuredObject } from '../lib/unstructured.ts'
import {
  buildRetentionStatus,
  getRetentionRecordName,
  parseRetentionRecordName,
  type RetentionRecord,
} from '../model/pool/reservation.ts'
import type { AddressReservationStatus } from '../model/resources.generated.ts'

export type ReservationReconcilerOptions = Readonly<{
  reservationStore: ReservationStore
  services: ServiceCache
  sink: StatusAndEventSink
  log: Log
  clock: Clock
  namespace: string
  /** Schedules a sync of the controller. */
  trigger(): void
}>

/**
 * Bounds of the delay before checking for expired retained addresses. The upper bound allows for changes of the system
 * clock.
 */
const EXPIRY_CHECK_INTERVAL_MS = { min: 1000, max: 3_600_000 }
/** Smallest jump of the wall clock, relative to the monotonic clock, that is logged. */
const MIN_CLOCK_JUMP_MS = 60_000
/** Interval at which one retention record is retried while the AddressReservation CRD is missing. */
const MISSING_CRD_RETRY_MS = 10_000
const MAX_LOGGED_SERVICES = 10

/**
 * Keeps the AddressReservation objects in sync with the allocator's reserved addresses and the addresses that it
 * retains for deleted Services, while this replica is the leader.
 */
export class ReservationReconciler {
  readonly #options: ReservationReconcilerOptions
  readonly #allocator: Allocator<CachedService>
  readonly #writer: StatusWriteQueue
  readonly #termStartMs: number
  /** Statuses whose write is pending, keyed by AddressReservation name. */
  readonly #pending = new Map<string, UnstructuredObject>()
  /**
   * Services whose retention record this leader is deleting. Any other deletion is a user's request to release the
   * address.
   */
  readonly #deleting = new Set<string>()
  /** Services whose retention record could not be stored because the CRD is missing. */
  readonly #unstored = new Set<string>()
  /** The wall clock minus the monotonic clock at the last reading. */
  #clockOffsetMs: number
  #retry: Timer | null = null
  #expiryTimer: Timer | null = null
  /** The monotonic time of the expiry for which `#expiryTimer` runs, or Infinity while it does not run. */
  #scheduledExpiryMs = Number.POSITIVE_INFINITY
  #hasLoggedMissingCrd = false

  constructor(allocator: Allocator<CachedService>, options: ReservationReconcilerOptions) {
    const { reservationStore, sink, log, clock } = options
    this.#options = options
    this.#allocator = allocator
    this.#writer = new StatusWriteQueue(sink, log, clock)
    this.#termStartMs = clock.wallMs()
    this.#clockOffsetMs = this.#termStartMs - clock.monotonicMs()

    allocator.retention.onRelease = (service, ips, reason) =>
      log.info(`${ips.join(' and ')} is no longer retained for ${service}: ${reason}`, { service, ips })

    for (const [name, { reservation }] of reservationStore.reservations) allocator.reservations.set(name, reservation)

    // The store has null for a record that cannot be parsed.
    const validRecords = [...reservationStore.retentionRecords.values()].filter((record) => record !== null)
    this.#loadRetentionRecords(validRecords)

    // The first `write` compares every stored record with the allocator, and corrects or deletes it if they differ.
    for (const service of reservationStore.retentionRecords.keys()) allocator.retention.changed.add(service)
  }

  /** Handles a change of an AddressReservation or retention record. */
  onChange(change: ReservationChange): void {
    const { reservationStore, services } = this.#options
    const { retention, reservations, table } = this.#allocator

    if ('reservation' in change) {
      const name = change.reservation
      const reservationUnlessDeleted = reservationStore.reservations.get(name)?.reservation ?? null
      reservations.set(name, reservationUnlessDeleted)
      return
    }

    // The change concerns the retention record of a Service. By deleting a record, a user releases its addresses.
    const { service, type } = change
    const record = reservationStore.retentionRecords.get(service)
    if (type === 'deleted') {
      const wasDeletedByThisLeader = this.#deleting.delete(service)
      if (!wasDeletedByThisLeader) {
        retention.release(service, 'its AddressReservation was deleted')
        if (services.get(service)) this.#allocator.requeue(service)
      }
    }

    // A new record is usually the watch event of this leader's own write. A record that is older than this term was
    // either unreadable when the term began, or restored from a backup. The allocator adopts such a record, unless it
    // already has a record for the Service.
    const isOlderThanTerm = record && record.sinceMs < this.#termStartMs
    if (type === 'created' && isOlderThanTerm && !table.reservations.getRecord(service)) {
      this.#loadRetentionRecords([record])
    }

    // The next `write` brings the object back in line with the allocator if they differ.
    retention.changed.add(service)
  }

  /** Handles a successful status write of a Service, which may change the status of its AddressReservations. */
  onServiceWritten(key: string): void {
    const { reservations } = this.#allocator
    reservations.onServiceStored(key)
    if (reservations.changed.size > 0) this.#options.trigger()
  }

  /** Passes the current time to the allocator and logs clock jumps. Call this before any other allocator update. */
  advanceClock(): void {
    const { clock, log } = this.#options
    const wallMs = clock.wallMs()
    const monotonicMs = clock.monotonicMs()

    // Both clocks advance at the same rate, so their difference changes only when the wall clock jumps.
    const offsetMs = wallMs - monotonicMs
    const jumpMs = offsetMs - this.#clockOffsetMs
    this.#clockOffsetMs = offsetMs

    if (Math.abs(jumpMs) >= MIN_CLOCK_JUMP_MS) {
      log.warn('the system clock jumped; retained addresses will not expire early because of it', {
        details: { jumpSeconds: Math.round(jumpMs / 1000) },
      })
    }

    this.#allocator.retention.advance(wallMs, monotonicMs)
  }

  /** Writes the changed retention records and reservation statuses. May be interrupted at each yield. */
  *write(): Generator<void> {
    const { retention, reservations } = this.#allocator
    for (const service of retention.changed) {
      retention.changed.delete(service)
      this.#writeRetentionRecord(service)
      yield
    }

    for (const name of reservations.changed) {
      reservations.changed.delete(name)
      this.#writeReservationStatus(name)
      yield
    }

    this.#scheduleExpiryCheck()
    this.#scheduleRetry()
  }

  /** Resolves when all pending writes have completed. */
  flushed(): Promise<void> {
    return this.#writer.waitForFlush()
  }

  close(): void {
    this.#expiryTimer?.cancel()
    this.#retry?.cancel()
    this.#unstored.clear()
    this.#writer.close()
  }

  /** Passes stored retention records to the allocator, and requeues those of their Services that exist. */
  #loadRetentionRecords(stored: readonly RetentionRecord[]): void {
    this.advanceClock()
    const restarted = this.#allocator.retention.load(stored)
    if (restarted.length > 0) {
      this.#options.log.warn(
        `retainFor restarts for ${restarted.length} retained addresses: it expired while there was no leader, or the system clock jumped`,
        { services: restarted.slice(0, MAX_LOGGED_SERVICES) },
      )
    }

    for (const { service } of stored) {
      if (this.#options.services.get(service)) this.#allocator.requeue(service)
    }
  }

  /** Creates, updates or deletes the object of a Service's retention record, so that it matches the allocator. */
  #writeRetentionRecord(service: string): void {
    const { reservationStore, namespace } = this.#options
    const name = getRetentionRecordName(service)
    const desiredRecord = this.#allocator.table.reservations.getRecord(service)
    const storedRecord = reservationStore.retentionRecords.get(service)
    const doesObjectExist = reservationStore.retentionRecords.has(service)

    this.#unstored.delete(service)
    if (!desiredRecord && !doesObjectExist) {
      // A queued write is dropped. If it is already in flight, its watch event triggers this function again.
      this.#pending.delete(name)
      this.#writer.forget({ kind: RESERVATION_KIND, namespace, name })
      return
    }

    // Writing an empty status deletes the object.
    const status = desiredRecord ? buildRetentionStatus(desiredRecord) : {}
    const current = this.#pending.get(name) ?? (storedRecord && buildRetentionStatus(storedRecord))
    if (isDeepStrictEqual(status, current)) return

    if (!desiredRecord) this.#deleting.add(service)
    this.#send(name, status)
  }

  /** Updates the status of a user's AddressReservation, and reports each new reason for rejecting it in an Event. */
  #writeReservationStatus(name: string): void {
    const { reservationStore, services, clock, log, namespace } = this.#options
    const state = this.#allocator.reservations.getStatus(name)
    const stored = reservationStore.reservations.get(name)
    if (!state || !stored) return

    const getStatusIps = (service: string) => services.get(service)?.current.ips ?? []
    const history = this.#allocator.reservations.buildHistory(name, getStatusIps)
    const desired = { ...state, ...history }
    const current = this.#pending.get(name) ?? stored.status
    const isUpToDate = Object.entries(desired).every(([field, value]) => isDeepStrictEqual(current[field], value))
    if (isUpToDate) return

    // The timestamp `since` is kept for as long as the status names the same Service.
    const before: Partial<Record<keyof AddressReservationStatus, unknown>> = current
    const keptSince = before.service === state.service ? before.since : undefined
    this.#send(name, { ...desired, since: keptSince ?? new Date(clock.wallMs()).toISOString() })

    const hasNewRejection = state.message !== '' && state.message !== before.message
    if (!hasNewRejection) return

    const { uid } = stored
    const { message } = state
    this.#writer.enqueueEvent({
      object: { kind: RESERVATION_KIND, namespace, name },
      ...createWarningEvent('reservationRejected', message),
      ...(uid === undefined ? {} : { uid }),
    })
    log.warn(message, { event: 'reservationRejected', object: `${RESERVATION_KIND}/${namespace}/${name}` })
  }

  /** Queues a status write of a reservation or retention record, and learns from its outcome whether the CRD exists. */
  #send(name: string, status: UnstructuredObject): void {
    const { reservationStore, namespace } = this.#options
    const object = { kind: RESERVATION_KIND, namespace, name }
    this.#pending.set(name, status)

    this.#writer.enqueueStatus({ object, status, annotations: {} }, (outcome) => {
      if (this.#pending.get(name) === status) this.#pending.delete(name)

      // A write to a manifest directory has no resourceVersion. Its result is applied to the store directly.
      if (outcome.type === 'written' && outcome.resourceVersion === undefined) {
        reservationStore.onStatusWritten(name, status)
        if (!isAddressRetentionRecord(object)) this.onChange({ reservation: name })
      }

      // A successful write proves that the CRD exists, so the records that failed without it can be stored now.
      if (outcome.type === 'written') this.#requeue(this.#unstored)

      // Storing a record creates its object if necessary, so it can only be "gone" if the CRD is missing.
      const isDeletion = !('state' in status) // A record is deleted by writing an empty status.
      const isStoringRecord = isAddressRetentionRecord(object) && !isDeletion
      if (outcome.type === 'gone' && isStoringRecord) this.#onCrdMissing(parseRetentionRecordName(name))
    })
  }

  #onCrdMissing(service: string): void {
    const { log, trigger } = this.#options
    this.#unstored.add(service)
    if (!this.#retry) trigger()

    if (this.#hasLoggedMissingCrd) return
    this.#hasLoggedMissingCrd = true
    log.warn('retained addresses will be lost on restart: apply the CRD addressreservations.ipam.metallb.io')
  }

  /** Schedules a retry of one unstored retention record. If it succeeds, all others are retried. */
  #scheduleRetry(): void {
    if (this.#unstored.size === 0) return
    this.#retry ??= this.#options.clock.after(MISSING_CRD_RETRY_MS, () => {
      this.#retry = null
      this.#requeue(this.#unstored.values().take(1))
    })
  }

  #requeue(services: Iterable<string>): void {
    for (const service of services) {
      this.#unstored.delete(service)
      this.#allocator.retention.changed.add(service)
      this.#options.trigger()
    }
  }

  /** Schedules a sync for the time at which the next retained address expires. */
  #scheduleExpiryCheck(): void {
    const { clock, trigger } = this.#options
    const { nextExpiryMs } = this.#allocator.retention
    if (nextExpiryMs === this.#scheduledExpiryMs) return

    this.#expiryTimer?.cancel()
    this.#scheduledExpiryMs = nextExpiryMs
    const willAnyExpire = nextExpiryMs !== Number.POSITIVE_INFINITY
    if (!willAnyExpire) return

    const { min, max } = EXPIRY_CHECK_INTERVAL_MS
    const remainingMs = nextExpiryMs - clock.monotonicMs()
    const delayMs = Math.min(Math.max(remainingMs, min), max)
    this.#expiryTimer = clock.after(delayMs, () => {
      this.#scheduledExpiryMs = Number.POSITIVE_INFINITY
      trigger()
    })
  }
}
