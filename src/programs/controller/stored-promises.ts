// SPDX-License-Identifier: Apache-2.0
/**
 * Cache of the AddressReservation objects. Every replica maintains it, and the leader reconciles them
 * (reservation-reconciler.ts).
 */
import type { Ledger } from '../../ipam/ledger.ts'
import { isNote, type KubeObject, type ObjectEvent, RESERVATION, refOf } from '../../lib/object.ts'
import type { Problem } from '../../lib/problem.ts'
import { type Fields, fieldsOf } from '../../lib/unchecked.ts'
import {
  type AddressNote,
  parseHistory,
  parseNote,
  parseReservation,
  type Reservation,
  reservationProblems,
  serviceOfNote,
} from '../../model/reservation.ts'

export type StoredReservation = Readonly<{ reservation: Reservation; status: Fields; uid: string | undefined }>

/** What a watch event has changed: the named AddressReservation, or the retention record of a Service. */
export type PromiseChange =
  | Readonly<{ reservation: string }>
  | Readonly<{ service: string; type: 'created' | 'changed' | 'deleted' }>

/**
 * Caches AddressReservations from watch events, separated into user-created reservations and the controller's retention
 * records.
 */
export class StoredPromises {
  /** Retention records keyed by Service; null if the object is not a valid record. */
  readonly notes = new Map<string, AddressNote | null>()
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
   * namespace.
   */
  take({ type, object }: ObjectEvent): PromiseChange | null {
    if (object.kind !== RESERVATION) return null
    const { name, namespace } = object.metadata
    const isBare = object['spec'] === undefined && object['status'] !== undefined
    const problems = type === 'deleted' || isBare ? [] : reservationProblems(object, this.#namespace)
    if (problems.length === 0) this.#problems.delete(`${namespace}/${name}`)
    else this.#problems.set(`${namespace}/${name}`, problems)
    if (namespace !== this.#namespace) return null
    if (isNote(refOf(object))) return this.#takeNote({ type, object })
    if (type === 'deleted') this.reservations.delete(name)
    else if (isBare && object.metadata.resourceVersion === undefined) this.#statuses.set(name, object['status'])
    else this.#takeReservation(object)
    return { reservation: name }
  }

  /** Returns the validation errors of the AddressReservations that do not depend on other objects. */
  problems(): readonly Problem[] {
    return [...this.#problems.values()].flat()
  }

  /** Copies all reservations and retention records into an allocation table that is used only for queries. */
  bookIn({ promises }: Ledger): void {
    for (const [name, { reservation }] of this.reservations) promises.setReservation(name, reservation)
    for (const [service, note] of this.notes) promises.setNote(service, note)
  }

  /** Applies a status write to the store. A manifest directory emits no watch event for it. */
  wrote(name: string, status: Fields): void {
    const known = this.reservations.get(name)
    if (isNote({ kind: RESERVATION, name })) {
      const note = parseNote(name, status)
      if (note) this.notes.set(note.service, note)
      else this.notes.delete(serviceOfNote(name))
    } else if (known) {
      const reservation = { ...known.reservation, ...parseHistory(status) }
      this.reservations.set(name, { ...known, reservation, status })
    }
  }

  #takeNote({ type, object }: ObjectEvent): PromiseChange {
    const service = serviceOfNote(object.metadata.name)
    const isNew = !this.notes.has(service)
    if (type === 'deleted') this.notes.delete(service)
    else this.notes.set(service, parseNote(object.metadata.name, object['status']))
    return { service, type: type === 'deleted' ? type : isNew ? 'created' : 'changed' }
  }

  #takeReservation(object: KubeObject): void {
    const { name, uid, resourceVersion } = object.metadata
    const before = resourceVersion === undefined ? this.reservations.get(name)?.status : undefined
    const status = fieldsOf(before ?? this.#statuses.get(name) ?? object['status'])
    this.#statuses.delete(name)
    this.reservations.set(name, { reservation: parseReservation({ ...object, status }), status, uid })
  }
}
