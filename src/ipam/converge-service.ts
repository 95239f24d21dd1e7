// SPDX-License-Identifier: Apache-2.0
/**
 * Reconciles the addresses of one Service with its spec and the configuration, like MetalLB's convergeBalancer. The
 * Service's status determines its current addresses, and the allocation table those of other Services. The rules apply
 * in this order (validate-existing-addresses.ts implements rules 1 to 11; "clear" releases all addresses):
 *
 *    1 The type is not LoadBalancer: clear.
 *    2 There are no pools: clear.
 *    3 There is no cluster IP: clear.
 *    4 Read the addresses from the status.
 *    5 RequireDualStack with fewer than two cluster IPs: clear.
 *    6 The status has no address: clear.
 *    7 An address has none of the IP families of the cluster IPs: release it.
 *    8 An address is no longer allowed: release it. Of two addresses in different pools, the first stays.
 *    9 Another pool is requested: clear, unless a GlobalService or a reservation chooses the address.
 *   10 The request is invalid: report it, and keep the addresses.
 *   11 Other addresses are requested: release the current addresses that are not requested.
 *   12 A dual-stack Service has one address: add one of the other family from the same pool. If there is none, keep the
 *      one address, and report the cause in the condition unless the Service has PreferDualStack and requests none.
 *   13 No address is left: allocate, preferring the previous addresses.
 *
 * Unlike in MetalLB, rules 7, 8 and 11 judge each address by itself. Also unlike in MetalLB, rule 12 requires cluster
 * IPs of both families, because the next reconcile would otherwise remove the second address again. If the cluster IPs
 * have no valid family (rule 7), the Service keeps only addresses that rule 8 allows.
 *
 * Rule 10 also applies to two kinds of request if the Service cannot get the requested addresses. The first kind names
 * only one of the Service's two addresses. The second kind comes from a GlobalService, a reservation or another load
 * balancer's annotation.
 */

import { joinClauses } from '../model/message-format.ts'
import { checkCompatibleAnnotations } from '../model/service/foreign-address-annotations.ts'
import type { Service } from '../model/service/service.ts'
import {
  ALLOCATED_FROM_POOL_ANNOTATION_NAME,
  ANNOTATION_PREFIX,
  findUnknownAnnotations,
  isDeprecatedAnnotation,
} from '../model/service/service-annotations.ts'
import { formatIp, getOtherFamily, IP_FAMILY_NAMES, type Ip, isSameIp } from '../net/ip.ts'
import { findAllocation, findSecondAddress } from './allocate.ts'
import { type AllocationError, createNotConfiguredError, formatIpList } from './allocation-error.ts'
import { isAutomaticRequest, parseAllocationRequest } from './allocation-request.ts'
import type { AllocationRequest } from './allocation-request-types.ts'
import type { Allocation, AllocationTable, CandidateAllocation } from './allocation-table.ts'
import { describeExcludedAddress, type ExcludedAddress, isIntendedUse } from './infrastructure-addresses.ts'
import { buildRetainedAddressLostEvents } from './previous-address.ts'
import { findServiceToEvict } from './reservation-policy.ts'
import {
  createAllocationFailedEvent,
  createErrorEvent,
  createNormalEvent,
  createWarningEvent,
  type ExistingAddressValidationResult,
  type ServiceEvent,
  validateExistingAddresses,
} from './validate-existing-addresses.ts'

/**
 * Service annotation that names the pool of the allocated addresses. The controller writes it together with the
 * addresses.
 */
export const ALLOCATED_FROM_POOL_ANNOTATION = ANNOTATION_PREFIX + ALLOCATED_FROM_POOL_ANNOTATION_NAME

/** Result of reconciling the addresses of one Service. */
export type ConvergeResult = Readonly<{
  /** The Service's allocation after reconciling, or null if it has no address. */
  allocation: Allocation | null
  /** Why the Service has no address or its request was not honored, or null if there is no error. */
  error: AllocationError | null
  events: readonly ServiceEvent[]
  /** Pools in which freed capacity could give this Service a missing address. */
  waitsFor: readonly string[]
  /** Pools in which this reconcile freed capacity. */
  freed: readonly string[]
}>

/**
 * Returns the result for a Service that needs an address before the first valid configuration exists. `blockingError`
 * is the error that prevents one. Returns null for a Service that has addresses or needs none. Such a Service stays
 * unchanged until a valid configuration exists.
 */
export function buildNotConfiguredResult(
  { key, type, ingress }: Service,
  blockingError: string,
): ConvergeResult | null {
  if (type !== 'LoadBalancer' || ingress.length > 0) return null
  return { allocation: null, ...buildFailure(key, createNotConfiguredError(blockingError)), waitsFor: [], freed: [] }
}

/**
 * Reconciles the addresses of one Service and records the result in the allocation table. Requires a valid
 * configuration.
 */
export function convergeService(table: AllocationTable, service: Service): ConvergeResult {
  const request = parseAllocationRequest(service, table)
  return commitAllocation(table, request, validateExistingAddresses(table, request))
}

/**
 * Applies the result of validating a Service's existing addresses, which was just computed on the same allocation
 * table, and then allocates missing addresses (rules 12 and 13 of this file).
 */
export function commitAllocation(
  table: AllocationTable,
  request: AllocationRequest,
  { kept, events, isFinal, error, waitsFor = [] }: ExistingAddressValidationResult,
): ConvergeResult {
  const { service } = request
  const freed = kept ? claimAddresses(table, request, kept) : table.release(service.key)

  // A final validation result forbids allocating further addresses, so its own error is the outcome.
  const outcome = isFinal ? { events: [], error, waitsFor } : allocateMissing(table, request, kept)

  const allocation = table.getAllocation(service.key)
  return {
    allocation,
    error: outcome.error,
    events: [
      ...events,
      ...outcome.events,
      ...buildAnnotationWarnings(service, { allocation, error: outcome.error }),
      ...buildCompatibilityWarnings(table, service),
    ],
    waitsFor: outcome.waitsFor,
    freed,
  }
}

/**
 * Records the candidate's addresses for the Service. If a reservation moves them, the source Service loses them in the
 * same step. Returns the pools in which capacity was freed.
 */
function claimAddresses(
  table: AllocationTable,
  request: AllocationRequest,
  candidate: CandidateAllocation,
): readonly string[] {
  const freedByEviction = table.releaseAddresses(findServiceToEvict(table, request, candidate.ips), candidate.ips)
  const freedByClaim = table.claim(request.service.key, candidate)
  return [...freedByEviction, ...freedByClaim]
}

type AllocationStep = Pick<ConvergeResult, 'events' | 'error' | 'waitsFor'>

function allocateMissing(
  table: AllocationTable,
  request: AllocationRequest,
  kept: CandidateAllocation | null,
): AllocationStep {
  if (!kept) return allocateNew(table, request)
  if (needsSecondIpFamilyAddress(request, kept)) return addSecondAddress(table, request, kept)
  return { events: [], error: null, waitsFor: [] }
}

/** Returns whether a Service that keeps these addresses should get an address of the other family (rule 12). */
export function needsSecondIpFamilyAddress(request: AllocationRequest, { ips }: CandidateAllocation): boolean {
  const { service, familySet, requested } = request
  if (ips.length > 1 || !requested.ok) return false

  const isRequired = familySet === 'dual' && service.ipFamilyPolicy === 'RequireDualStack'
  if (isRequired || prefersDualStack(request)) return true

  return requested.ips.some((requestedIp) => !ips.some((ip) => isSameIp(requestedIp, ip)))
}

/** Returns whether the Service wants an automatically chosen address of each IP family but accepts a single address. */
export function prefersDualStack({ service, familySet, requested }: AllocationRequest): boolean {
  const isAutomatic = requested.ok && requested.ips.length === 0
  return isAutomatic && familySet === 'dual' && service.ipFamilyPolicy === 'PreferDualStack'
}

/** Adds an address of the other IP family to the one that the Service keeps (rule 12), or reports why it cannot. */
function addSecondAddress(
  table: AllocationTable,
  request: AllocationRequest,
  kept: CandidateAllocation,
): AllocationStep {
  const { pool, ips } = kept
  const { key, ingress } = request.service
  const family = getOtherFamily(ips[0]?.family ?? 'ipv4')

  const found = findSecondAddress(table, request, { kept, family })
  if (found.ok) {
    claimAddresses(table, request, found.candidate)
    const added = found.candidate.ips.filter((ip) => ip.family === family)
    const event = createNormalEvent('IPAllocated', `Assigned additional IP "${added.map(formatIp).join()}"`)
    return { events: [event, ...buildExcludedAddressWarnings(table, request, added)], error: null, waitsFor: [] }
  }

  const { error, waitsFor } = found
  const describeFailure = (reason: string) => `Failed to assign an additional IP for ${key}: ${reason}`
  const events = [createErrorEvent('AdditionalAssignFailed', error, describeFailure)]
  if (!prefersDualStack(request)) return { events, error, waitsFor }

  // The pool no longer admits the Service. That deserves an Event, but the Service works with its one address.
  if (error.code === 'poolNotForService') return { events, error: null, waitsFor }

  // PreferDualStack accepts one address, so this is no error. The event is a warning only if the Service had two
  // addresses.
  const { assigned, capacity } = table.getUsage(pool, family)
  const reason =
    capacity === 0n ? `it has no ${IP_FAMILY_NAMES[family]} addresses` : `${assigned} of ${capacity} in use`
  const createEvent = ingress.length > 1 ? createWarningEvent : createNormalEvent
  const message = describeFailure(`no available IPs in pool "${pool}": ${reason}`)
  return { events: [createEvent('AdditionalAssignFailed', message)], error: null, waitsFor }
}

/** Allocates addresses to a Service that keeps none (rule 13), or reports why it cannot. */
function allocateNew(table: AllocationTable, request: AllocationRequest): AllocationStep {
  const { key } = request.service
  const found = findAllocation(table, request)
  if (!found.ok) {
    return { ...buildFailure(key, found.error), waitsFor: found.waitsFor }
  }

  const lost = buildRetainedAddressLostEvents(table, request, found.candidate.ips)
  claimAddresses(table, request, found.candidate)

  const event = createNormalEvent('IPAllocated', `Assigned IP ${formatIpList(found.candidate.ips)}`)
  const events = [event, ...lost, ...buildExcludedAddressWarnings(table, request, found.candidate.ips)]
  return { events, error: null, waitsFor: listSecondAddressPools(table, request, found.candidate) }
}

/** Returns a warning if a node, gateway or other host uses one of the addresses that the Service was just assigned. */
function buildExcludedAddressWarnings(
  table: AllocationTable,
  { service, requested }: AllocationRequest,
  ips: readonly Ip[],
): readonly ServiceEvent[] {
  const isAutomatic = isAutomaticRequest(requested)
  const deservesWarning = (item: ExcludedAddress) => {
    // A dedicated pool has only addresses of infrastructure hosts. A Service that gets such an address automatically is
    // warned until it confirms the choice by requesting the address.
    if (isAutomatic) return item.isDedicated || !isIntendedUse(item, service)

    // A weak hint may come from proxy ARP, which replies for any address. It is no reason to request another address.
    return !isIntendedUse(item, service) && !item.isWeak
  }
  const excluded = ips.flatMap((ip) => table.getExcluded(ip) ?? []).filter(deservesWarning)
  if (excluded.length === 0) return []

  const cause = excluded.every(({ isDedicated }) => isDedicated)
    ? 'It is assigned because its pool has only such addresses. If that is intended, request it with metallb.io/loadBalancerIPs.'
    : 'No other address was free. Add addresses to the pool.'
  const remediation = isAutomatic ? cause : 'Request another address.'
  return [
    createWarningEvent(
      'addressUsedByInfrastructure',
      `${joinClauses(excluded.map(describeExcludedAddress), ', and ')}. ${remediation}`,
    ),
  ]
}

function buildFailure(key: string, error: AllocationError): Pick<ConvergeResult, 'events' | 'error'> {
  return { events: [createAllocationFailedEvent(key, error)], error }
}

/**
 * Returns the pool in which freed capacity could give the Service its second address, as a list of zero or one names.
 */
function listSecondAddressPools(
  table: AllocationTable,
  request: AllocationRequest,
  candidate: CandidateAllocation,
): readonly string[] {
  if (!needsSecondIpFamilyAddress(request, candidate)) return []

  const { capacity } = table.getUsage(candidate.pool, getOtherFamily(candidate.ips[0]?.family ?? 'ipv4'))
  return capacity === 0n ? [] : [candidate.pool]
}

/**
 * Returns warning events about annotations. Each deprecated key gets a warning if this result changes the Service.
 * Unknown keys share one warning if the result changes the Service or has an error, which such a key may have caused.
 */
function buildAnnotationWarnings(
  service: Service,
  { allocation, error }: Pick<ConvergeResult, 'allocation' | 'error'>,
): readonly ServiceEvent[] {
  const isChanged = !isStatusUpToDate(service, allocation)
  if (!isChanged && !error) return []

  const keys = isChanged ? Object.keys(service.annotations).filter(isDeprecatedAnnotation).toSorted() : []
  const deprecated = keys.map((key) =>
    createWarningEvent('deprecatedAnnotation', `annotation ${key} is deprecated; change its prefix to metallb.io`),
  )

  const unknown = findUnknownAnnotations(service).map(({ message }) => message)
  return unknown.length === 0
    ? deprecated
    : [...deprecated, createWarningEvent('unknownAnnotation', joinClauses(unknown, ' '))]
}

/** Returns the Events about annotations of Cilium or kube-vip that are overridden or honored only in part. */
function buildCompatibilityWarnings(table: AllocationTable, service: Service): readonly ServiceEvent[] {
  if (!service.compatibility || service.type !== 'LoadBalancer') return []
  const warnings = checkCompatibleAnnotations(service, (ip) => table.findPool(ip))
  return warnings.map(({ message }) => createWarningEvent('annotationNotHonored', message))
}

/** Returns whether the Service's status and pool annotation already match the allocation. */
export function isStatusUpToDate({ ingress, annotations }: Service, allocation: Allocation | null): boolean {
  const ips = allocation?.ips ?? []
  return (
    annotations[ALLOCATED_FROM_POOL_ANNOTATION] === allocation?.pool &&
    ingress.length === ips.length &&
    ips.every((ip, i) => ip === ingress[i]?.ip)
  )
}

/**
 * Returns a copy of the Service with these status addresses and this pool annotation, as input for the next reconcile.
 */
export function copyServiceWithAddresses(
  service: Service,
  { ips, pool }: Readonly<{ ips: readonly string[]; pool: string | null }>,
): Service {
  const { [ALLOCATED_FROM_POOL_ANNOTATION]: _, ...others } = service.annotations
  const annotations = pool === null ? others : { ...others, [ALLOCATED_FROM_POOL_ANNOTATION]: pool }
  return { ...service, annotations, ingress: ips.map((ip) => ({ ip })) }
}
