// SPDX-License-Identifier: Apache-2.0
/**
 * Tracks AddressReservations: requeues the Services that a change affects, assigns addresses to reservations that only
 * name a pool, and computes the status of each reservation. Moves need no code here, because reservation-policy.ts lets
 * spec.service take over the addresses.
 *
 * The owner of a reservation is the Service in its spec.service. A binder is a Service that names the reservation in an
 * annotation. A holder is a Service to which a reserved address is allocated.
 */

import { isDeepStrictEqual } from 'node:util'
import { formatList } from '../model/message-format.ts'
import {
  RESERVATION_ANNOTATION,
  type Reservation,
  type ReservationMoveAndBindStatus,
  type ReservationRejectionReason,
} from '../model/pool/reservation.ts'
import type { Service } from '../model/service/service.ts'
import { isInSameNamespace } from '../model/service/tenant-redaction.ts'
import { formatIp } from '../net/ip.ts'
import { allocateRequested } from './allocate-requested.ts'
import { parseAllocationRequest } from './allocation-request.ts'
import type { Allocation, AllocationTable } from './allocation-table.ts'
import {
  checkReservationUsable,
  findPendingMoveSourceService,
  findReservation,
  getDisplacedService,
  hasOwnerTakenOver,
  isReservationBoundToOwner,
} from './reservation-policy.ts'
import { getStatusAddresses, ServiceAddressIndex } from './service-address-index.ts'

/** Status of an AddressReservation. `service` is the key of the Service that has the addresses, or '' if none does. */
export type ReservationStatus = Readonly<{
  addresses: readonly string[]
  state: 'InUse' | 'Reserved' | 'Rejected'
  service: string
  reason: ReservationRejectionReason | ''
  message: string
  observedMoveId: string
}>

type Rejection = Readonly<{ reason: ReservationRejectionReason; message: string }>

type ReservationHooks = Readonly<{
  getService(key: string): Service | undefined
  /** Marks the Service for reconciliation. */
  requeue(key: string): void
  onFreed(pools: readonly string[]): void
  /** Called when a reservation of the address is created, changed or deleted. */
  onOwnerChange(address: string): void
}>

/** Applies AddressReservation changes to the allocation table and computes the status of each reservation. */
export class ReservationTracker {
  /**
   * Names of the reservations whose status may have changed. The component that writes the statuses clears this set.
   */
  readonly changed = new Set<string>()
  readonly #table: AllocationTable
  readonly #hooks: ReservationHooks
  /** The reservation name in the binding annotation of each Service that has one. */
  readonly #binders = new ServiceAddressIndex()
  /** The spec.takeFrom of each reservation that sets it. */
  readonly #moveSources = new ServiceAddressIndex()
  /** Names of the reservations that only name a pool and have no address yet. */
  readonly #unassigned = new Set<string>()

  constructor(table: AllocationTable, hooks: ReservationHooks) {
    this.#table = table
    this.#hooks = hooks
  }

  /**
   * Adds, updates or (with null) deletes a reservation. Addresses that were already chosen for it are preserved, even
   * if they are not stored in its status yet.
   */
  set(name: string, updated: Reservation | null): void {
    const { reservations } = this.#table
    const before = reservations.getReservation(name) ?? null
    const keepsChosenAddresses = before && updated?.addresses.length === 0 && updated.pool === before.pool
    const after = keepsChosenAddresses ? { ...updated, addresses: before.addresses } : updated

    this.changed.add(name)
    if (isDeepStrictEqual(before, after)) return

    this.#hooks.onFreed(reservations.setReservation(name, after))
    this.#moveSources.set(name, after?.takeFrom ? [after.takeFrom] : [])
    if (after?.addresses.length === 0 && !after.error) this.#unassigned.add(name)
    else this.#unassigned.delete(name)

    if (before) this.#notifyAffected(before)
    if (after) this.#notifyAffected(after)
  }

  /** Reports the addresses of a reservation as changed, and wakes it and the reservations that conflict with it. */
  #notifyAffected(reservation: Reservation): void {
    for (const address of reservation.addresses) this.#hooks.onOwnerChange(address)

    const conflicting = [...reservation.addresses, reservation.service].flatMap((addressOrService) =>
      this.#table.reservations.findReservations(addressOrService),
    )
    for (const affected of [reservation, ...conflicting]) this.#wake(affected)
  }

  /** Marks the status of all reservations as changed after a pool change. */
  onPoolsChanged(): void {
    for (const { name } of this.#table.reservations.listReservations()) this.changed.add(name)
  }

  /** Records which reservation a Service binds. Call it before the Service is converged. */
  observeService({ key, annotations }: Service): void {
    const name = annotations[RESERVATION_ANNOTATION]
    this.#bind(key, name === undefined ? [] : [name])
  }

  /** Handles the deletion of a Service that had these addresses. */
  onServiceDeleted(key: string, addresses: readonly string[]): void {
    this.#bind(key, [])
    this.#markChanged([key, ...addresses])
  }

  /**
   * Updates the reservations that a Service binds. A reservation that it no longer binds is marked changed, so that the
   * Service is removed from status.boundServices.
   */
  #bind(key: string, names: readonly string[]): void {
    for (const name of this.#binders.get(key)) {
      if (!names.includes(name)) this.changed.add(name)
    }
    this.#binders.set(key, names)
  }

  /**
   * Updates reservations after a Service was converged, and requeues the affected Services. `service` still has its
   * previous addresses.
   */
  onServiceConverged(service: Service, allocation: Allocation | null): void {
    const previous = getStatusAddresses(service)
    const hasReservations = this.#markChanged([service.key, ...previous, ...(allocation?.ips ?? [])])
    if (!hasReservations) return

    const request = parseAllocationRequest(service, this.#table)
    const { reservation } = request
    // Other Services are affected only if this Service is the owner of its reservation and now has the reserved
    // addresses.
    if (reservation?.service !== service.key || !isReservationBoundToOwner(this.#table, reservation)) return

    // The source of a move still has the addresses in its status, and must give them up.
    const source = this.#hooks.getService(getDisplacedService(request))
    if (source && getStatusAddresses(source).some((address) => allocation?.ips.includes(address))) {
      this.#hooks.requeue(source.key)
    }

    if (!allocation || isDeepStrictEqual(allocation.ips, previous)) return

    // Services that share the reserved addresses with the owner can get them now.
    this.#hooks.onFreed([allocation.pool])
    for (const key of this.#binders.listServices(reservation.name)) {
      if (key !== service.key) this.#hooks.requeue(key)
    }
  }

  /**
   * Chooses addresses for the reservations that have none. Call it once all addresses that Services keep are in the
   * allocation table.
   */
  assignAddresses(): void {
    for (const name of this.#unassigned) {
      const reservation = this.#table.reservations.getReservation(name)
      if (!reservation || !this.#table.pool(reservation.pool)) continue
      if (this.#table.probingPools.has(reservation.pool)) continue

      // For each IP family, adopt the address that a Service of the reservation already has, or else take a free one.
      const inUse = this.#listBinderAddresses(reservation)
      const addresses = (['ipv4', 'ipv6'] as const).flatMap((family) => {
        const adopted = inUse.find((address) => (address.includes(':') ? 'ipv6' : 'ipv4') === family)
        const free = this.#table.findUnclaimed(reservation.pool, family)
        return adopted ?? (free ? formatIp(free) : [])
      })
      if (addresses.length > 0) this.set(name, { ...reservation, addresses })
    }
  }

  /** Returns the desired status of a reservation, or null if the reservation does not exist. */
  getStatus(name: string): ReservationStatus | null {
    const reservation = this.#table.reservations.getReservation(name)
    if (!reservation) return null

    const { addresses, moveId: observedMoveId } = reservation
    // The status names one Service that has the addresses: preferably the owner, or else the first holder by key. It is
    // '' if no Service has them.
    const [firstHolder = ''] = addresses.flatMap((address) => [...this.#table.listHolders(address)]).toSorted()
    const service = isReservationBoundToOwner(this.#table, reservation) ? reservation.service : firstHolder

    const message = checkReservationUsable(this.#table, reservation)
    const rejection: Rejection | null =
      message === null ? this.#checkOwnerHasAddresses(reservation, service) : { reason: 'Unusable', message }
    if (rejection) return { addresses, service, state: 'Rejected', ...rejection, observedMoveId }

    const state = service === '' ? 'Reserved' : 'InUse'
    return { addresses, service, state, reason: '', message: '', observedMoveId }
  }

  /**
   * Returns the move and binding history to record in a reservation's status. `readStored` returns the addresses that
   * the API server reports for a Service. Allocations that are not yet written to a Service's status do not count.
   * After a change of leader, the next leader would still have to complete such a move or binding.
   */
  buildHistory(name: string, readStored: (key: string) => readonly string[]): ReservationMoveAndBindStatus | null {
    const reservation = this.#table.reservations.getReservation(name)
    if (!reservation) return null

    const { addresses, service, takeFrom } = reservation
    const hasAddress = (key: string) => readStored(key).some((address) => addresses.includes(address))

    // A Service becomes bound when it gets a reserved address. It stays bound for as long as it uses this reservation
    // and has any address. If a bound Service later has only other addresses, that shows that another controller has
    // moved the Service.
    const isBound = (key: string) => {
      const binder = this.#hooks.getService(key)
      if (!binder || findReservation(this.#table, binder)?.name !== name) return false
      if (hasAddress(key)) return true

      const wasBound = reservation.boundServices.includes(key)
      return wasBound && readStored(key).length > 0
    }
    const ownerAndBinders = new Set([service, ...this.#binders.listServices(name)])
    const boundServices = [...ownerAndBinders].filter(isBound).toSorted()

    const isMovePending = findPendingMoveSourceService(reservation) !== ''
    const hasMoveJustCompleted = isMovePending && hasAddress(service) && !hasAddress(takeFrom)
    const { movedFrom, movedTo } = hasMoveJustCompleted ? { movedFrom: takeFrom, movedTo: service } : reservation
    return { movedFrom, movedTo, boundServices }
  }

  /**
   * Marks a Service's reservations as changed when the API server reports a new status for it, because their history
   * may have changed.
   */
  onServiceStored(key: string): void {
    for (const name of [...this.#binders.get(key), ...this.#moveSources.listServices(key)]) this.changed.add(name)
    this.#markChanged([key])
  }

  /**
   * Returns why the Service in spec.service does not have the reserved addresses. Returns null if it has them, or if
   * spec.service is empty. `holder` is the key of the Service that has the addresses, or '' if none does.
   */
  #checkOwnerHasAddresses(reservation: Reservation, holder: string): Rejection | null {
    const { service: key, addresses, takeFrom } = reservation
    if (key === '') return null

    const sourceAddresses = this.#table.getAllocation(findPendingMoveSourceService(reservation))?.ips ?? []
    if (key === holder && hasOwnerTakenOver(this.#table, reservation, sourceAddresses)) return null

    const service = this.#hooks.getService(key)
    const prefix = `Service ${key} cannot get the reserved address`
    if (service?.type !== 'LoadBalancer') {
      // A reservation may be created before its Service. That is no problem as long as the addresses are unused.
      const isAwaitingService = !service && holder === ''
      if (isAwaitingService) return null

      const message = `${prefix}. It is not a Service of type LoadBalancer that this controller handles. Set spec.service to such a Service.`
      return { reason: 'ServiceNotHandled', message }
    }

    // Try the allocation, to find out what prevents it.
    const request = parseAllocationRequest(service, this.#table)
    const found = request.requested.ok
      ? allocateRequested(this.#table, request, request.requested.ips)
      : request.requested
    if (found.ok) return { reason: 'NotAllocated', message: `${prefix}. Read the Events of the Service for the cause.` }

    // Only administrators read this status, so it names the Services that the allocation error omits.
    const hidden = addresses
      .flatMap((address) => [
        ...this.#table.listHolders(address),
        ...this.#table.reservations.listRetainedRecords(address).map((record) => record.service),
      ])
      .filter((other) => other !== takeFrom && !isInSameNamespace(key, other))
    const others =
      hidden.length === 0 ? '' : ` (used by or retained for ${formatList([...new Set(hidden)].toSorted())})`
    return { reason: 'AllocationFailed', message: `${prefix}${others}. ${found.error.message}` }
  }

  /**
   * Returns the addresses that the reservation's owner or one of its binders already has in the reservation's pool, so
   * that the reservation adopts them. The previous leader may have chosen these addresses and crashed before storing
   * them in the reservation's status.
   */
  #listBinderAddresses({ name, pool, namespaces, service }: Reservation): readonly string[] {
    const permitted = this.#binders
      .listServices(name)
      .filter((key) => namespaces.some((namespace) => key.startsWith(`${namespace}/`)))
    const allocations = [service, ...permitted.toSorted()].flatMap((key) => this.#table.getAllocation(key) ?? [])

    const ips = allocations.find((allocation) => this.#table.poolNameMatches(pool, allocation.pool))?.ips ?? []
    return ips.filter((address) => this.#table.reservations.findReservations(address).length === 0)
  }

  /** Marks the reservations of these addresses or Services as changed. Returns whether there are any. */
  #markChanged(addressesAndServices: readonly string[]): boolean {
    const affected = addressesAndServices.flatMap((addressOrService) =>
      this.#table.reservations.findReservations(addressOrService),
    )
    for (const { name } of affected) this.changed.add(name)
    return affected.length > 0
  }

  /** Marks a reservation as changed, and requeues the Services that it names, its binders and its holders. */
  #wake({ name, addresses, service, takeFrom }: Reservation): void {
    this.changed.add(name)
    const holders = addresses.flatMap((address) => [...this.#table.listHolders(address)])
    for (const key of [service, takeFrom, ...holders, ...this.#binders.listServices(name)]) {
      if (this.#hooks.getService(key)) this.#hooks.requeue(key)
    }
  }
}
