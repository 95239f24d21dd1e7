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

import { formatServiceArgument, quoteUserString } from '../model/message-format.ts'
import {
  formatRetentionExpiry,
  getNamespaceOfServiceKey,
  RESERVATION_ANNOTATION,
  type Reservation,
  type RetentionRecord,
} from '../model/pool/reservation.ts'
import type { Service } from '../model/service/service.ts'
import {
  describeReservationForTenant,
  describeServiceForTenant,
  isInSameNamespace,
} from '../model/service/tenant-redaction.ts'
import { formatIp, IP_FAMILY_NAMES, type Ip, parseIp } from '../net/ip.ts'
import { type AllocationError, createControlPlaneAddressError } from './allocation-error.ts'
import type { AllocationRequest, RequestedIps } from './allocation-request-types.ts'
import type { AllocationTable } from './allocation-table.ts'
import { isBuggyIp } from './free-ranges.ts'
import { listFamilies, toFamilySet } from './ip-family.ts'
import { findSharingMismatch, isSharing, type SharingConsent, type SharingParams } from './ip-sharing.ts'
import { getStatusAddresses } from './service-address-index.ts'

/**
 * Returns the AddressReservation whose spec.service names the Service, or else the one that the Service binds by
 * annotation.
 */
export function findReservation(
  { reservations }: AllocationTable,
  { key, annotations }: Service,
): Reservation | undefined {
  return reservations.findReservations(key)[0] ?? reservations.getReservation(annotations[RESERVATION_ANNOTATION] ?? '')
}

/**
 * Returns whether a Service (`namespace/name`) may use an address that another controller wrote into its status.
 * `reservation` is the reservation in effect for the address, and `retainedFor` lists the Services for which the
 * address is retained. The allocator and reserved-address-owners.ts share this rule.
 */
export function mayUseReservedAddress(
  service: string,
  reservation: Reservation | undefined,
  retainedFor: readonly string[],
): boolean {
  const namespace = getNamespaceOfServiceKey(service)
  if (retainedFor.some((owner) => getNamespaceOfServiceKey(owner) !== namespace)) return false
  if (!reservation) return true
  return reservation.service === '' ? reservation.namespaces.includes(namespace) : reservation.service === service
}

/**
 * Returns whether another controller wrote the address into the Service's status although it is reserved or retained
 * for other Services.
 */
export function isStatusAddressIgnored(
  { reservations, externallyWritten }: AllocationTable,
  service: string,
  address: string,
): boolean {
  if (!externallyWritten.has(service, address)) return false
  const retainedFor = reservations.listRetainedRecords(address).map((record) => record.service)
  return !mayUseReservedAddress(service, reservations.findReservations(address)[0], retainedFor)
}

/**
 * Returns whether speakers must not announce this address for a Service with another loadBalancerClass, because it is
 * allocated, or is reserved or retained for other Services.
 */
export function isOtherClassAddressBlocked(table: AllocationTable, service: string, address: string): boolean {
  return table.isAllocated(address) || isStatusAddressIgnored(table, service, address)
}

/**
 * Returns whether the Service once had an AddressReservation's addresses and now has only other addresses. Returns
 * false while a move of the addresses to this Service is pending.
 */
export function hasServiceLeftReservedAddresses(
  reservation: Reservation,
  key: string,
  current: readonly string[],
): boolean {
  if (reservation.service === key && findPendingMoveSourceService(reservation) !== '') return false
  const hasOtherAddresses = current.length > 0 && !current.some((address) => reservation.addresses.includes(address))
  return hasOtherAddresses && reservation.boundServices.includes(key)
}

/**
 * Returns the key of the Service that still has to give up its addresses because of an AddressReservation's
 * spec.takeFrom. Returns '' if no such move is requested or the move is complete.
 */
export function findPendingMoveSourceService({ service, takeFrom, movedFrom, movedTo }: Reservation): string {
  return movedFrom === takeFrom && movedTo === service ? '' : takeFrom
}

/**
 * Applies an AddressReservation to a Service's allocation request, if the Service binds the reservation by annotation
 * or the reservation names the Service. Otherwise returns the request unchanged.
 */
export function applyReservation(table: AllocationTable, request: AllocationRequest): AllocationRequest {
  const { service, familySet } = request
  const name = service.annotations[RESERVATION_ANNOTATION] ?? ''
  const reservation = findReservation(table, service)

  if (!reservation) {
    if (name === '') return request
    const message = `There is no AddressReservation ${quoteUserString(name)}. Correct the annotation ${RESERVATION_ANNOTATION}, or ask an administrator to create it.`
    return { ...request, requested: createRequestError('unknownReservation', message) }
  }

  const requested = getReservedIps(table, request, reservation)
  // A PreferDualStack Service accepts a reservation with a single address. It then needs only the family of that
  // address.
  const allowsOneFamily = requested.ok && familySet === 'dual' && service.ipFamilyPolicy === 'PreferDualStack'
  return {
    ...request,
    reservation,
    requested,
    familySet: allowsOneFamily ? toFamilySet(requested.ips.map(({ family }) => family)) : familySet,
  }
}

function createRequestError(code: AllocationError['code'], message: string): RequestedIps {
  return { ok: false, error: { code, message } }
}

/**
 * Returns the addresses of a reservation that the Service is to get, which are those of its IP families. Returns an
 * error if the Service has no access to the reservation, the reservation is unusable or does not fit the Service's
 * families, or the Service also requests another address.
 */
function getReservedIps(table: AllocationTable, request: AllocationRequest, reservation: Reservation): RequestedIps {
  const { service, familySet, requested: explicit } = request
  const { name, addresses, takeFrom } = reservation

  // While the addresses are being moved, the source Service is exempt from the access check for as long as it still has
  // them.
  const isHolder = addresses.some((address) => hasAddressFromThisController(table, service, address))
  const accessError = isHolder && service.key === takeFrom ? null : checkReservationAccess(table, request, reservation)
  if (accessError !== null) return createRequestError('addressReserved', `AddressReservation ${name} ${accessError}`)

  const error = checkReservationUsable(table, reservation, service.key)
  if (error !== null) {
    return createRequestError('invalidReservation', `AddressReservation ${name} cannot be used. ${error}`)
  }
  if (!explicit.ok) return explicit

  const families = familySet === null ? [] : listFamilies(familySet)
  const ips = parseReservationIps(reservation).filter(({ family }) => families.includes(family))

  // A reserved address of a family that the Service lacks is normally just left out. Leaving it out is an error if no
  // other address remains. It is also an error if the address is being moved to this Service, because the source
  // Service would lose the address and nobody would get it.
  const addressesOfMoveSource = table.getAllocation(findPendingMoveSourceService(reservation))?.ips ?? []
  const unusableIp = parseReservationIps(reservation)
    .filter(({ family }) => !families.includes(family))
    .find((ip) => ips.length === 0 || addressesOfMoveSource.includes(formatIp(ip)))
  if (unusableIp) {
    const family = IP_FAMILY_NAMES[unusableIp.family]
    return createRequestError(
      'familyMismatch',
      `${formatIp(unusableIp)} of AddressReservation ${name} is ${family}. Add ${family} to spec.ipFamilies of the Service.`,
    )
  }

  if (ips.length < families.length && service.ipFamilyPolicy !== 'PreferDualStack') {
    return createRequestError(
      'familyMismatch',
      `AddressReservation ${name} has only ${addresses.join()}. Set the ipFamilyPolicy to PreferDualStack.`,
    )
  }

  const other = explicit.ips.map(formatIp).find((address) => !addresses.includes(address))
  if (other === undefined) return { ok: true, ips }

  const otherRequest = request.foreignAnnotation ? `the annotation ${request.foreignAnnotation}` : 'that request'
  return createRequestError(
    'conflictingRequest',
    `The Service requests ${other}, but AddressReservation ${name} has ${addresses.join(' and ')}. Remove ${otherRequest}.`,
  )
}

/** Parses the addresses of a reservation or a retention record, skipping invalid ones. */
export function parseReservationIps({ addresses }: Pick<Reservation, 'addresses'>): readonly Ip[] {
  return addresses.flatMap((address) => parseIp(address) ?? [])
}

/**
 * Returns why no Service can get the reservation's addresses and how to fix that, or null if the reservation is usable.
 * `reader` is the key of the Service that receives the message; without it, the message is for administrators.
 */
export function checkReservationUsable(
  table: AllocationTable,
  reservation: Reservation,
  reader?: string,
): string | null {
  const error = validateReservation(table, reservation, reader)
  if (error !== null) return error

  const { pool, addresses } = reservation
  return addresses.length > 0 ? null : `Pool ${pool} has no free address. Add addresses to the pool.`
}

/**
 * Returns why an AddressReservation is unusable, as far as that is known before its addresses are chosen, or null if it
 * is valid. `reader` is the key of the Service that receives the message.
 */
export function validateReservation(table: AllocationTable, reservation: Reservation, reader?: string): string | null {
  const { name, error, pool, addresses, service } = reservation
  if (error) {
    return reader ? `${error.field} is invalid. See the status of the reservation.` : `${error.field}: ${error.message}`
  }
  if (pool !== '' && !table.pool(pool)) {
    return `There is no pool ${quoteUserString(pool)}. Create the pool, or change spec.pool.`
  }

  const excluded = addresses.flatMap((address) => parseIp(address) ?? []).map((ip) => table.getExcluded(ip))
  const vip = excluded.find((item) => item?.kind === 'controlPlane')
  if (vip) return createControlPlaneAddressError(vip).message

  // If several reservations name the same address or the same Service, only the oldest is valid.
  for (const addressOrService of [...addresses, service]) {
    const [oldest] = table.reservations.findReservations(addressOrService)
    if (!oldest || oldest.name === name) continue

    // A message for a Service must not name objects of other tenants.
    const subject =
      reader && addressOrService === service ? describeServiceForTenant(reader, service) : addressOrService
    const other = reader ? describeReservationForTenant(reader, oldest) : `AddressReservation ${oldest.name}`
    return `This reservation and ${other} both name ${subject}. Delete one of the two.`
  }

  for (const ip of parseReservationIps(reservation)) {
    const found = table.findPool(ip)
    if (!found || (found.avoidBuggyIps && isBuggyIp(ip))) {
      return `No pool can assign ${formatIp(ip)}. Add the address to a pool, or change spec.addresses.`
    }
    if (pool !== '' && !table.poolNameMatches(pool, found.name)) {
      return `${formatIp(ip)} belongs to pool ${found.name}. Change spec.pool.`
    }
  }

  return null
}

/**
 * Returns why the Service must not use the reservation, as a phrase that follows the reservation's name, or null if it
 * may.
 */
function checkReservationAccess(
  table: AllocationTable,
  { service, sharing }: AllocationRequest,
  reservation: Reservation,
): string | null {
  const { service: owner, takeFrom, namespaces } = reservation
  if (service.key === owner) return null
  if (!namespaces.includes(service.namespace)) {
    return `is not for namespace ${service.namespace}. An administrator can add the namespace to its spec.namespaces.`
  }

  const isForAnyService = owner === ''
  if (isForAnyService) return null

  // Other Services may only share the addresses, once the owner has them. The source of a move must give them up.
  const mayShareWithOwner =
    isSharing(sharing) && service.key !== takeFrom && isReservationBoundToOwner(table, reservation)
  return mayShareWithOwner ? null : describeOwner(owner, service)
}

/**
 * Returns why the Service must not use a reserved address that the reservation's owner (spec.service) leaves unused, or
 * null if the Service may use it. An example is the IPv6 address of a reservation whose owner has only IPv4.
 *
 * An unused address never causes a sharing conflict. The check therefore tests whether the Service could share the
 * addresses that the owner does have.
 */
function checkSharedOwner(
  table: AllocationTable,
  { service, sharing }: AllocationRequest,
  { reservation: { service: owner }, address }: Readonly<{ reservation: Reservation; address: string }>,
): string | null {
  const allocation = owner === service.key ? null : table.getAllocation(owner)
  if (!allocation || allocation.ips.includes(address)) return null

  const conflict = table.findConflict(service.key, {
    pool: allocation.pool,
    ips: parseReservationIps({ addresses: allocation.ips }),
    sharing,
  })
  return conflict && describeOwner(owner, service)
}

function describeOwner(owner: string, service: Service): string {
  return `belongs to ${describeServiceForTenant(service.key, owner)}. ${formatMoveCommandHint(owner, service)}`
}

/** Returns whether the Service in the reservation's spec.service is allocated any of the reserved addresses. */
export function isReservationBoundToOwner(table: AllocationTable, { service, addresses }: Reservation): boolean {
  return table.getAllocation(service)?.ips.some((address) => addresses.includes(address)) ?? false
}

/**
 * Returns whether the Service in the reservation's spec.service is allocated each reserved address that the source of
 * a move has, which is also true if the source has none. It is not enough that the owner has one reserved address,
 * because it may have had that one before the move.
 */
export function hasOwnerTakenOver(
  table: AllocationTable,
  { service, addresses }: Reservation,
  sourceAddresses: readonly string[],
): boolean {
  const ownerAddresses = table.getAllocation(service)?.ips ?? []
  const addressesToMove = sourceAddresses.filter((address) => addresses.includes(address))
  return addressesToMove.every((address) => ownerAddresses.includes(address))
}

/**
 * Returns the remediation for an allocation error that `kubectl metallb move` would resolve. It names the source
 * Service only within the same namespace.
 */
export function formatMoveCommandHint(from: string, { key }: Pick<Service, 'key'>): string {
  return isInSameNamespace(key, from)
    ? `An administrator can move it with: kubectl metallb move ${formatServiceArgument(from)} ${formatServiceArgument(key)}`
    : `An administrator can move it, and can find its owner with: kubectl metallb explain service ${key}`
}

/**
 * Returns the key of the Service that must give up its addresses because an AddressReservation moves them to the
 * requesting Service, or '' if there is none.
 */
export function getDisplacedService({ service, reservation }: AllocationRequest): string {
  return reservation?.service === service.key ? findPendingMoveSourceService(reservation) : ''
}

/**
 * Returns the key of the Service from which an AddressReservation moves addresses, if that Service still has reserved
 * addresses and all of them are among `ips`. Returns '' otherwise.
 */
export function findServiceToEvict(table: AllocationTable, request: AllocationRequest, ips: readonly Ip[]): string {
  const from = getDisplacedService(request)
  const previous = table.getAllocation(from)?.ips
  if (!previous) return ''

  const newAddresses = new Set(ips.map(formatIp))
  const addressesToMove = previous.filter((address) => request.reservation?.addresses.includes(address))
  const isMove = addressesToMove.length > 0 && addressesToMove.every((address) => newAddresses.has(address))
  return isMove ? from : ''
}

/**
 * Returns whether the address is in the Service's status and was not written there by another controller during this
 * leader's term.
 */
export function hasAddressFromThisController(table: AllocationTable, service: Service, address: string): boolean {
  return getStatusAddresses(service).includes(address) && !table.externallyWritten.has(service.key, address)
}

/**
 * Returns the error if a reservation or a retention for another Service blocks the Service from this address (in
 * canonical form), or null if none does.
 */
export function checkReservedOrRetained(
  table: AllocationTable,
  request: AllocationRequest,
  address: string,
): AllocationError | null {
  const { service } = request
  const [reservation] = table.reservations.findReservations(address)
  const retained = table.reservations.listRetainedRecords(address)
  if (!reservation && retained.length === 0) return null

  // A Service that already has the address keeps it despite a reservation, unless the reservation has moved it away.
  const hasBeenMovedAway =
    reservation &&
    findPendingMoveSourceService(reservation) === service.key &&
    hasOwnerTakenOver(table, reservation, getStatusAddresses(service))
  if (hasAddressFromThisController(table, service, address) && !hasBeenMovedAway) {
    // The Service must stay compatible with the deleted Services that shared the address with it, so that they can get
    // the address back. The sharing parameters in the Service's own retention record identify those Services.
    //
    // A retention record that is incompatible with these parameters is stale and is ignored. This Service cannot have
    // shared the address with that record's Service, so it got the address by other means.
    const ownRecord = table.reservations.getRecord(service.key)
    const formerSharers = ownRecord?.addresses.includes(address)
      ? retained.filter((record) => canShareWithRetainedService(record, ownRecord))
      : []
    return checkRetained(request, address, formerSharers)
  }

  if (reservation) {
    const accessError =
      checkReservationAccess(table, request, reservation) ?? checkSharedOwner(table, request, { reservation, address })
    if (accessError !== null) {
      return {
        code: 'addressReserved',
        message: `${address} is in ${describeReservationForTenant(service.key, reservation)}, which ${accessError}`,
      }
    }
  }

  return checkRetained(request, address, retained)
}

/**
 * Returns the addressRetained error if the request would prevent the Service of one of these retention records from
 * getting its address back.
 */
function checkRetained(
  request: AllocationRequest,
  address: string,
  records: readonly RetentionRecord[],
): AllocationError | null {
  const { service, sharing } = request
  const record = records.find((item) => {
    // A Service may take an address that is retained in its own namespace, or that a reservation moves to it.
    const mayTakeOver =
      item.service.startsWith(`${service.namespace}/`) || item.service === getDisplacedService(request)
    return !mayTakeOver && !canShareWithRetainedService(item, sharing)
  })

  if (!record) return null
  const message = `${address} is retained for ${describeServiceForTenant(service.key, record.service)} until ${formatRetentionExpiry(record)}. ${formatMoveCommandHint(record.service, service)}`
  return { code: 'addressRetained', message }
}

/**
 * Returns whether the former Service for which an address is retained could share it with a Service that has the given
 * sharing key and ports.
 */
export function canShareWithRetainedService(
  record: RetentionRecord,
  sharing: SharingParams | RetentionRecord,
): boolean {
  const other = 'service' in sharing ? parseRecordedConsent(sharing) : sharing
  if (findSharingMismatch(parseRecordedConsent(record), other) !== null) return false
  return !record.ports.some((port) => sharing.ports.includes(port))
}

/**
 * Returns the `backendKey` of a Service's retention record: `SELECTOR[;different][;implicit][;namespaces=A,B]`. The
 * limits that --compatibility puts on sharing are part of this field.
 */
export function formatRecordedBackends({
  backendKey,
  allowsDifferentBackends,
  isImplicit,
  otherNamespaces,
}: SharingParams): string {
  let text = backendKey
  if (allowsDifferentBackends) text += ';different'
  if (isImplicit) text += ';implicit'
  if (otherNamespaces) text += `;namespaces=${otherNamespaces.join()}`
  return text
}

/** Returns the sharing parameters of a retention record. This is the inverse of `formatRecordedBackends`. */
function parseRecordedConsent({ service, sharingKey, backendKey: text }: RetentionRecord): SharingConsent {
  const [, backendKey = text, different, implicit, namespaces] =
    /^([^;]*)(;different)?(;implicit)?(?:;namespaces=(.*))?$/s.exec(text) ?? []
  return {
    namespace: getNamespaceOfServiceKey(service),
    sharingKey,
    backendKey,
    ...(different !== undefined && { allowsDifferentBackends: true }),
    ...(implicit !== undefined && { isImplicit: true }),
    ...(namespaces !== undefined && { otherNamespaces: namespaces.split(',') }),
  }
}
