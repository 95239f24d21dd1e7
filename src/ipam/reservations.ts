// SPDX-License-Identifier: Apache-2.0
/**
 * Follows the reservations of administrators: wakes the Services that a change concerns, chooses addresses for those that
 * only name a pool, and says who has each one. A move needs nothing here: promised.ts lets spec.service take the addresses.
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

/** What the status of a reservation says. `service` has the addresses; '': none has. */
export type ReservationState = Readonly<{
  addresses: readonly string[]
  state: 'InUse' | 'Reserved' | 'Refused'
  service: string
  message: string
}>

type Hooks = Readonly<{
  serviceOf(key: string): Service | undefined
  /** The Service needs a new decision. */
  touch(key: string): void
  free(pools: readonly string[]): void
  /** A reservation of the address was created, changed or deleted. */
  onOwnerChange(address: string): void
}>

export class Reservations {
  /** The names of those whose state may have changed. Whoever stores the states empties this set. */
  readonly changed = new Set<string>()
  readonly #ledger: Ledger
  readonly #hooks: Hooks
  /** The name in the annotation of each Service that has it. */
  readonly #binders = new AddressLists()
  /** The spec.takeFrom of each reservation that has one. */
  readonly #sources = new AddressLists()
  /** Those that only name a pool, and have no address yet. */
  readonly #open = new Set<string>()

  constructor(ledger: Ledger, hooks: Hooks) {
    this.#ledger = ledger
    this.#hooks = hooks
  }

  /** Takes a new, changed or deleted (null) reservation. Addresses that were chosen for it stay, even if not stored yet. */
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

  /** The pools have changed. */
  configured(): void {
    for (const { name } of this.#ledger.promises.reservations()) this.changed.add(name)
  }

  /** Takes a Service before it is decided on. */
  seen({ key, annotations }: Service): void {
    const name = annotations[BINDS]
    this.#bind(key, name === undefined ? [] : [name])
  }

  /** The Service was deleted, and had these addresses. */
  gone(key: string, addresses: readonly string[]): void {
    this.#bind(key, [])
    this.#note([key, ...addresses])
  }

  /** A Service that no longer binds a reservation leaves its status.boundServices. */
  #bind(key: string, names: readonly string[]): void {
    for (const name of this.#binders.get(key)) if (!names.includes(name)) this.changed.add(name)
    this.#binders.set(key, names)
  }

  /** Takes a verdict; `service` has the addresses from before. */
  settled(service: Service, lease: Lease | null): void {
    const had = addressesOf(service)
    if (!this.#note([service.key, ...had, ...(lease?.ips ?? [])])) return
    const request = requestOf(service, this.#ledger)
    const { reservation } = request
    if (reservation?.service !== service.key || !isWithOwner(this.#ledger, reservation)) return
    const from = this.#hooks.serviceOf(displacedBy(request))
    if (from && addressesOf(from).some((address) => lease?.ips.includes(address))) this.#hooks.touch(from.key)
    if (!lease || lease.ips.join() === had.join()) return
    // Those that share the addresses may come now.
    this.#hooks.free([lease.pool])
    for (const key of this.#binders.all(reservation.name)) if (key !== service.key) this.#hooks.touch(key)
  }

  /** Chooses addresses for the reservations that lack them. Call it when all that Services keep is booked. */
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

  /** What the status of this reservation should say; null: there is no such reservation. */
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
   * Returns the history that the status of this reservation should record. `readStored` returns the addresses that the API server
   * reports for a Service. Decisions that are not written yet do not count, because the next leader has to finish them.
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

  /** The API server reports a new status of this Service, so the history of its reservations may have changed. */
  onServiceStored(key: string): void {
    for (const name of [...this.#binders.get(key), ...this.#sources.all(key)]) this.changed.add(name)
    this.#note([key])
  }

  /** Null also while spec.service does not exist and nobody else has the addresses: they wait for it. */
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
    // Only administrators read this status, so it names the Services that the refusal leaves out.
    const hidden = addresses
      .flatMap((address) => [
        ...this.#ledger.holdersOf(address),
        ...this.#ledger.promises.keptAt(address).map((note) => note.service),
      ])
      .filter((other) => other !== takeFrom && !isVisibleTo(key, other))
    const others = hidden.length === 0 ? '' : ` (used or kept by ${list([...new Set(hidden)].toSorted())})`
    return `${cannot}${others}: ${found.refusal.message}`
  }

  /** A Service that binds the reservation brings its addresses along. The last leader may have chosen them, and died. */
  #heldByBinder({ name, pool, namespaces, service }: Reservation): readonly string[] {
    const permitted = this.#binders.all(name).filter((key) => namespaces.some((one) => key.startsWith(`${one}/`)))
    const leases = [service, ...permitted.toSorted()].flatMap((key) => this.#ledger.leaseOf(key) ?? [])
    const { ips = [] } = leases.find((lease) => this.#ledger.means(pool, lease.pool)) ?? {}
    return ips.filter((address) => this.#ledger.promises.reservationsOf(address).length === 0)
  }

  /** Returns whether some reservation has one of these addresses or Services. */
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
