// SPDX-License-Identifier: Apache-2.0
/**
 * Cache of the AddressReservation objects. Every replica maintains it, and the leader reconciles them
 * (controller/reservation-reconciler.ts).
 */

import type { Problem } from '../lib/config-problem.ts'
import {
  isAddressRetentionRecord,
  type KubeObject,
  type ObjectWatchEvent,
  RESERVATION_KIND,
  toObjectRef,
} from '../lib/kube-object.ts'
import { asRecord, type UnstructuredObject } from '../lib/unstructured.ts'
import {
  parseReservation,
  parseReservationMoveAndBindStatus,
  parseRetentionRecord,
  parseRetentionRecordName,
  type Reservation,
  type RetentionRecord,
  validateReservationObject,
} from '../model/pool/reservation.ts'
import type { AllocationTable } from './allocation-table.ts'

export type StoredReservation = Readonly<{
  reservation: Reservation
  status: UnstructuredObject
  uid: string | undefined
}>

/** What a watch event has changed: the named AddressReservation, or the retention record of a Service. */
export type ReservationChange =
  Readonly<{ reservation: string }> | Readonly<{ service: string; type: 'created' | 'changed' | 'deleted' }>

/**
 * Caches AddressReservations from watch events, separated into user-created reservations and the controller's retention
 * records.
 */
export class ReservationStore {
  /** Retention records keyed by Service; null if the object is not a valid record. */
  readonly retentionRecords = new Map<string, RetentionRecord | null>()
  /** User-created reservations, keyed by name. */
  readonly reservations = new Map<string, StoredReservation>()
  readonly #namespace: string
  /** Statuses read from a manifest directory whose manifest has not been read yet. */
  readonly #statuses = new Map<string, unknown>()
  readonly #problems = new Map<string, readonly Problem[]>()

  /** Creates an empty store that uses only the reservations in `namespace`. */
  constructor(namespace: string) {
    this.#namespace = namespace
  }

  /**
   * Applies a watch event. Returns what changed, or null if the event is not about an AddressReservation in this
   * namespace. The validation problems of an AddressReservation are recorded even if it is in another namespace.
   */
  onEvent({ type, object }: ObjectWatchEvent): ReservationChange | null {
    if (object.kind !== RESERVATION_KIND) return null

    const { name, namespace } = object.metadata
    // In a manifest directory, the status of a reservation arrives as a separate object without a spec.
    const isStatusOnly = object['spec'] === undefined && object['status'] !== undefined
    const problems = type === 'deleted' || isStatusOnly ? [] : validateReservationObject(object, this.#namespace)
    if (problems.length === 0) this.#problems.delete(`${namespace}/${name}`)
    else this.#problems.set(`${namespace}/${name}`, problems)

    if (namespace !== this.#namespace) return null
    if (isAddressRetentionRecord(toObjectRef(object))) return this.#onRetentionRecord({ type, object })

    const isFromManifest = object.metadata.resourceVersion === undefined
    if (type === 'deleted') this.reservations.delete(name)
    else if (isStatusOnly && isFromManifest) this.#statuses.set(name, object['status'])
    else this.#onReservation(object)
    return { reservation: name }
  }

  /** Returns the validation errors of the AddressReservations that do not depend on other objects. */
  problems(): readonly Problem[] {
    return [...this.#problems.values()].flat()
  }

  /** Copies all reservations and retention records into an allocation table that is used only for queries. */
  copyTo({ reservations }: AllocationTable): void {
    for (const [name, { reservation }] of this.reservations) reservations.setReservation(name, reservation)
    for (const [service, record] of this.retentionRecords) reservations.setRecord(service, record)
  }

  /** Applies a status write to the store. A manifest directory emits no watch event for it. */
  onStatusWritten(name: string, status: UnstructuredObject): void {
    const stored = this.reservations.get(name)
    if (isAddressRetentionRecord({ kind: RESERVATION_KIND, name })) {
      const record = parseRetentionRecord(name, status)
      if (record) this.retentionRecords.set(record.service, record)
      else this.retentionRecords.delete(parseRetentionRecordName(name))
    } else if (stored) {
      const history = parseReservationMoveAndBindStatus(status, stored.reservation.moveId)
      const reservation = { ...stored.reservation, ...history }
      this.reservations.set(name, { ...stored, reservation, status })
    }
  }

  /** Stores or deletes the retention record of a Service. An invalid record is stored as null. */
  #onRetentionRecord({ type, object }: ObjectWatchEvent): ReservationChange {
    const service = parseRetentionRecordName(object.metadata.name)
    if (type === 'deleted') {
      this.retentionRecords.delete(service)
      return { service, type }
    }

    const isNew = !this.retentionRecords.has(service)
    this.retentionRecords.set(service, parseRetentionRecord(object.metadata.name, object['status']))
    return { service, type: isNew ? 'created' : 'changed' }
  }

  /** Stores a user-created reservation together with its status. */
  #onReservation(object: KubeObject): void {
    const { name, uid, resourceVersion } = object.metadata
    const isFromManifest = resourceVersion === undefined

    // The status of a reservation from a manifest is stored separately from the manifest. Keep the status that this
    // store already has, which may have been read before the manifest.
    const storedStatus = isFromManifest ? this.reservations.get(name)?.status : undefined
    const status = asRecord(storedStatus ?? this.#statuses.get(name) ?? object['status'])
    this.#statuses.delete(name)

    this.reservations.set(name, { reservation: parseReservation({ ...object, status }), status, uid })
  }
}
