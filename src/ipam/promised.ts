// SPDX-License-Identifier: Apache-2.0
/**
 * Implements the access rules for reserved and retained addresses. This file does not modify the allocation table.
 *
 *   address    a Service that has it          a Service that requests it                    any other Service
 *   reserved   keeps it unless it is moved    gets it if the reservation allows             never gets it
 *   retained   keeps it while sharing fits    gets it in the same namespace or by sharing   gets it if the pool is exhausted
 *
 * A Service is not considered to have an address that another controller wrote into its status
 * (`AllocationTable.externallyWritten`).
 */

import { formatIp, type Ip, parseIp } from '../lib/ip.ts'
import { type AddressNote, BINDS, parseNamespace, type Reservation, untilOf } from '../model/reservation.ts'
import type { Service } from '../model/service.ts'
import { describeReservation, describeService, isVisibleTo } from '../model/tenancy.ts'
import { quote } from '../model/wording.ts'
import { addressesOf } from './address-lists.ts'
import { familiesOf, stackOf } from './family.ts'
import type { Ledger } from './ledger.ts'
import { isBuggy } from './ranges.ts'
import { FAMILY_NAME, type Refusal } from './refusal.ts'
import type { Request, Wanted } from './request-types.ts'
import type { Terms } from './sharing.ts'

/**
 * Returns the AddressReservation whose spec.service names the Service, or else the one that the Service binds by
 * annotation.
 */
export function reservationFor({ promises }: Ledger, { key, annotations }: Service): Reservation | undefined {
  return promises.reservationsOf(key)[0] ?? promises.reservation(annotations[BINDS] ?? '')
}

/**
 * Whether a Service (`namespace/name`) may use an address that another program wrote into its status. `reservation` is the one
 * that counts for the address, and `retainedFor` are the Services for which it is retained. The allocator and reservation-cache.ts both ask here.
 */
export function isEntitled(
  service: string,
  reservation: Reservation | undefined,
  retainedFor: readonly string[],
): boolean {
  const namespace = parseNamespace(service)
  if (retainedFor.some((owner) => parseNamespace(owner) !== namespace)) return false
  if (!reservation) return true
  return reservation.service === '' ? reservation.namespaces.includes(namespace) : reservation.service === service
}

/**
 * Returns whether another controller wrote the address into the Service's status although it is reserved or retained
 * for other Services.
 */
export function isStatusIgnored({ promises, writtenByOthers }: Ledger, service: string, address: string): boolean {
  if (!writtenByOthers.has(service, address)) return false
  const retainedFor = promises.keptAt(address).map((note) => note.service)
  return !isEntitled(service, promises.reservationsOf(address)[0], retainedFor)
}

/** Returns whether speakers must not announce this address for a foreign-class Service. */
export function isUnannounceable(ledger: Ledger, service: string, address: string): boolean {
  return ledger.isLeased(address) || isStatusIgnored(ledger, service, address)
}

/**
 * Returns whether the Service once had the reservation's addresses and now has only other addresses. A pending move
 * overrides this.
 */
export function isOutdatedFor(reservation: Reservation, key: string, held: readonly string[]): boolean {
  if (reservation.service === key && findMoveSource(reservation) !== '') return false
  const isElsewhere = held.length > 0 && !held.some((address) => reservation.addresses.includes(address))
  return isElsewhere && reservation.boundServices.includes(key)
}

/**
 * Returns the key of the Service that still has to give up the reservation's addresses, or '' if no move is requested
 * or the move is complete.
 */
export function findMoveSource({ service, takeFrom, movedFrom, movedTo }: Reservation): string {
  return movedFrom === takeFrom && movedTo === service ? '' : takeFrom
}

/**
 * Applies the AddressReservation that a Service binds, or that names it, to the Service's request. Returns other
 * requests unchanged.
 */
export function bound(ledger: Ledger, request: Request): Request {
  const { service, stack } = request
  const name = service.annotations[BINDS] ?? ''
  const reservation = reservationFor(ledger, service)
  if (!reservation) {
    if (name === '') return request
    const message = `there is no AddressReservation ${quote(name)}; correct the annotation ${BINDS}, or ask an administrator to create it`
    return { ...request, wanted: no('unknownReservation', message) }
  }
  const wanted = wantedOf(ledger, request, reservation)
  const isPart = wanted.ok && stack === 'dual' && service.ipFamilyPolicy === 'PreferDualStack'
  return { ...request, reservation, wanted, stack: isPart ? stackOf(wanted.ips.map(({ family }) => family)) : stack }
}

function no(code: Refusal['code'], message: string): Wanted {
  return { ok: false, refusal: { code, message } }
}

function wantedOf(ledger: Ledger, request: Request, reservation: Reservation): Wanted {
  const { service, stack, wanted: own } = request
  const { name, addresses, takeFrom } = reservation
  const isHolder = addresses.some((address) => holdsAddress(ledger, service, address))
  const foreign = isHolder && service.key === takeFrom ? null : whyNotFor(ledger, request, reservation)
  if (foreign !== null) return no('addressReserved', `AddressReservation ${name} ${foreign}`)
  const flaw = whyUnusable(ledger, reservation, service.key)
  if (flaw !== null) return no('invalidReservation', `AddressReservation ${name} cannot be used: ${flaw}`)
  if (!own.ok) return own
  const families = stack === null ? [] : familiesOf(stack)
  const ips = ipsOf(reservation).filter(({ family }) => families.includes(family))
  const moved = ledger.leaseOf(findMoveSource(reservation))?.ips ?? []
  const left = ipsOf(reservation).find((ip) => {
    return !families.includes(ip.family) && (ips.length === 0 || moved.includes(formatIp(ip)))
  })
  if (left) {
    const family = FAMILY_NAME[left.family]
    return no(
      'familyMismatch',
      `${formatIp(left)} of AddressReservation ${name} is ${family}; add ${family} to spec.ipFamilies of the Service`,
    )
  }
  if (ips.length < families.length && service.ipFamilyPolicy !== 'PreferDualStack')
    return no(
      'familyMismatch',
      `AddressReservation ${name} has only ${addresses.join()}; make the ipFamilyPolicy PreferDualStack`,
    )
  const other = own.ips.map(formatIp).find((address) => !addresses.includes(address))
  if (other === undefined) return { ok: true, ips }
  return no(
    'conflictingRequest',
    `the Service asks for ${other}, but AddressReservation ${name} has ${addresses.join(' and ')}; remove that request`,
  )
}

/** Parses the addresses of a reservation or a retention record, skipping invalid ones. */
export function ipsOf({ addresses }: Pick<Reservation, 'addresses'>): readonly Ip[] {
  return addresses.flatMap((address) => parseIp(address) ?? [])
}

/**
 * Returns why no Service can get the reservation's addresses and how to fix that, or null if the reservation is usable.
 * `reader` is the key of the Service that receives the message; without it, the message is for administrators.
 */
export function whyUnusable(ledger: Ledger, reservation: Reservation, reader?: string): string | null {
  const { pool, addresses } = reservation
  return (
    flawIn(ledger, reservation, reader) ??
    (addresses.length > 0 ? null : `pool ${pool} has no free address; add addresses to the pool`)
  )
}

/**
 * Returns why a reservation is unusable, as far as that is known before its addresses are chosen, or null if it is
 * valid. `reader` is the key of the Service that receives the message.
 */
export function flawIn(ledger: Ledger, reservation: Reservation, reader?: string): string | null {
  const { name, flaw, pool, addresses, service } = reservation
  if (flaw) return reader ? `${flaw.field} is invalid; its status says why` : `${flaw.field}: ${flaw.message}`
  if (pool !== '' && !ledger.pool(pool)) return `there is no pool ${quote(pool)}; create the pool, or change spec.pool`
  for (const what of [...addresses, service]) {
    const [first] = ledger.promises.reservationsOf(what)
    if (!first || first.name === name) continue
    const subject = reader && what === service ? describeService(reader, service) : what
    const other = reader ? describeReservation(reader, first) : `AddressReservation ${first.name}`
    return `${subject} is in ${other}, too; delete one of the two`
  }
  for (const ip of ipsOf(reservation)) {
    const found = ledger.poolAt(ip)
    if (!found || (found.avoidBuggyIps && isBuggy(ip)))
      return `no pool hands out ${formatIp(ip)}; add the address to a pool, or change spec.addresses`
    if (pool !== '' && !ledger.means(pool, found.name))
      return `${formatIp(ip)} belongs to pool ${found.name}; change spec.pool`
  }
  return null
}

/**
 * Returns why the Service may not use the reservation, as a phrase that follows the reservation's name, or null if it
 * may.
 */
export function whyNotFor(ledger: Ledger, { service, terms }: Request, reservation: Reservation): string | null {
  const { service: owner, takeFrom, namespaces } = reservation
  if (service.key === owner) return null
  if (!namespaces.includes(service.namespace))
    return `is not for namespace ${service.namespace}; an administrator can add the namespace to its spec.namespaces`
  const isSharing = terms.key !== '' && service.key !== takeFrom && isWithOwner(ledger, reservation)
  return owner === '' || isSharing ? null : describeOwner(owner, service)
}

/**
 * Checks that the Service may share a reservation with its owner (spec.service) when the owner does not use this IP
 * family. The per-address sharing check misses this case. Returns the reason, or null if allowed.
 */
function whyNotBeside(
  ledger: Ledger,
  { service, terms }: Request,
  { reservation: { service: owner }, address }: Readonly<{ reservation: Reservation; address: string }>,
): string | null {
  const lease = owner === service.key ? null : ledger.leaseOf(owner)
  if (!lease || lease.ips.includes(address)) return null
  const conflict = ledger.conflict(service.key, { pool: lease.pool, ips: ipsOf({ addresses: lease.ips }), terms })
  return conflict && describeOwner(owner, service)
}

function describeOwner(owner: string, service: Service): string {
  return `belongs to ${describeService(service.key, owner)}; ${moveFrom(owner, service)}`
}

/** Returns whether the Service in the reservation's spec.service is allocated any of the reserved addresses. */
export function isWithOwner(ledger: Ledger, { service, addresses }: Reservation): boolean {
  return ledger.leaseOf(service)?.ips.some((address) => addresses.includes(address)) ?? false
}

/**
 * Returns the remediation for an allocation error that `kubectl metallb move` would resolve. It names the source
 * Service only within the same namespace.
 */
export function moveFrom(from: string, { key }: Pick<Service, 'key'>): string {
  return isVisibleTo(key, from)
    ? `an administrator moves it with: kubectl metallb move ${from} ${key}`
    : `an administrator can move it, and sees from where with: kubectl metallb explain service ${key}`
}

/**
 * Returns the key of the Service that must give up its addresses for this request because of a move, or '' if there is
 * none.
 */
export function displacedBy({ service, reservation }: Request): string {
  return reservation?.service === service.key ? findMoveSource(reservation) : ''
}

/**
 * Returns the key of the move's source Service if it currently has a reserved address among `ips` and must be evicted
 * from it. Returns '' otherwise.
 */
export function leavingFor(ledger: Ledger, request: Request, ips: readonly Ip[]): string {
  const from = displacedBy(request)
  const had = ledger.leaseOf(from)?.ips
  const isMove = had && ips.map(formatIp).some((ip) => had.includes(ip) && request.reservation?.addresses.includes(ip))
  return isMove ? from : ''
}

/**
 * Returns whether the address is in the Service's status and was not written there by another controller during this
 * leader's term.
 */
export function holdsAddress(ledger: Ledger, service: Service, address: string): boolean {
  return addressesOf(service).includes(address) && !ledger.writtenByOthers.has(service.key, address)
}

/**
 * Returns the error if a reservation or a retention for another Service blocks the Service from this address (in
 * canonical form), or null if none does.
 */
export function whyPromised(ledger: Ledger, request: Request, address: string): Refusal | null {
  const { service } = request
  const [reservation] = ledger.promises.reservationsOf(address)
  const kept = ledger.promises.keptAt(address)
  if (!reservation && kept.length === 0) return null
  const isMoved = reservation && findMoveSource(reservation) === service.key && isWithOwner(ledger, reservation)
  if (holdsAddress(ledger, service, address) && !isMoved) {
    // A sharer must leave the ports of a deleted Service free, as it did while that Service existed. A Service that was
    // never compatible with the retention record got the address by other means, so the record is stale.
    const own = ledger.promises.noteOf(service.key)
    const sharers = own?.addresses.includes(address) ? kept.filter((note) => sharesWith(note, own)) : []
    return whyRetained(request, address, sharers)
  }
  const foreign = reservation
    ? (whyNotFor(ledger, request, reservation) ?? whyNotBeside(ledger, request, { reservation, address }))
    : null
  if (reservation && foreign !== null)
    return {
      code: 'addressReserved',
      message: `${address} is in ${describeReservation(service.key, reservation)}, which ${foreign}`,
    }
  return whyRetained(request, address, kept)
}

/**
 * Returns the addressRetained error if the request would prevent the Service of one of these retention records from
 * getting its address back.
 */
function whyRetained(request: Request, address: string, notes: readonly AddressNote[]): Refusal | null {
  const { service, terms } = request
  const note = notes.find((one) => {
    const isYielding = one.service.startsWith(`${service.namespace}/`) || one.service === displacedBy(request)
    return !isYielding && !sharesWith(one, terms)
  })
  if (!note) return null
  const message = `${address} is kept for ${describeService(service.key, note.service)} until ${untilOf(note)}; ${moveFrom(note.service, service)}`
  return { code: 'addressKept', message }
}

/**
 * Returns whether the Service of a retention record could share its address with a Service that has these sharing
 * parameters.
 */
export function sharesWith(note: AddressNote, terms: Pick<Terms, 'sharingKey' | 'backendKey' | 'ports'>): boolean {
  if (note.sharingKey === '' || note.sharingKey !== terms.sharingKey || note.backendKey !== terms.backendKey)
    return false
  return !note.ports.some((port) => terms.ports.includes(port))
}
