// SPDX-License-Identifier: Apache-2.0
/**
 * Gives a Service without addresses its previous addresses, as far as it may still use them. This file does not modify
 * the allocation table.
 */
import { formatIp, type Ip } from '../net/ip.ts'
import { type AllocateResult, allocateRequested, createAllocateFailure } from './allocate-requested.ts'
import { createAutoAssignOffError } from './allocation-error.ts'
import { isAutomaticRequest } from './allocation-request.ts'
import type { AllocationRequest } from './allocation-request-types.ts'
import type { AllocationTable, CandidateAllocation } from './allocation-table.ts'
import { describeExcludedAddress, isServiceThePeerOrNameServer, isWithheld } from './infrastructure-addresses.ts'
import { listFamilies } from './ip-family.ts'
import { findAddressWithSuffix } from './ipv6-suffix.ts'
import { isAutoAssignable } from './pool-selection.ts'
import { parseReservationIps } from './reservation-policy.ts'
import { createErrorEvent, type ServiceEvent } from './validate-existing-addresses.ts'

/**
 * Returns the previous addresses that the Service can reuse, without those that are ruled out because another host
 * appears to use them. Returns null if there are none.
 */
export function findReusableAddresses(table: AllocationTable, request: AllocationRequest): CandidateAllocation | null {
  const candidate = findPreviousAddresses(table, request)
  if (!candidate) return null

  const ips = candidate.ips.filter((ip) => !isAvoided(table, request, ip))
  return ips.length > 0 ? { ...candidate, ips } : null
}

/**
 * Returns an allocation of the Service's previous addresses, completed with a new address for any missing IP family.
 * Returns null if there are no previous addresses to reuse, or if a required family stays missing.
 *
 * If another host appears to use a previous address, that address is replaced with one from the same pool. An
 * unverified hint therefore does not decide which pool the Service gets.
 */
export function reusePreviousAddresses(table: AllocationTable, request: AllocationRequest): CandidateAllocation | null {
  const { service, familySet, sharing } = request
  const candidate = findPreviousAddresses(table, request)
  if (!candidate || familySet === null) return null

  const families = listFamilies(familySet)
  const ips = families.flatMap((family) => {
    const previous = candidate.ips.find((ip) => ip.family === family)
    if (!previous) {
      const withSuffix = family === 'ipv6' ? findAddressWithSuffix(table, request, candidate.pool) : null
      return withSuffix ?? table.findFirstUsable(candidate.pool, family, sharing) ?? []
    }
    if (!isAvoided(table, request, previous)) return previous

    // A hint is not proof, so the previous address is still used if the pool has no replacement.
    return table.findUnclaimed(candidate.pool, family) ?? previous
  })

  const hasAllFamilies = ips.length === families.length
  return hasAllFamilies || service.ipFamilyPolicy === 'PreferDualStack' ? { ...candidate, ips } : null
}

/**
 * Returns the previous addresses that the Service could reuse if hints that other hosts use them were ignored, or null
 * if there are none.
 */
export function findPreviousAddresses(table: AllocationTable, request: AllocationRequest): CandidateAllocation | null {
  const candidates = listPreviousIps(table, request).flatMap((ip) => {
    const found = validatePreviousAddress(table, request, ip)
    return found.ok ? found.candidate : []
  })

  const [first] = candidates
  if (!first) return null

  // All addresses of a Service come from one pool.
  const ips = candidates.filter(({ pool }) => pool === first.pool).flatMap((candidate) => candidate.ips)
  return { ...first, ips }
}

/**
 * Returns whether an in-use hint rules out a previous address. A hint is not proof, so it rules out neither a retained
 * address nor one that the Service would share with another Service.
 */
function isAvoided(table: AllocationTable, request: AllocationRequest, ip: Ip): boolean {
  return table.getExcluded(ip)?.kind === 'hint' && !isRetainedOrShared(table, request, ip)
}

function isRetainedOrShared(table: AllocationTable, { service }: AllocationRequest, ip: Ip): boolean {
  return table.reservations.getRecord(service.key)?.state === 'Retained' || table.isAllocated(formatIp(ip))
}

/** Returns a warning event if the Service is assigned `ips` although a different address was retained for it. */
export function buildRetainedAddressLostEvents(
  table: AllocationTable,
  request: AllocationRequest,
  ips: readonly Ip[],
): readonly ServiceEvent[] {
  if (table.reservations.getRecord(request.service.key)?.state !== 'Retained') return []

  const lost = listPreviousIps(table, request).find((ip) => !ips.map(formatIp).includes(formatIp(ip)))
  if (!lost) return []

  // If the retained address passes validation, only one reason remains why the Service did not get it: the Service
  // needs both IP families, and the pool could not provide the other family.
  const found = validatePreviousAddress(table, request, lost)
  const error = found.ok ? { message: 'Its pool has no address of the other family.' } : found.error
  const describe = (cause: string) => `${formatIp(lost)} was retained for this Service, but cannot be reused: ${cause}`
  return [createErrorEvent('retainedAddressLost', error, describe)]
}

function listPreviousIps(table: AllocationTable, { service, requested, familySet }: AllocationRequest): readonly Ip[] {
  const record = table.reservations.getRecord(service.key)
  if (!record || !isAutomaticRequest(requested) || familySet === null) return []
  return parseReservationIps(record).filter(({ family }) => listFamilies(familySet).includes(family))
}

/**
 * Checks whether the Service may get one of its previous addresses back. The rules are those for a requested address,
 * and stricter: the Service has not asked for it, so it must also be an address that could be assigned automatically.
 * A Service for which the address is retained is exempt from some of the stricter rules.
 */
function validatePreviousAddress(table: AllocationTable, request: AllocationRequest, ip: Ip): AllocateResult {
  const { service, sharing } = request
  const isRetained = table.reservations.getRecord(service.key)?.state === 'Retained'

  const excluded = table.getExcluded(ip)
  if (excluded && isWithheld(excluded)) {
    // One speaker's report must not take away a retained or shared address.
    const mayIgnore = excluded.isReported && isRetainedOrShared(table, request, ip)
    if (!mayIgnore && !isServiceThePeerOrNameServer(excluded, service)) {
      return createAllocateFailure({ code: 'addressInUse', message: describeExcludedAddress(excluded) })
    }
  }

  // A Service does not get its previous address back if the address is reserved, or is retained only for other
  // Services. A Service with a sharing key is exempt from this check, because `allocateRequested` decides whether it
  // may share the address.
  const reserved = isRetained ? undefined : table.reservations.getAddressState(formatIp(ip))
  if (reserved && sharing.key === '') {
    return createAllocateFailure({ code: 'addressRetained', message: `${formatIp(ip)} is ${reserved.description}.` })
  }

  const pool = table.findPool(ip)
  const requestsPool = request.pool !== ''
  const mayUsePool = isRetained || requestsPool || (pool !== undefined && isAutoAssignable(pool, service))
  if (!mayUsePool) {
    return createAllocateFailure(createAutoAssignOffError(pool ? [pool.name] : []))
  }

  return allocateRequested(table, { ...request, familySet: ip.family }, [ip])
}
