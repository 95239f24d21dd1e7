// SPDX-License-Identifier: Apache-2.0

import { endSentence } from '../lib/sentences.ts'
import { describeServiceForTenant } from '../model/service/tenant-redaction.ts'
import { formatIp, type Ip } from '../net/ip.ts'
import {
  type AllocationError,
  createAddressesInTwoPoolsError,
  createAddressInNoPoolError,
  createAddressOfOtherControllerError,
  createBuggyIpError,
  createControlPlaneAddressError,
  createFamilyMismatchError,
  createPoolExcludesServiceError,
  createPoolMismatchError,
  createSharingConflictError,
  wrapMessage,
} from './allocation-error.ts'
import type { AllocationRequest } from './allocation-request-types.ts'
import type { AllocationTable, CandidateAllocation } from './allocation-table.ts'
import { isBuggyIp } from './free-ranges.ts'
import { isDeniedAsVip } from './infrastructure-addresses.ts'
import { toFamilySet } from './ip-family.ts'
import { isSharing } from './ip-sharing.ts'
import { checkServiceAllocation } from './pool-selection.ts'
import {
  checkReservedOrRetained,
  findServiceToEvict,
  formatMoveCommandHint,
  isStatusAddressIgnored,
} from './reservation-policy.ts'
import { getStatusAddresses } from './service-address-index.ts'

/** Result of an address search: a candidate allocation that the Service may claim now, or the allocation error. */
export type AllocateResult =
  | Readonly<{ ok: true; candidate: CandidateAllocation }>
  /** `waitsFor` names the pools in which freed capacity could resolve the error. */
  | Readonly<{ ok: false; error: AllocationError; waitsFor: readonly string[] }>

/**
 * Wraps an allocation error as the failed result of an address search. `waitsFor` names the pools in which freed
 * capacity could resolve the error, if any.
 */
export function createAllocateFailure(
  error: AllocationError,
  waitsFor: readonly string[] = [],
): AllocateResult & { ok: false } {
  return { ok: false, error, waitsFor }
}

/**
 * Checks that the configuration allows the Service to use exactly these addresses. None may be denied as the VIP of the
 * API server. All must be in one pool, and must satisfy its avoidBuggyIPs and serviceAllocation. The pool's autoAssign
 * is ignored. Returns the candidate allocation or the error.
 */
export function validateAgainstPools(
  table: AllocationTable,
  { service, sharing }: AllocationRequest,
  ips: readonly Ip[],
): AllocateResult {
  for (const ip of ips) {
    const excluded = table.getExcluded(ip)
    if (excluded && isDeniedAsVip(excluded, getStatusAddresses(service).includes(formatIp(ip)))) {
      return createAllocateFailure(createControlPlaneAddressError(excluded))
    }
  }

  const pools = ips.map((ip) => table.findPool(ip))
  const outsidePools = ips.filter((_, i) => !pools[i])
  const [pool] = pools
  if (!pool || outsidePools.length > 0) return createAllocateFailure(createAddressInNoPoolError(ips, outsidePools))

  if (pools.some((other) => other !== pool)) {
    const names = pools.map((other) => other?.name ?? '')
    return createAllocateFailure(createAddressesInTwoPoolsError(ips, names))
  }

  const buggy = pool.avoidBuggyIps ? ips.find(isBuggyIp) : undefined
  if (buggy) return createAllocateFailure(createBuggyIpError(buggy, pool.name))

  const isHolder = () => ips.every((ip) => getStatusAddresses(service).includes(formatIp(ip)))
  const mismatch = checkServiceAllocation(pool, service, isHolder)
  if (mismatch !== null) return createAllocateFailure(createPoolExcludesServiceError(pool.name, mismatch, ips))

  return { ok: true, candidate: { pool: pool.name, ips, sharing } }
}

/**
 * Checks that the addresses proposed for a Service do not conflict with other Services that use them, with reservations
 * or with retained addresses.
 *
 * An address that another controller wrote into a Service status is never offered for sharing. A Service that already
 * has the address keeps it, because a tenant's Gateway could otherwise evict other Services. If the address is reserved
 * or retained, the other controller's write does not block the owner of the address either.
 */
export function checkAddressConflicts(
  table: AllocationTable,
  request: AllocationRequest,
  candidate: CandidateAllocation,
): AllocateResult {
  const { service, reservation } = request

  for (const address of candidate.ips.map(formatIp)) {
    const foreignUser = table
      .listUnmanagedUsers(address)
      .find((other) => other !== service.key && !isStatusAddressIgnored(table, other, address))
    if (foreignUser !== undefined && !getStatusAddresses(service).includes(address)) {
      const error = createAddressOfOtherControllerError(service.key, address, foreignUser)
      return createAllocateFailure(error, [candidate.pool])
    }

    const reservationError = checkReservedOrRetained(table, request, address)
    if (reservationError) return createAllocateFailure(reservationError, [candidate.pool])
  }

  // A Service from which a reservation moves the addresses is about to give them up, so it causes no conflict.
  const evictedService = findServiceToEvict(table, request, candidate.ips)
  const conflict = table.findConflict(service.key, candidate, evictedService)
  if (!conflict) return { ok: true, candidate }

  const isReservedForAnyService = reservation?.service === ''
  if (!isReservedForAnyService || isSharing(candidate.sharing) || conflict.type === 'port') {
    return createAllocateFailure(createSharingConflictError(service.key, candidate.sharing, conflict), [candidate.pool])
  }

  // The reservation names no Service, and another Service got the address first. This Service does not want to share,
  // so advise moving the address instead of setting a sharing key.
  const [user = ''] = conflict.users
  const message = `${formatIp(conflict.ip)} of AddressReservation ${reservation.name} is in use by ${describeServiceForTenant(service.key, user)}. ${formatMoveCommandHint(user, service)}`
  return createAllocateFailure({ code: 'addressInUse', message }, [candidate.pool])
}

/**
 * Returns a candidate allocation of exactly the requested addresses, or the error that prevents it. The addresses must
 * also match the Service's IP families and its requested pool.
 */
export function allocateRequested(
  table: AllocationTable,
  request: AllocationRequest,
  ips: readonly Ip[],
): AllocateResult {
  const found = checkRequested(table, request, ips)
  if (found.ok || !request.foreignAnnotation) return found

  const text = wrapMessage(
    found.error,
    (message) => `${endSentence(message)} The request is in annotation ${request.foreignAnnotation}.`,
  )
  return { ...found, error: { ...found.error, ...text } }
}

function checkRequested(table: AllocationTable, request: AllocationRequest, ips: readonly Ip[]): AllocateResult {
  const { pool, familySet } = request
  if (familySet !== null && toFamilySet(ips.map(({ family }) => family)) !== familySet) {
    return createAllocateFailure(createFamilyMismatchError(ips, familySet))
  }

  const validated = validateAgainstPools(table, request, ips)
  if (!validated.ok) return validated
  const { candidate } = validated

  if (pool !== '' && !table.poolNameMatches(pool, candidate.pool)) {
    return createAllocateFailure(createPoolMismatchError(ips, { actualPool: candidate.pool, requestedPool: pool }))
  }

  return checkAddressConflicts(table, request, candidate)
}
