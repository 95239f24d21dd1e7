// SPDX-License-Identifier: Apache-2.0
/**
 * Decides which of the addresses in its status a Service may keep (rules 1 to 11 in converge-service.ts). This file
 * only reads the allocation table, so that after a restart all Services can be validated before any address is
 * allocated.
 */

import { FLEET_ADDRESS_ANNOTATION } from '../model/fleet/fleet-annotations.ts'
import type { Service } from '../model/service/service.ts'
import { formatIp, type Ip, isSameIp, parseIp } from '../net/ip.ts'
import {
  type AllocateResult,
  allocateRequested,
  checkAddressConflicts,
  createAllocateFailure,
  validateAgainstPools,
} from './allocate-requested.ts'
import {
  type AllocationError,
  createNoClusterIpsError,
  createNotEnoughClusterIpsError,
  createUnknownFamilyError,
  formatIpList,
  type RedactableMessage,
  wrapMessage,
} from './allocation-error.ts'
import { isAutomaticRequest, parseAllocationRequest } from './allocation-request.ts'
import type { AllocationRequest } from './allocation-request-types.ts'
import type { AllocationTable, CandidateAllocation } from './allocation-table.ts'
import { toFamilySet } from './ip-family.ts'
import { hasAddressFromThisController, hasServiceLeftReservedAddresses } from './reservation-policy.ts'

/** A Kubernetes Event to record on a Service. */
export type ServiceEvent = Readonly<{ type: 'Normal' | 'Warning'; reason: string }> & RedactableMessage

/** Result of validating the addresses in a Service's status. */
export type ExistingAddressValidationResult = Readonly<{
  /**
   * Addresses that the Service keeps, or null if all its addresses are cleared. A Service with two addresses may keep
   * only one.
   */
  kept: CandidateAllocation | null
  events: readonly ServiceEvent[]
  /**
   * True if the Service must not be allocated any further address. `error` then gives the reason, or is null if the
   * Service needs no address.
   */
  isFinal: boolean
  error: AllocationError | null
  /**
   * Pools in which freed capacity could resolve the error of a Service that keeps its addresses. Absent if there are
   * none.
   */
  waitsFor?: readonly string[]
}>

const CLEARED: ExistingAddressValidationResult = { kept: null, events: [], isFinal: true, error: null }

/**
 * Validates the addresses in a Service's status against its spec and the configuration (rules 1 to 11 in
 * converge-service.ts). The result is valid until the allocation table changes.
 */
export function validateExistingAddresses(
  table: AllocationTable,
  request: AllocationRequest,
): ExistingAddressValidationResult {
  const { service, familySet, requested } = request
  if (service.type !== 'LoadBalancer') return CLEARED // Rule 1.
  if (table.pools.length === 0) return { ...CLEARED, isFinal: false } // Rule 2; allocate.ts reports the error.
  if (service.clusterFamilies.length === 0 && !service.headless) {
    const error = createNoClusterIpsError() // Rule 3.
    return { ...CLEARED, error, events: [createAllocationFailedEvent(service.key, error)] }
  }

  const clusterIPs = service.headless ? 1 : service.clusterFamilies.length
  if (service.ipFamilyPolicy === 'RequireDualStack' && clusterIPs < 2) {
    const error = createNotEnoughClusterIpsError(clusterIPs) // Rule 5.
    return { ...CLEARED, error, events: [createWarningEvent('not enough clusterips', error.message)] }
  }

  const { kept, events } = validateStatusAddresses(table, request)
  if (familySet === null && hasIngressIp(service)) {
    // Rule 7: the cluster IPs have no valid family, so the Service keeps what the pools allow and gets nothing new.
    return { kept, events, isFinal: true, error: createUnknownFamilyError(service.headless) }
  }

  // Rule 10: if the request is invalid or cannot be met, report it and keep the current addresses.
  if (!requested.ok) return rejectRequest(service, { kept, events }, createAllocateFailure(requested.error))
  if (!kept) return { kept, events, isFinal: false, error: null }
  const failure =
    checkOutdated(table, request, kept) ?? checkUnmetRequest(table, request, { kept, requested: requested.ips })
  if (failure) return rejectRequest(service, { kept, events }, failure)

  // Rule 11: release the addresses that the Service no longer requests.
  const ips = filterByRequest(table, request, { kept, requested: requested.ips })
  return { kept: ips.length > 0 ? { ...kept, ips } : null, events, isFinal: false, error: null }
}

/** Returns the result for a Service whose request cannot be honored. The Service keeps `kept` and gets nothing more. */
function rejectRequest(
  service: Service,
  { kept, events }: Pick<ExistingAddressValidationResult, 'kept' | 'events'>,
  { error, waitsFor }: AllocateFailure,
): ExistingAddressValidationResult {
  const message = error.code === 'objectTooLarge' ? error.message : `The address request is ignored. ${error.message}`
  const event = kept
    ? createWarningEvent('LoadBalancerFailed', message)
    : createAllocationFailedEvent(service.key, error)
  return { kept, events: [...events, event], isFinal: true, error, waitsFor }
}

type AllocateFailure = AllocateResult & { ok: false }
type KeptAndRequested = Readonly<{ kept: CandidateAllocation; requested: readonly Ip[] }>

/**
 * Returns why a Service cannot get the address that a GlobalService, an AddressReservation or the annotation of another
 * load balancer requests for it. Returns null if the Service can get the address, or if there is no such request.
 *
 * Clients use the current address, so the Service moves only once the new address is available. A request in MetalLB's
 * way is not checked here: as in MetalLB, the Service releases the old address immediately. The exception is a request
 * that merely omits one of the Service's two addresses.
 */
function checkUnmetRequest(
  table: AllocationTable,
  request: AllocationRequest,
  { kept, requested }: KeptAndRequested,
): AllocateFailure | null {
  const isRequestedInOtherWay = isChosenByOtherObject(request) || request.foreignAnnotation
  const omitsOneOfTwoAddresses =
    requested.length < kept.ips.length && requested.some((ip) => kept.ips.some((keptIp) => isSameIp(ip, keptIp)))
  if (!isRequestedInOtherWay && !omitsOneOfTwoAddresses) return null

  const found = allocateRequested(table, request, requested)
  return found.ok ? null : found
}

/** Returns whether a GlobalService or an AddressReservation chooses the address of the Service. */
function isChosenByOtherObject({ service, reservation }: AllocationRequest): boolean {
  return service.annotations[FLEET_ADDRESS_ANNOTATION] !== undefined || reservation !== undefined
}

/**
 * Returns an error if the reservation is out of date, because another controller, such as MetalLB, has since moved the
 * Service to a different address. Clients now use that address, so the reservation must not move the Service back.
 * Returns null if the reservation is up to date, or if the Service itself requests the reserved address.
 */
function checkOutdated(
  table: AllocationTable,
  { service, reservation }: AllocationRequest,
  kept: CandidateAllocation,
): AllocateFailure | null {
  if (!reservation) return null

  const held = kept.ips.map(formatIp).filter((address) => hasAddressFromThisController(table, service, address))
  if (!hasServiceLeftReservedAddresses(reservation, service.key, held)) return null

  // Parsing without the table leaves the reservation out, and gives only what the Service itself requests.
  const ownRequest = parseAllocationRequest(service).requested
  if (!isAutomaticRequest(ownRequest)) return null

  const reserved = reservation.addresses.join()
  return createAllocateFailure({
    code: 'invalidReservation',
    message: `AddressReservation ${reservation.name} is out of date. The Service had ${reserved}, and another controller has since assigned it ${held.join()}. To go back, request ${reserved} with the annotation metallb.io/loadBalancerIPs. Otherwise, stop using the reservation.`,
  })
}

/**
 * Returns the addresses in a Service's status that it may keep, and the resulting Events. Applies rules 4 and 6 to 9 of
 * the address validation rules in converge-service.ts.
 */
export function validateStatusAddresses(
  table: AllocationTable,
  request: AllocationRequest,
): Pick<ExistingAddressValidationResult, 'kept' | 'events'> {
  const { service, pool, familySet } = request
  if (!hasIngressIp(service)) return { kept: null, events: [] } // Rule 6.

  const events: ServiceEvent[] = []
  const ips = parseIngressIps(service) // Rule 4.
  const currentFamilySet = ips && toFamilySet(ips.map(({ family }) => family))
  if (!ips || !currentFamilySet) {
    const texts = service.ingress.map(({ ip }) => ip).filter((ip) => ip !== '')
    events.push(
      createWarningEvent(
        'nolbIPsIPFamily',
        `${formatIpList(texts)} in the status is neither one address nor one of each family`,
      ),
    )
  }
  if (familySet === null) {
    events.push(createWarningEvent('noclusterIPsIPFamily', createUnknownFamilyError(service.headless).message))
  }
  if (!ips || !currentFamilySet) return { kept: null, events }

  // Rule 7: drop an address whose family the Service does not have. This uses the families of the cluster IPs, because
  // `familySet` may be narrowed to the family of a reservation that the Service does not get.
  const usable = ips.filter(({ family }) => familySet === null || service.clusterFamilies.includes(family))
  if (usable.length === 0) return { kept: null, events }

  // Rule 8: drop an address that the pools or other Services no longer allow. If the Service cannot keep its addresses
  // together, each address is judged by itself.
  const together = checkAddressesAllowed(table, request, usable)
  if (!together.ok) {
    const describe = (cause: string) => `${service.key} cannot keep its address: ${cause}`
    events.push({ type: 'Normal', reason: 'ClearAssignment', ...wrapMessage(together.error, describe) })
  }
  const results = together.ok ? [together] : usable.map((ip) => checkAddressesAllowed(table, request, [ip]))
  const allowed = results.flatMap((result) => (result.ok ? result.candidate : []))

  // Rule 9: keep the first allowed candidate that is in the requested pool. The pool does not matter if the Service
  // requests none, or if it could get no other address because its cluster IPs are invalid. If another object chooses
  // the address, rule 10 decides.
  const acceptsAnyPool = pool === '' || familySet === null || isChosenByOtherObject(request)
  const kept = allowed.find((candidate) => acceptsAnyPool || table.poolNameMatches(pool, candidate.pool))
  return { kept: kept ?? null, events }
}

/** Checks that the pools allow the Service to have these addresses, and that no other claim conflicts with them. */
function checkAddressesAllowed(table: AllocationTable, request: AllocationRequest, ips: readonly Ip[]): AllocateResult {
  const validated = validateAgainstPools(table, request, ips)
  return validated.ok ? checkAddressConflicts(table, request, validated.candidate) : validated
}

/**
 * Returns whether the Service's status contains an IP address, even an invalid one. Hostname-only entries are ignored.
 */
export function hasIngressIp({ ingress }: Service): boolean {
  return ingress.some(({ ip }) => ip !== '')
}

/** Parses the IP addresses in the Service's status. Returns null if any of them is invalid. */
function parseIngressIps({ ingress }: Service): readonly Ip[] | null {
  const ips = ingress.filter(({ ip }) => ip !== '').map(({ ip }) => parseIp(ip))
  return ips.every((ip) => ip !== undefined) ? ips : null
}

/**
 * Returns those of the Service's addresses that fit its request. A single-family reservation in the same pool does not
 * affect an address of the other family.
 */
function filterByRequest(
  table: AllocationTable,
  { reservation }: AllocationRequest,
  { kept, requested }: KeptAndRequested,
): readonly Ip[] {
  const hasNoAddressRequest = requested.length === 0
  if (hasNoAddressRequest) return kept.ips

  const isRequested = (held: Ip) => requested.some((ip) => isSameIp(ip, held))
  const isOutsideReservedFamily = ({ family }: Ip) =>
    reservation && requested.every((ip) => ip.family !== family && table.findPool(ip)?.name === kept.pool)
  return kept.ips.filter((held) => isOutsideReservedFamily(held) || isRequested(held))
}

/** Returns the AllocationFailed event for a Service that gets no address. */
export function createAllocationFailedEvent(key: string, error: AllocationError): ServiceEvent {
  return createErrorEvent('AllocationFailed', error, (cause) => `Failed to allocate IP for ${key}: ${cause}`)
}

/** Returns a Warning event whose message contains that of an allocation error. */
export function createErrorEvent(
  reason: string,
  error: RedactableMessage,
  describe: (cause: string) => string,
): ServiceEvent {
  return { type: 'Warning', reason, ...wrapMessage(error, describe) }
}

/** Returns a Service event of type Warning. */
export function createWarningEvent(reason: string, message: string): ServiceEvent {
  return { type: 'Warning', reason, message }
}

/** Returns a Service event of type Normal. */
export function createNormalEvent(reason: string, message: string): ServiceEvent {
  return { type: 'Normal', reason, message }
}
