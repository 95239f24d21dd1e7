// SPDX-License-Identifier: Apache-2.0
/**
 * What the ledger knows besides leases: reservations, and notes of who has or had an address. This file only books them.
 * promised.ts says what they mean for a Service, and notes.ts and reservations.ts keep them up to date.
 */
import { compareTexts } from '../lib/order.ts'
import { type AddressNote, parseNamespace, type Reservation } from '../model/reservation.ts'
import { AddressLists } from './address-lists.ts'

/** Why an address is not offered. `what` continues a sentence: "192.0.2.1 is". It names nobody, because any tenant may read it. */
export type Promised =
  | Readonly<{ by: 'reservation'; what: string }>
  /** `namespace` retains the address. If several do, it lists all of them, separated by commas. */
  | Readonly<{ by: 'kept'; what: string; sinceMs: number; namespace: string }>

export class Promises {
  readonly #remark: (address: string) => readonly string[]
  readonly #notes = new Map<string, AddressNote>()
  /** The addresses of notes in the state Kept, by Service. */
  readonly #kept = new AddressLists()
  readonly #reservations = new Map<string, Reservation>()
  /** The addresses of reservations, and their spec.service, by name. */
  readonly #reserved = new AddressLists()

  /** `remark` is called for each address whose promise may have changed, and returns its pool as a list. */
  constructor(remark: (address: string) => readonly string[]) {
    this.#remark = remark
  }

  noteOf(service: string): AddressNote | undefined {
    return this.#notes.get(service)
  }

  /** The notes of the Services for which this address is kept. */
  keptAt(address: string): readonly AddressNote[] {
    return this.#kept.all(address).flatMap((service) => this.#notes.get(service) ?? [])
  }

  reservation(name: string): Reservation | undefined {
    return this.#reservations.get(name)
  }

  reservations(): Iterable<Reservation> {
    return this.#reservations.values()
  }

  /** The reservations of an address, or for a Service (`namespace/name`). The first one counts. */
  reservationsOf(addressOrService: string): readonly Reservation[] {
    const all = this.#reserved.all(addressOrService).flatMap((name) => this.#reservations.get(name) ?? [])
    return all.toSorted((a, b) => a.createdMs - b.createdMs || compareTexts(a.name, b.name))
  }

  /** Why the address is not offered; undefined: it is. */
  at(address: string): Promised | undefined {
    if (this.reservationsOf(address).length > 0) return { by: 'reservation', what: 'reserved by an AddressReservation' }
    const notes = this.keptAt(address).toSorted((a, b) => b.sinceMs - a.sinceMs)
    const [newest] = notes
    if (!newest) return undefined
    const namespace = [...new Set(notes.map(({ service }) => parseNamespace(service)))].toSorted().join()
    return { by: 'kept', what: 'kept for another Service', sinceMs: newest.sinceMs, namespace }
  }

  /** Marks all addresses again, after a change of pools. */
  remarkAll(): void {
    for (const address of [...this.#kept.addresses(), ...this.#reserved.addresses()]) this.#remark(address)
  }

  /** Replaces or removes the note about a Service. Returns the pools where room may have been freed. */
  setNote(service: string, note: AddressNote | null): readonly string[] {
    const before = this.#notes.get(service)
    if (note) this.#notes.set(service, note)
    else this.#notes.delete(service)
    const [old, now] = [before?.state === 'Kept' ? before.addresses : [], note?.state === 'Kept' ? note.addresses : []]
    this.#kept.set(service, now)
    for (const address of now) this.#remark(address)
    return old.flatMap(this.#remark)
  }

  /** Replaces or removes a reservation. Returns the pools where room may have been freed. */
  setReservation(name: string, reservation: Reservation | null): readonly string[] {
    const before = this.#reservations.get(name)
    if (reservation) this.#reservations.set(name, reservation)
    else this.#reservations.delete(name)
    const { addresses = [], service = '' } = reservation ?? {}
    this.#reserved.set(name, service.includes('/') ? [...addresses, service] : addresses)
    return [...(before?.addresses ?? []), ...addresses].flatMap(this.#remark)
  }
}
