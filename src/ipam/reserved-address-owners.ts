// SPDX-License-Identifier: Apache-2.0

import { isAddressRetentionRecord, type ObjectWatchEvent, toObjectRef } from '../lib/kube-object.ts'
import { parseReservation, parseRetentionRecord, parseRetentionRecordName } from '../model/pool/reservation.ts'
import { ReservationIndex } from './reservation-index.ts'
import { mayUseReservedAddress } from './reservation-policy.ts'
import { ServiceAddressIndex } from './service-address-index.ts'

/**
 * Tracks which Service owns each reserved or retained address, so that the address is not announced for another
 * tenant's Gateway. An address that will be retained is already treated as retained while its Service exists. Otherwise
 * the address would be unprotected in the time between the deletion of the Service and the moment when a controller
 * records that deletion.
 */
export class ReservedAddressOwnerCache {
  readonly #reservations = new ReservationIndex(() => [])
  /** The retained addresses of each Service. */
  readonly #retained = new Map<string, readonly string[]>()
  /**
   * Index of the addresses retained for each Service. It covers only pools that set spec.announceClasses, so in most
   * clusters it stays empty.
   */
  readonly #retainedFor = new ServiceAddressIndex()
  readonly #isListed: (address: string) => boolean

  /**
   * Creates an empty cache. `isListed` returns whether the pool of an address has spec.announceClasses. Call `reindex`
   * when its results change.
   */
  constructor(isListed: (address: string) => boolean) {
    this.#isListed = isListed
  }

  /** Rebuilds the index of retained addresses after the pools with spec.announceClasses have changed. */
  reindex(): void {
    for (const [service, addresses] of this.#retained) this.#retainedFor.set(service, addresses.filter(this.#isListed))
  }

  /** Applies a watch event for an AddressReservation. Returns the addresses whose owner may have changed. */
  apply({ type, object }: ObjectWatchEvent): readonly string[] {
    const { name } = object.metadata
    if (isAddressRetentionRecord(toObjectRef(object))) {
      const record = type === 'applied' ? parseRetentionRecord(name, object['status']) : null
      const addresses = record && record.state !== 'Remembered' ? record.addresses : []
      return this.#setRetained(parseRetentionRecordName(name), addresses)
    }

    const previous = this.#reservations.getReservation(name)
    const reservation = type === 'applied' ? parseReservation(object) : null
    this.#reservations.setReservation(name, reservation)
    return [...(previous?.addresses ?? []), ...(reservation?.addresses ?? [])]
  }

  /**
   * Returns whether a Service (`namespace/name`) of another loadBalancerClass may use the address, given in canonical
   * text form.
   */
  isAllowed(service: string, address: string): boolean {
    return mayUseReservedAddress(
      service,
      this.#reservations.findReservations(address)[0],
      this.#retainedFor.listServices(address),
    )
  }

  #setRetained(service: string, addresses: readonly string[]): readonly string[] {
    const previous = this.#retained.get(service) ?? []
    if (addresses.length === 0) this.#retained.delete(service)
    else this.#retained.set(service, addresses)
    this.#retainedFor.set(service, addresses.filter(this.#isListed))
    return [...previous, ...addresses]
  }
}
