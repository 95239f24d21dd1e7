// SPDX-License-Identifier: Apache-2.0
/** The AddressReservations as the source reports them. Every replica keeps them; the leader acts on them (promise-writer.ts). */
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

/** What an event has changed: the reservation with this name, or the note about this Service. */
export type PromiseChange =
  | Readonly<{ reservation: string }>
  | Readonly<{ service: string; type: 'created' | 'changed' | 'deleted' }>

export class StoredPromises {
  /** By Service; null: the object is no valid note. */
  readonly notes = new Map<string, AddressNote | null>()
  /** By name. */
  readonly reservations = new Map<string, StoredReservation>()
  readonly #namespace: string
  /** Statuses from the files of a directory, until their manifest follows. */
  readonly #statuses = new Map<string, unknown>()
  readonly #problems = new Map<string, readonly Problem[]>()

  /** `namespace` is the namespace in which these objects count. */
  constructor(namespace: string) {
    this.#namespace = namespace
  }

  /** Takes an event; null: it is about something else. */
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

  /** What is wrong with objects by themselves. */
  problems(): readonly Problem[] {
    return [...this.#problems.values()].flat()
  }

  /** Books all of them in a ledger that only answers questions. */
  bookIn({ promises }: Ledger): void {
    for (const [name, { reservation }] of this.reservations) promises.setReservation(name, reservation)
    for (const [service, note] of this.notes) promises.setNote(service, note)
  }

  /** The status was written. A directory does not report that. */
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
