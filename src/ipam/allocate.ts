// SPDX-License-Identifier: Apache-2.0
/**
 * Selects addresses for a Service that has none, or that lacks one of its two IP families. In order of precedence,
 * these are the requested addresses, the Service's previous addresses, the first usable addresses of the requested
 * pool, or those of the first autoAssign pool that has any. All addresses come from one pool. This file does not modify
 * the allocation table.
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
import { checkNamespaceLabelsSize } from './oversized-objects.ts'
import { checkServiceAllocation, listAutoAssignPoolGroups } from './pool-selection.ts'
import { reusePreviousAddresses } from './previous-address.ts'
import { canShareWithRetainedService } from './reservation-policy.ts'

/**
 * Returns the addresses that a Service without an allocation may claim now, or the allocation error that is most
 * actionable for the user (see allocation-failure-reason.ts).
 */
export function findAllocation(table: AllocationTable, request: AllocationRequest): AllocateResult {
  if (request.chosen) return { ok: true, candidate: request.chosen }

  const now = searchPools(table, request)
  if (now.ok || !table.staleConfig) return now

  const pending = searchPools(table.staleConfig.pending, request)
  return preferStaleConfigError(table, request, { now, pending })
}

/** An allocation of one address, and the other IP family. */
type PartialAllocation = Readonly<{ kept: CandidateAllocation; family: IpFamily }>

/**
 * Returns the allocation `kept`, completed with an address of `family` from the same pool, or the error that prevents
 * that.
 *
 * The first address of a Service elects its Layer 2 owner, so Services that share addresses need the same order. IPv4
 * therefore comes first, as for a new Service. As in MetalLB, the exception is a PreferDualStack Service that has only
 * one address in its status: that address stays first.
 */
export function findSecondAddress(
  table: AllocationTable,
  request: AllocationRequest,
  { kept, family }: PartialAllocation,
): AllocateResult {
  const { service, requested } = request
  const complete = (second: Ip): AllocateResult => {
    const isAppended = family === 'ipv6' || (service.ipFamilyPolicy === 'PreferDualStack' && service.ingress.length < 2)
    return { ok: true, candidate: { ...kept, ips: isAppended ? [...kept.ips, second] : [second, ...kept.ips] } }
  }

  if (requested.ok && requested.ips.length > 0) {
    const found = allocateRequested(table, request, requested.ips)
    const [firstIp] = requested.ips
    return found.ok && firstIp && requested.ips.length === 1 ? complete(firstIp) : found
  }

  const second = chooseSecondAddress(table, request, { kept, family })
  if (second) return complete(second)
  return explainNoFreeAddress(table, { ...request, familySet: family }, table.resolvePoolName(kept.pool).slice(0, 1))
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
  // `checkAddressConflicts` lets a request override a retention in its namespace, but nobody requested this address.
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

function searchPools(table: AllocationTable, request: AllocationRequest): AllocateResult {
  const { service, requested, pool, familySet } = request

  if (table.pools.length === 0) return createAllocateFailure(createNoPoolsError())
  if (!requested.ok) return createAllocateFailure(requested.error)
  const oversized = checkNamespaceLabelsSize(table.pools, service)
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

function allocateFromPool(table: AllocationTable, request: AllocationRequest): AllocateResult {
  const pool = table.pool(request.pool)
  if (!pool) return createAllocateFailure(createUnknownPoolError(request.pool, getNames(table.pools)))

  const pools = table
    .resolvePoolName(pool.name)
    .filter((item) => checkServiceAllocation(item, request.service) === null)
  const mismatch = pools.length === 0 ? checkServiceAllocation(pool, request.service) : null
  if (mismatch !== null) return createAllocateFailure(createPoolExcludesServiceError(pool.name, mismatch))

  return chooseFromPools(table, request, pools) ?? explainNoFreeAddress(table, request, pools)
}

function allocateAutomatically(table: AllocationTable, request: AllocationRequest): AllocateResult {
  const groups = listAutoAssignPoolGroups(table.pools, request.service)

  // Cilium puts Services with one sharing key on one address, even if an earlier pool has a free one.
  if (request.sharing.otherNamespaces) {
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
  const isFull = candidates.some((pool) => hasPoolRequiredFamilies(table, request, pool))
  return isFull ? explainNoFreeAddress(table, request, candidates) : explainNoAutoAssignPool(table, request, candidates)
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
  for (const { name, allocation } of pools) {
    const ips = families.map((family) => table.findFirstUsable(name, family, sharing)).filter((ip) => ip !== null)
    if (ips.length === families.length) {
      const found = { ok: true, candidate: { pool: name, ips, sharing } } as const
      const isLastResort = includesRetained(table, ips) || (!allocation && ips.some(isMeantForOthers))
      if (!isLastResort) return found
      lastResort = pickLeastDisruptive(table, lastResort, found)
    }

    const isBetter = singleFamily === null || (singleFamily.ips[0]?.family !== primary && ips[0]?.family === primary)
    if (ips.length > 0 && isBetter) singleFamily = { pool: name, ips, sharing }
  }

  if (lastResort) return lastResort
  if (singleFamily && service.ipFamilyPolicy === 'PreferDualStack') return { ok: true, candidate: singleFamily }
  return null
}

/**
 * Chooses between the retained addresses of two exhausted pools, by the reassignment order that applies within one
 * pool. `earlier` wins a tie.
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
