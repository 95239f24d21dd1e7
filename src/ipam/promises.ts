// SPDX-License-Identifier: Apache-2.0
/**
 * Stores the state of the allocation table other than allocations: AddressReservations and retention records.
 * promised.ts defines what they mean for a Service, and notes.ts and reservations.ts keep them up to date.
 */
import { compareTexts } from '../lib/order.ts'
import { type AddressNote, parseNamespace, type Reservation } from '../model/reservation.ts'
import { AddressLists } from './address-lists.ts'

/**
 * Reason why a reserved or retained address is not offered. `description` completes the phrase "192.0.2.1 is". It names
 * no Service, because any tenant may read it.
 */
export type Promised =
  | Readonly<{ by: 'reservation'; what: string }>
  /** `namespace` is the namespace that retains the address, or a comma-separated list if several do. */
  | Readonly<{ by: 'kept'; what: string; sinceMs: number; namespace: string }>

/** Indexes AddressReservations and retention records by name, Service and address. */
export class Promises {
  readonly #remark: (address: string) => readonly string[]
  readonly #notes = new Map<string, AddressNote>()
  /** Addresses of the retention records in the state Kept, by Service. */
  readonly #kept = new AddressLists()
  readonly #reservations = new Map<string, Reservation>()
  /** Addresses and spec.service of each reservation, by reservation name. */
  readonly #reserved = new AddressLists()

  /**
   * Creates an index. `onAddressChanged` is called for each address whose reservation or retention may have changed,
   * and returns the address's pool as a list.
   */
  constructor(remark: (address: string) => readonly string[]) {
    this.#remark = remark
  }

  noteOf(service: string): AddressNote | undefined {
    return this.#notes.get(service)
  }

  /** Returns the retention records of the Services for which this address is retained. */
  keptAt(address: string): readonly AddressNote[] {
    return this.#kept.all(address).flatMap((service) => this.#notes.get(service) ?? [])
  }

  reservation(name: string): Reservation | undefined {
    return this.#reservations.get(name)
  }

  reservations(): Iterable<Reservation> {
    return this.#reservations.values()
  }

  /**
   * Returns the reservations of an address or of a Service (`namespace/name`), oldest first. The first one takes
   * effect.
   */
  reservationsOf(addressOrService: string): readonly Reservation[] {
    const all = this.#reserved.all(addressOrService).flatMap((name) => this.#reservations.get(name) ?? [])
    return all.toSorted((a, b) => a.createdMs - b.createdMs || compareTexts(a.name, b.name))
  }

  /** Returns whether the address is reserved or retained, or undefined if it is neither. */
  at(address: string): Promised | undefined {
    if (this.reservationsOf(address).length > 0) return { by: 'reservation', what: 'reserved by an AddressReservation' }
    const notes = this.keptAt(address).toSorted((a, b) => b.sinceMs - a.sinceMs)
    const [newest] = notes
    if (!newest) return undefined
    const namespace = [...new Set(notes.map(({ service }) => parseNamespace(service)))].toSorted().join()
    return { by: 'kept', what: 'kept for another Service', sinceMs: newest.sinceMs, namespace }
  }

  /** Reports all reserved and retained addresses as changed. Call it after the pools have changed. */
  remarkAll(): void {
    for (const address of [...this.#kept.addresses(), ...this.#reserved.addresses()]) this.#remark(address)
  }

  /** Replaces or removes the retention record of a Service. Returns the pools in which capacity may have been freed. */
  setNote(service: string, note: AddressNote | null): readonly string[] {
    const before = this.#notes.get(service)
    if (note) this.#notes.set(service, note)
    else this.#notes.delete(service)
    const [old, now] = [before?.state === 'Kept' ? before.addresses : [], note?.state === 'Kept' ? note.addresses : []]
    this.#kept.set(service, now)
    for (const address of now) this.#remark(address)
    return old.flatMap(this.#remark)
  }

  /** Replaces or removes a reservation. Returns the pools in which capacity may have been freed. */
  setReservation(name: string, reservation: Reservation | null): readonly string[] {
    const before = this.#reservations.get(name)
    if (reservation) this.#reservations.set(name, reservation)
    else this.#reservations.delete(name)
    const { addresses = [], service = '' } = reservation ?? {}
    this.#reserved.set(name, service.includes('/') ? [...addresses, service] : addresses)
    return [...(before?.addresses ?? []), ...addresses].flatMap(this.#remark)
  }
}
