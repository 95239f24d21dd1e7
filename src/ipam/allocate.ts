// SPDX-License-Identifier: Apache-2.0
/**
 * Selects addresses for a Service that has none, or that lacks one of its two IP families. In order of precedence,
 * these are the requested addresses, the Service's previous addresses, the first usable addresses of the requested
 * pool, or those of the first autoAssign pool that has any. All addresses come from one pool. Within that pool, an
 * address with the Service's former IPv6 suffix comes first (ipv6-suffix.ts). This file does not modify the allocation
 * table.
 */

import { getNames } from '../model/message-format.ts'
import type { Pool } from '../model/pool/pool.ts'
import { formatIp, type Ip, type IpFamily, parseIp } from '../net/ip.ts'
import {
  type AllocateResult,
  allocateRequested,
  checkAddressConflicts,
  createAllocateFailure,
} from './allocate-requested.ts'
import {
  createNoPoolsError,
  createPoolExcludesServiceError,
  createSingleStackMismatchError,
  createUnknownFamilyError,
  createUnknownPoolError,
} from './allocation-error.ts'
import {
  explainNoAutoAssignPool,
  explainNoFreeAddress,
  hasPoolRequiredFamilies,
  preferStaleConfigError,
} from './allocation-failure-reason.ts'
import type { AllocationRequest } from './allocation-request-types.ts'
import type { AllocationTable, CandidateAllocation } from './allocation-table.ts'
import { isIntendedUse } from './infrastructure-addresses.ts'
import { getPrimaryFamily, listFamilies } from './ip-family.ts'
import { findAddressWithSuffix } from './ipv6-suffix.ts'
import { checkNamespaceLabelsSize } from './oversized-objects.ts'
import { checkServiceAllocation } from './pool-selection.ts'
import { reusePreviousAddresses } from './previous-address.ts'
import { canShareWithRetainedService } from './reservation-policy.ts'

/**
 * Returns the addresses that a Service without an allocation may claim now, or the allocation error that is most
 * actionable for the user (see allocation-failure-reason.ts).
 */
export function findAllocation(table: AllocationTable, request: AllocationRequest): AllocateResult {
  if (request.chosen) return { ok: true, candidate: request.chosen }

  const withActivePools = searchPools(table, request)
  if (withActivePools.ok || !table.staleConfig) return withActivePools

  // A configuration error blocks pool changes. Find out whether those changes would give the Service an address.
  const withPendingPools = searchPools(table.staleConfig.pending, request)
  return preferStaleConfigError(table, request, { now: withActivePools, pending: withPendingPools })
}

/** An allocation of one address, and the other IP family. */
type PartialAllocation = Readonly<{ kept: CandidateAllocation; family: IpFamily }>

/**
 * Adds an address of `family` from the same pool to the allocation `kept`. Returns the completed candidate allocation,
 * or the allocation error.
 *
 * The Layer 2 election uses the first address of a Service, so Services that share addresses must list them in the same
 * order. IPv4 therefore comes first, as for a new Service. As in MetalLB, the exception is a PreferDualStack Service
 * that has only one address in its status: that address stays first.
 */
export function findSecondAddress(
  table: AllocationTable,
  request: AllocationRequest,
  { kept, family }: PartialAllocation,
): AllocateResult {
  const { service, requested } = request
  const completeWith = (second: Ip): AllocateResult => {
    const isExtendingPreferDualStack = service.ipFamilyPolicy === 'PreferDualStack' && service.ingress.length < 2
    const isKeptAddressFirst = family === 'ipv6' || isExtendingPreferDualStack
    const ips = isKeptAddressFirst ? [...kept.ips, second] : [second, ...kept.ips]
    return { ok: true, candidate: { ...kept, ips } }
  }

  if (requested.ok && requested.ips.length > 0) {
    // A request names either only the missing address, or both addresses and thus the whole allocation.
    const found = allocateRequested(table, request, requested.ips)
    const onlyRequestedIp = requested.ips.length === 1 ? requested.ips[0] : undefined
    return found.ok && onlyRequestedIp ? completeWith(onlyRequestedIp) : found
  }

  // A pool may let a Service keep its address although it would not give it a new one.
  const keptPool = table.pool(kept.pool)
  const exclusion = keptPool && checkServiceAllocation(keptPool, service)
  if (exclusion) return createAllocateFailure(createPoolExcludesServiceError(kept.pool, exclusion))

  const second = chooseSecondAddress(table, request, { kept, family })
  if (second) return completeWith(second)

  return explainNoFreeAddress(table, { ...request, familySet: family }, keptPool ? [keptPool] : [])
}

/**
 * Returns an address of `family` to add to the allocation `kept`, or null if its pool has none.
 *
 * Dual-stack Services should share both addresses or neither, so that each address has one Layer 2 owner. If another
 * Service has the kept address too, the other address of that Service (the paired address) is therefore preferred.
 */
function chooseSecondAddress(
  table: AllocationTable,
  request: AllocationRequest,
  { kept, family }: PartialAllocation,
): Ip | null {
  const withSuffix = family === 'ipv6' && findAddressWithSuffix(table, request, kept.pool)
  if (withSuffix) return withSuffix

  // `checkAddressConflicts` lets a Service request an address that is retained for another Service in its namespace.
  // The paired address is not requested, so it needs this stricter check.
  const isRetainedForOther = (ip: Ip) =>
    table.reservations
      .listRetainedRecords(formatIp(ip))
      .some((record) => record.service !== request.service.key && !canShareWithRetainedService(record, kept.sharing))

  const [keptIp] = kept.ips
  const paired = keptIp && findPairedAddress(table, keptIp)
  if (paired && !isRetainedForOther(paired) && checkAddressConflicts(table, request, { ...kept, ips: [paired] }).ok) {
    return paired
  }

  const firstUsable = table.findFirstUsable(kept.pool, family, kept.sharing)
  if (!firstUsable || !findPairedAddress(table, firstUsable)) return firstUsable

  // The first usable address is half of another pair, so an unclaimed address is better.
  return table.findUnclaimed(kept.pool, family) ?? firstUsable
}

/** Returns the other address of the first dual-stack Service that has `ip`, or null if there is no such Service. */
function findPairedAddress(table: AllocationTable, ip: Ip): Ip | null {
  for (const holder of table.listHolders(formatIp(ip))) {
    const other = table.getAllocation(holder)?.ips.find((address) => address !== formatIp(ip))
    if (other) return parseIp(other) ?? null
  }
  return null
}

/** Searches the pools of `table` in the order of precedence that the file header gives. */
function searchPools(table: AllocationTable, request: AllocationRequest): AllocateResult {
  const { service, requested, pool, familySet } = request

  if (table.pools.length === 0) return createAllocateFailure(createNoPoolsError())
  if (!requested.ok) return createAllocateFailure(requested.error)
  const oversized = checkNamespaceLabelsSize(table.selector.unknownNamespaces, service)
  if (oversized) return createAllocateFailure(oversized)
  if (familySet === null) return createAllocateFailure(createUnknownFamilyError(service.headless))

  if (requested.ips.length > 0) return allocateRequested(table, request, requested.ips)
  if (familySet === 'dual' && service.ipFamilyPolicy === 'SingleStack') {
    return createAllocateFailure(createSingleStackMismatchError())
  }

  const candidate = reusePreviousAddresses(table, request)
  if (candidate) return { ok: true, candidate }
  return pool === '' ? allocateAutomatically(table, request) : allocateFromPool(table, request)
}

/**
 * Chooses addresses from the pool that the Service requests by name. One name can stand for several pools, because a
 * pool may overlap others through the annotation metallb.io/replaces. The named pool is tried first.
 */
function allocateFromPool(table: AllocationTable, request: AllocationRequest): AllocateResult {
  const namedPool = table.pool(request.pool)
  if (!namedPool) return createAllocateFailure(createUnknownPoolError(request.pool, getNames(table.pools)))

  const namedAndOverlapping = table.resolvePoolName(namedPool.name)
  const allowedPools = namedAndOverlapping.filter((pool) => checkServiceAllocation(pool, request.service) === null)
  if (allowedPools.length === 0) {
    const reason = checkServiceAllocation(namedPool, request.service)
    if (reason !== null) return createAllocateFailure(createPoolExcludesServiceError(namedPool.name, reason))
  }

  return chooseFromPools(table, request, allowedPools) ?? explainNoFreeAddress(table, request, allowedPools)
}

/**
 * Chooses addresses for a Service that requests no pool. Tries the autoAssign pools in groups: first those whose
 * serviceAllocation selects the Service, then the unrestricted ones. An address that is retained for another Service is
 * taken only if no group has any other.
 */
function allocateAutomatically(table: AllocationTable, request: AllocationRequest): AllocateResult {
  const groups = table.selector.listAutoAssignGroups(request.service)

  // Cilium puts Services with one sharing key on one address, even if an earlier pool has a free one. Only Cilium's
  // sharing key comes with a list of other namespaces.
  const hasCiliumSharingKey = request.sharing.otherNamespaces !== undefined
  if (hasCiliumSharingKey) {
    for (const pool of groups.flat()) {
      const found = chooseFromPools(table, request, [pool])
      if (found?.ok && found.candidate.ips.some((ip) => table.isAllocated(formatIp(ip)))) return found
    }
  }

  let lastResort: AllocateResult | null = null
  for (const group of groups) {
    const found = chooseFromPools(table, request, group)
    if (found?.ok && !includesRetained(table, found.candidate.ips)) return found
    lastResort = pickLeastDisruptive(table, lastResort, found)
  }
  if (lastResort) return lastResort

  const candidates = groups.flat()
  const areExhausted = candidates.some((pool) => hasPoolRequiredFamilies(table, request, pool))
  if (areExhausted) return explainNoFreeAddress(table, request, candidates)
  return explainNoAutoAssignPool(table, request, candidates)
}

/**
 * Returns addresses from one of `pools`, or null if none of them can serve the Service. In order of preference:
 *
 * 1. The first pool that has an address of each of the Service's IP families.
 * 2. As a last resort, such a pool whose addresses are retained for other Services, or are those of an infrastructure
 *    host (a dedicated pool, see infrastructure-addresses.ts) while nothing shows that the pool is for this Service.
 * 3. For PreferDualStack only, a single address, preferably of the Service's primary family.
 *
 * Hints that another host uses an address do not affect the choice of the pool.
 */
function chooseFromPools(
  table: AllocationTable,
  request: AllocationRequest,
  pools: readonly Pool[],
): AllocateResult | null {
  const { service, sharing, familySet } = request
  const families = familySet === null ? [] : listFamilies(familySet)
  const primary = getPrimaryFamily(service.ipFamilies)
  const isMeantForOthers = (ip: Ip) => {
    const excluded = table.getExcluded(ip)
    return excluded?.isDedicated && !isIntendedUse(excluded, service)
  }

  let lastResort: AllocateResult | null = null
  let singleFamily: CandidateAllocation | null = null
  for (const { name, allocation: serviceAllocation } of pools) {
    const ips = families.flatMap((family) => chooseFromPool(table, request, { pool: name, family }) ?? [])

    const hasAllFamilies = ips.length === families.length
    if (hasAllFamilies) {
      const found = { ok: true, candidate: { pool: name, ips, sharing } } as const
      const isLastResort = includesRetained(table, ips) || (!serviceAllocation && ips.some(isMeantForOthers))
      if (!isLastResort) return found
      lastResort = pickLeastDisruptive(table, lastResort, found)
    }

    const isFirstOfPrimaryFamily: boolean = ips[0]?.family === primary && singleFamily?.ips[0]?.family !== primary
    if (ips.length > 0 && (singleFamily === null || isFirstOfPrimaryFamily)) singleFamily = { pool: name, ips, sharing }
  }

  if (lastResort) return lastResort
  if (singleFamily && service.ipFamilyPolicy === 'PreferDualStack') return { ok: true, candidate: singleFamily }
  return null
}

/** Returns the address of one IP family that a pool offers to a Service without addresses, or null if it has none. */
function chooseFromPool(
  table: AllocationTable,
  request: AllocationRequest,
  { pool, family }: Readonly<{ pool: string; family: IpFamily }>,
): Ip | null {
  const { sharing } = request
  const withSuffix = findAddressWithSuffix(table, request, pool)
  if (!withSuffix) return table.findFirstUsable(pool, family, sharing)
  if (family === 'ipv6') return withSuffix

  // The suffix decides with which Services this one shares, so its IPv4 address must follow.
  return chooseSecondAddress(table, request, { kept: { pool, ips: [withSuffix], sharing }, family })
}

/**
 * Chooses between two candidates that take retained addresses from different exhausted pools. The order of preference
 * is the same as for the retained addresses within one pool. `earlier` wins a tie.
 */
function pickLeastDisruptive(
  table: AllocationTable,
  earlier: AllocateResult | null,
  later: AllocateResult | null,
): AllocateResult | null {
  if (!earlier?.ok || !later?.ok) return earlier ?? later
  return table.getReassignmentCost(later.candidate) < table.getReassignmentCost(earlier.candidate) ? later : earlier
}

function includesRetained(table: AllocationTable, ips: CandidateAllocation['ips']): boolean {
  return ips.some((ip) => table.reservations.listRetainedRecords(formatIp(ip)).length > 0)
}
