// SPDX-License-Identifier: Apache-2.0
/**
 * Tracks AddressReservations: requeues the Services that a change affects, assigns addresses to reservations that only
 * name a pool, and computes the status of each reservation. Moves need no code here, because promised.ts lets
 * spec.service take over the addresses.
 */

import { isDeepStrictEqual } from 'node:util'
import { formatIp } from '../lib/ip.ts'
import { BINDS, type Reservation, type ReservationHistory } from '../model/reservation.ts'
import type { Service } from '../model/service.ts'
import { isVisibleTo } from '../model/tenancy.ts'
import { list } from '../model/wording.ts'
import { AddressLists, addressesOf } from './address-lists.ts'
import { allocateExactly } from './admit.ts'
import type { Lease, Ledger } from './ledger.ts'
import { displacedBy, findMoveSource, isWithOwner, reservationFor, whyUnusable } from './promised.ts'
import { requestOf } from './request.ts'

/** Status of an AddressReservation. `service` is the key of the Service that has the addresses, or '' if none does. */
export type ReservationState = Readonly<{
  addresses: readonly string[]
  state: 'InUse' | 'Reserved' | 'Refused'
  service: string
  message: string
}>

type Hooks = Readonly<{
  serviceOf(key: string): Service | undefined
  /** Marks the Service for reconciliation. */
  touch(key: string): void
  free(pools: readonly string[]): void
  /** Called when a reservation of the address is created, changed or deleted. */
  onOwnerChange(address: string): void
}>

/** Applies AddressReservation changes to the allocation table and computes the status of each reservation. */
export class Reservations {
  /**
   * Names of the reservations whose status may have changed. The component that writes the statuses clears this set.
   */
  readonly changed = new Set<string>()
  readonly #ledger: Ledger
  readonly #hooks: Hooks
  /** The reservation name in the binding annotation of each Service that has one. */
  readonly #binders = new AddressLists()
  /** The spec.takeFrom of each reservation that sets it. */
  readonly #sources = new AddressLists()
  /** Names of the reservations that only name a pool and have no address yet. */
  readonly #open = new Set<string>()

  constructor(ledger: Ledger, hooks: Hooks) {
    this.#ledger = ledger
    this.#hooks = hooks
  }

  /**
   * Adds, updates or (with null) deletes a reservation. Addresses that were already chosen for it are preserved, even
   * if they are not stored in its status yet.
   */
  set(name: string, given: Reservation | null): void {
    const { promises } = this.#ledger
    const before = promises.reservation(name) ?? null
    const isChosen = given?.addresses.length === 0 && given.pool === before?.pool
    const now = given && before && isChosen ? { ...given, addresses: before.addresses } : given
    this.changed.add(name)
    if (isDeepStrictEqual(before, now)) return
    this.#hooks.free(promises.setReservation(name, now))
    this.#sources.set(name, now?.takeFrom ? [now.takeFrom] : [])
    if (now?.addresses.length === 0 && !now.flaw) this.#open.add(name)
    else this.#open.delete(name)
    for (const one of [before, now].filter((version) => version !== null)) {
      for (const address of one.addresses) this.#hooks.onOwnerChange(address)
      const rivals = [...one.addresses, one.service].flatMap((what) => promises.reservationsOf(what))
      for (const concerned of [one, ...rivals]) this.#wake(concerned)
    }
  }

  /** Marks the status of all reservations as changed after a pool change. */
  configured(): void {
    for (const { name } of this.#ledger.promises.reservations()) this.changed.add(name)
  }

  /** Records which reservation a Service binds. Call it before the Service is converged. */
  seen({ key, annotations }: Service): void {
    const name = annotations[BINDS]
    this.#bind(key, name === undefined ? [] : [name])
  }

  /** Handles the deletion of a Service that had these addresses. */
  gone(key: string, addresses: readonly string[]): void {
    this.#bind(key, [])
    this.#note([key, ...addresses])
  }

  /**
   * Updates the reservations that a Service binds. A reservation that it no longer binds is marked changed, so that the
   * Service is removed from status.boundServices.
   */
  #bind(key: string, names: readonly string[]): void {
    for (const name of this.#binders.get(key)) if (!names.includes(name)) this.changed.add(name)
    this.#binders.set(key, names)
  }

  /**
   * Updates reservations after a Service was converged, and requeues the affected Services. `service` still has its
   * previous addresses.
   */
  settled(service: Service, lease: Lease | null): void {
    const had = addressesOf(service)
    if (!this.#note([service.key, ...had, ...(lease?.ips ?? [])])) return
    const request = requestOf(service, this.#ledger)
    const { reservation } = request
    if (reservation?.service !== service.key || !isWithOwner(this.#ledger, reservation)) return
    const from = this.#hooks.serviceOf(displacedBy(request))
    if (from && addressesOf(from).some((address) => lease?.ips.includes(address))) this.#hooks.touch(from.key)
    if (!lease || lease.ips.join() === had.join()) return
    // Services that share the reserved addresses with the owner can get them now.
    this.#hooks.free([lease.pool])
    for (const key of this.#binders.all(reservation.name)) if (key !== service.key) this.#hooks.touch(key)
  }

  /**
   * Chooses addresses for the reservations that have none. Call it once all addresses that Services keep are in the
   * allocation table.
   */
  choose(): void {
    for (const name of this.#open) {
      const reservation = this.#ledger.promises.reservation(name)
      if (!reservation || !this.#ledger.pool(reservation.pool)) continue
      if (this.#ledger.probingPools.has(reservation.pool)) continue
      const held = this.#heldByBinder(reservation)
      const addresses = (['ipv4', 'ipv6'] as const).flatMap((family) => {
        const free = this.#ledger.findUnclaimed(reservation.pool, family)
        return held.find((address) => address.includes(':') === (family === 'ipv6')) ?? (free ? formatIp(free) : [])
      })
      if (addresses.length > 0) this.set(name, { ...reservation, addresses })
    }
  }

  /** Returns the desired status of a reservation, or null if the reservation does not exist. */
  stateOf(name: string): ReservationState | null {
    const reservation = this.#ledger.promises.reservation(name)
    if (!reservation) return null
    const { addresses } = reservation
    const [first = ''] = addresses.flatMap((address) => [...this.#ledger.holdersOf(address)]).toSorted()
    const service = isWithOwner(this.#ledger, reservation) ? reservation.service : first
    const message = whyUnusable(this.#ledger, reservation) ?? this.#whyNotWithOwner(reservation, service) ?? ''
    return { addresses, service, message, state: message !== '' ? 'Refused' : service === '' ? 'Reserved' : 'InUse' }
  }

  /**
   * Returns the move and binding history to record in a reservation's status. `readStored` returns the addresses that
   * the API server reports for a Service. Decisions that are not written yet are ignored, because the next leader would
   * have to complete them.
   */
  buildHistory(name: string, readStored: (key: string) => readonly string[]): ReservationHistory | null {
    const reservation = this.#ledger.promises.reservation(name)
    if (!reservation) return null
    const { addresses, service, takeFrom } = reservation
    const hasAddress = (key: string) => readStored(key).some((address) => addresses.includes(address))
    const isBound = (key: string) => {
      const one = this.#hooks.serviceOf(key)
      if (!one || reservationFor(this.#ledger, one)?.name !== name) return false
      return hasAddress(key) || (reservation.boundServices.includes(key) && readStored(key).length > 0)
    }
    const boundServices = [...new Set([service, ...this.#binders.all(name)])].filter(isBound).toSorted()
    const isCompleted = findMoveSource(reservation) !== '' && hasAddress(service) && !hasAddress(takeFrom)
    const { movedFrom, movedTo } = isCompleted ? { movedFrom: takeFrom, movedTo: service } : reservation
    return { movedFrom, movedTo, boundServices }
  }

  /**
   * Marks a Service's reservations as changed when the API server reports a new status for it, because their history
   * may have changed.
   */
  onServiceStored(key: string): void {
    for (const name of [...this.#binders.get(key), ...this.#sources.all(key)]) this.changed.add(name)
    this.#note([key])
  }

  /**
   * Returns why the Service in spec.service does not have the reserved addresses, or null if it has them. Also returns
   * null while that Service does not exist and no other Service has the addresses.
   */
  #whyNotWithOwner({ service: key, addresses, takeFrom }: Reservation, holder: string): string | null {
    if (key === '' || key === holder) return null
    const service = this.#hooks.serviceOf(key)
    const cannot = `${key} cannot have the address`
    if (service?.type !== 'LoadBalancer')
      return service || holder !== ''
        ? `${cannot}: it is no Service of type LoadBalancer that this controller handles; name one that is`
        : null
    const request = requestOf(service, this.#ledger)
    const found = request.wanted.ok ? allocateExactly(this.#ledger, request, request.wanted.ips) : request.wanted
    if (found.ok) return `${cannot}: its events say why`
    // Only administrators read this status, so it names the Services that the allocation error omits.
    const hidden = addresses
      .flatMap((address) => [
        ...this.#ledger.holdersOf(address),
        ...this.#ledger.promises.keptAt(address).map((note) => note.service),
      ])
      .filter((other) => other !== takeFrom && !isVisibleTo(key, other))
    const others = hidden.length === 0 ? '' : ` (used or kept by ${list([...new Set(hidden)].toSorted())})`
    return `${cannot}${others}: ${found.refusal.message}`
  }

  /**
   * Returns the addresses that a Service bound to the reservation already has in its pool, so that the reservation
   * adopts them. The previous leader may have chosen them and crashed before storing them.
   */
  #heldByBinder({ name, pool, namespaces, service }: Reservation): readonly string[] {
    const permitted = this.#binders.all(name).filter((key) => namespaces.some((one) => key.startsWith(`${one}/`)))
    const leases = [service, ...permitted.toSorted()].flatMap((key) => this.#ledger.leaseOf(key) ?? [])
    const { ips = [] } = leases.find((lease) => this.#ledger.means(pool, lease.pool)) ?? {}
    return ips.filter((address) => this.#ledger.promises.reservationsOf(address).length === 0)
  }

  /** Marks the reservations of these addresses or Services as changed. Returns whether there are any. */
  #note(addressesAndServices: readonly string[]): boolean {
    const concerned = addressesAndServices.flatMap((what) => this.#ledger.promises.reservationsOf(what))
    for (const { name } of concerned) this.changed.add(name)
    return concerned.length > 0
  }

  #wake({ name, addresses, service, takeFrom }: Reservation): void {
    this.changed.add(name)
    const holders = addresses.flatMap((address) => [...this.#ledger.holdersOf(address)])
    for (const key of [service, takeFrom, ...holders, ...this.#binders.all(name)])
      if (this.#hooks.serviceOf(key)) this.#hooks.touch(key)
  }
}
