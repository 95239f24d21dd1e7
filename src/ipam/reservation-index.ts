// SPDX-License-Identifier: Apache-2.0
/**
 * Stores the state of the allocation table other than allocations: AddressReservations and retention records.
 * reservation-policy.ts defines what they mean for a Service. address-retention.ts and reservation-tracker.ts keep them
 * up to date.
 */
import { compareStrings } from '../lib/compare.ts'
import { getNamespaceOfServiceKey, type Reservation, type RetentionRecord } from '../model/pool/reservation.ts'
import { ServiceAddressIndex } from './service-address-index.ts'

/**
 * Reason why a reserved or retained address is not offered. `description` completes the phrase "192.0.2.1 is". It names
 * no Service, because any tenant may read it.
 */
export type ReservedAddressState =
  | Readonly<{ kind: 'reservation'; description: string }>
  /** `namespace` is the namespace that retains the address, or a comma-separated list if several do. */
  | Readonly<{ kind: 'retained'; description: string; sinceMs: number; namespace: string }>

/** Indexes AddressReservations and retention records by name, Service and address. */
export class ReservationIndex {
  readonly #onAddressChanged: (address: string) => readonly string[]
  readonly #records = new Map<string, RetentionRecord>()
  /** Addresses of the retention records in the state Retained, by Service. */
  readonly #retained = new ServiceAddressIndex()
  readonly #reservations = new Map<string, Reservation>()
  /** Addresses and spec.service of each reservation, by reservation name. */
  readonly #reserved = new ServiceAddressIndex()

  /**
   * Creates an index. `onAddressChanged` is called for each address whose reservation or retention may have changed,
   * and returns the address's pool as a list.
   */
  constructor(onAddressChanged: (address: string) => readonly string[]) {
    this.#onAddressChanged = onAddressChanged
  }

  getRecord(service: string): RetentionRecord | undefined {
    return this.#records.get(service)
  }

  /** Returns the retention records of the Services for which this address is retained. */
  listRetainedRecords(address: string): readonly RetentionRecord[] {
    return this.#retained.listServices(address).flatMap((service) => this.#records.get(service) ?? [])
  }

  getReservation(name: string): Reservation | undefined {
    return this.#reservations.get(name)
  }

  listReservations(): Iterable<Reservation> {
    return this.#reservations.values()
  }

  /**
   * Returns the reservations of an address or of a Service (`namespace/name`), oldest first. The first one takes
   * effect.
   */
  findReservations(addressOrService: string): readonly Reservation[] {
    const all = this.#reserved.listServices(addressOrService).flatMap((name) => this.#reservations.get(name) ?? [])
    return all.toSorted((a, b) => a.createdMs - b.createdMs || compareStrings(a.name, b.name))
  }

  /**
   * Returns why the address is not offered: it is reserved, or else retained. Returns undefined if it is neither. If it
   * is retained for several Services, the state has the latest start time and all of their namespaces.
   */
  getAddressState(address: string): ReservedAddressState | undefined {
    if (this.findReservations(address).length > 0) {
      return { kind: 'reservation', description: 'reserved by an AddressReservation' }
    }

    const records = this.listRetainedRecords(address).toSorted((a, b) => b.sinceMs - a.sinceMs)
    const [newest] = records
    if (!newest) return undefined

    const namespaces = new Set(records.map(({ service }) => getNamespaceOfServiceKey(service)))
    return {
      kind: 'retained',
      description: 'retained for another Service',
      sinceMs: newest.sinceMs,
      namespace: [...namespaces].toSorted().join(','),
    }
  }

  /** Reports all reserved and retained addresses as changed. Call it after the pools have changed. */
  refreshAll(): void {
    for (const address of [...this.#retained.listAddresses(), ...this.#reserved.listAddresses()]) {
      this.#onAddressChanged(address)
    }
  }

  /** Replaces or removes the retention record of a Service. Returns the pools in which capacity may have been freed. */
  setRecord(service: string, record: RetentionRecord | null): readonly string[] {
    const before = this.#records.get(service)
    if (record) this.#records.set(service, record)
    else this.#records.delete(service)

    const oldAddresses = before?.state === 'Retained' ? before.addresses : []
    const newAddresses = record?.state === 'Retained' ? record.addresses : []
    this.#retained.set(service, newAddresses)

    // Report the new and the old addresses as changed. Only the old ones can have become free, so only their pools are
    // returned.
    for (const address of newAddresses) this.#onAddressChanged(address)
    return oldAddresses.flatMap(this.#onAddressChanged)
  }

  /** Replaces or removes a reservation. Returns the pools in which capacity may have been freed. */
  setReservation(name: string, reservation: Reservation | null): readonly string[] {
    const before = this.#reservations.get(name)
    if (reservation) this.#reservations.set(name, reservation)
    else this.#reservations.delete(name)

    // The index also finds a reservation by its spec.service, provided that this has the form `namespace/name`.
    const { addresses = [], service = '' } = reservation ?? {}
    const lookupKeys = service.includes('/') ? [...addresses, service] : addresses
    this.#reserved.set(name, lookupKeys)
    return [...(before?.addresses ?? []), ...addresses].flatMap(this.#onAddressChanged)
  }
}
