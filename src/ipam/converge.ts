// SPDX-License-Identifier: Apache-2.0
/**
 * Reconciles the addresses of one Service with its spec and the configuration, like MetalLB's convergeBalancer. The
 * Service's status determines its current addresses, and the allocation table those of other Services. The rules apply
 * in this order (review.ts implements rules 1 to 11; "clear" releases all addresses):
 *
 *    1 The type is not LoadBalancer: clear.
 *    2 There are no pools: clear.
 *    3 There is no cluster IP: clear.
 *    4 Read the addresses from the status.
 *    5 RequireDualStack with fewer than two cluster IPs: clear.
 *    6 The status has no address: clear.
 *    7 The IP families differ from those of the cluster IPs: clear.
 *    8 The addresses are no longer allowed: clear.
 *    9 Another pool is requested: clear.
 *   10 The request is invalid: report it, and keep the addresses.
 *   11 Other addresses are requested: clear.
 *   12 PreferDualStack with one address: add one of the other family from the same pool.
 *   13 No address is left: allocate, preferring the previous addresses.
 *
 * Unlike in MetalLB, rule 12 requires cluster IPs of both families and no requested addresses; otherwise the next
 * reconcile would remove the second address again. If the cluster IPs have no valid family (rule 7), the Service keeps
 * only addresses that rule 8 allows. Rule 10 also covers an address of a GlobalService or a reservation that the
 * Service cannot get.
 */

import { formatIp, type Ip, otherFamily } from '../lib/ip.ts'
import { isDeprecated, PREFIX, unknownAnnotations, WRITTEN } from '../model/annotations.ts'
import type { Service } from '../model/service.ts'
import { join } from '../model/wording.ts'
import { allocate } from './allocate.ts'
import type { Bid, Lease, Ledger } from './ledger.ts'
import { leavingFor } from './promised.ts'
import { notTakenBack } from './recall.ts'
import { FAMILY_NAME, notConfigured, quoted, type Refusal } from './refusal.ts'
import { isOpen, requestOf } from './request.ts'
import type { Request } from './request-types.ts'
import { allocationFailed, normal, type Review, review, type ServiceEvent, warning } from './review.ts'
import { isServedBy, sentenceAbout, type Taken } from './taken.ts'

/**
 * Service annotation that names the pool of the allocated addresses. The controller writes it together with the
 * addresses.
 */
export const ALLOCATED_FROM_POOL = PREFIX + WRITTEN

/** Result of reconciling the addresses of one Service. */
export type Verdict = Readonly<{
  /** The Service's allocation after reconciling, or null if it has no address. */
  lease: Lease | null
  /** Why the Service has no address or its request was not honored, or null if there is no error. */
  refusal: Refusal | null
  events: readonly ServiceEvent[]
  /** Pools in which freed capacity could give this Service a missing address. */
  waitsFor: readonly string[]
  /** Pools in which this reconcile freed capacity. */
  freed: readonly string[]
}>

/**
 * Returns the result for a Service that needs an address before the first valid configuration exists. `blockingError`
 * is the error that prevents one. Returns null for a Service that has addresses or needs none; it stays unchanged until
 * then.
 */
export function postpone({ key, type, ingress }: Service, obstacle: string): Verdict | null {
  if (type !== 'LoadBalancer' || ingress.length > 0) return null
  return { lease: null, ...refused(key, notConfigured(obstacle)), waitsFor: [], freed: [] }
}

/**
 * Reconciles the addresses of one Service and records the result in the allocation table. Requires a valid
 * configuration.
 */
export function converge(ledger: Ledger, service: Service): Verdict {
  const request = requestOf(service, ledger)
  return settle(ledger, request, review(ledger, request))
}

/**
 * Applies a validation result that was just computed on the same allocation table, and then allocates missing addresses
 * (rules 12 and 13).
 */
export function settle(
  ledger: Ledger,
  request: Request,
  { kept, events, settled, refusal, waitsFor = [] }: Review,
): Verdict {
  const { service } = request
  const freed = kept ? book(ledger, request, kept) : ledger.release(service.key)
  const step = settled ? { events: [], refusal, waitsFor } : complete(ledger, request, kept)
  const lease = ledger.leaseOf(service.key)
  return {
    lease,
    refusal: step.refusal,
    events: [...events, ...step.events, ...remarks(service, { lease, refusal: step.refusal })],
    waitsFor: step.waitsFor,
    freed,
  }
}

/**
 * Records the candidate's addresses for the Service. If a reservation moves them, the source Service loses them in the
 * same step. Returns the pools in which capacity was freed.
 */
function book(ledger: Ledger, request: Request, bid: Bid): readonly string[] {
  return [...ledger.release(leavingFor(ledger, request, bid.ips)), ...ledger.claim(request.service.key, bid)]
}

type Step = Pick<Verdict, 'events' | 'refusal' | 'waitsFor'>

function complete(ledger: Ledger, request: Request, kept: Bid | null): Step {
  if (!kept) return allocateAnew(ledger, request)
  return lacksSecond(request, kept) ? addSecond(ledger, request, kept) : { events: [], refusal: null, waitsFor: [] }
}

/**
 * Returns whether a PreferDualStack Service that keeps these addresses should get an address of the other family (rule
 * 12).
 */
export function lacksSecond(request: Request, kept: Bid): boolean {
  return kept.ips.length === 1 && prefersTwo(request)
}

/** Returns whether the Service wants an automatically chosen address of each IP family but accepts a single address. */
export function prefersTwo({ service, stack, wanted }: Request): boolean {
  const isFree = wanted.ok && wanted.ips.length === 0
  return isFree && stack === 'dual' && service.ipFamilyPolicy === 'PreferDualStack'
}

function addSecond(ledger: Ledger, request: Request, kept: Bid): Step {
  const { pool, ips, terms } = kept
  const { key } = request.service
  const family = otherFamily(ips[0]?.family ?? 'ipv4')
  const second = ledger.firstUsable(pool, family, terms)
  if (second) {
    ledger.claim(key, { pool, ips: [...ips, second], terms })
    const event = normal('IPAllocated', `Assigned additional IP "${formatIp(second)}"`)
    return { events: [event, ...ofTaken(ledger, request, [second])], refusal: null, waitsFor: [] }
  }
  const { assigned, capacity } = ledger.fill(pool, family)
  const why = capacity === 0n ? `it has no ${FAMILY_NAME[family]} addresses` : `${assigned} of ${capacity} in use`
  const message = `Failed to assign an additional IP for ${key}: no available IPs in pool "${pool}": ${why}`
  return {
    events: [normal('AdditionalAssignFailed', message)],
    refusal: null,
    waitsFor: secondFrom(ledger, request, kept),
  }
}

function allocateAnew(ledger: Ledger, request: Request): Step {
  const { key } = request.service
  const found = allocate(ledger, request)
  if (!found.ok) {
    return { ...refused(key, found.refusal), waitsFor: found.waitsFor }
  }
  const lost = notTakenBack(ledger, request, found.bid.ips)
  book(ledger, request, found.bid)
  const event = normal('IPAllocated', `Assigned IP ${quoted(found.bid.ips)}`)
  const events = [event, ...lost, ...ofTaken(ledger, request, found.bid.ips)]
  return { events, refusal: null, waitsFor: secondFrom(ledger, request, found.bid) }
}

/** Returns a warning if a node, gateway or other host uses one of the addresses that the Service was just assigned. */
function ofTaken(ledger: Ledger, { service, wanted }: Request, ips: readonly Ip[]): readonly ServiceEvent[] {
  // Proxy ARP replies for any address, so a weak hint is no reason to request another address.
  const isRelevant = (one: Taken) => !isServedBy(one, service) && (isOpen(wanted) || !one.isWeak)
  const taken = ips.flatMap((ip) => ledger.takenAt(ip) ?? []).filter(isRelevant)
  if (taken.length === 0) return []
  const advice = isOpen(wanted) ? 'no other address was free, so add addresses to the pool' : 'ask for another address'
  return [warning('addressTaken', `${join(taken.map(sentenceAbout), '; ')}; ${advice}`)]
}

function refused(key: string, refusal: Refusal): Pick<Verdict, 'events' | 'refusal'> {
  return { events: [allocationFailed(key, refusal)], refusal }
}

/**
 * Returns the pool in which freed capacity could give the Service its second address, as a list of zero or one names.
 */
function secondFrom(ledger: Ledger, request: Request, bid: Bid): readonly string[] {
  if (!lacksSecond(request, bid)) return []
  const { capacity } = ledger.fill(bid.pool, otherFamily(bid.ips[0]?.family ?? 'ipv4'))
  return capacity === 0n ? [] : [bid.pool]
}

/**
 * Returns warning events about annotations: one for all unknown keys, which may be the cause of an allocation error,
 * and one per deprecated key if this result changes the Service.
 */
function remarks(service: Service, { lease, refusal }: Pick<Verdict, 'lease' | 'refusal'>): readonly ServiceEvent[] {
  const isChanged = !isWritten(service, lease)
  if (!isChanged && !refusal) return []
  const keys = isChanged ? Object.keys(service.annotations).filter(isDeprecated).toSorted() : []
  const deprecated = keys.map((key) => warning('deprecatedAnnotation', `Service uses deprecated annotation ${key}`))
  const unknown = unknownAnnotations(service).map(({ message }) => message)
  return unknown.length === 0 ? deprecated : [...deprecated, warning('unknownAnnotation', join(unknown, ' '))]
}

/** Returns whether the Service's status and pool annotation already match the allocation. */
export function isWritten({ ingress, annotations }: Service, lease: Lease | null): boolean {
  const ips = lease?.ips ?? []
  return (
    annotations[ALLOCATED_FROM_POOL] === lease?.pool &&
    ingress.length === ips.length &&
    ips.every((ip, i) => ip === ingress[i]?.ip)
  )
}

/**
 * Returns a copy of the Service with these status addresses and this pool annotation, as input for the next reconcile.
 */
export function withHolding(
  service: Service,
  { ips, pool }: Readonly<{ ips: readonly string[]; pool: string | null }>,
): Service {
  const { [ALLOCATED_FROM_POOL]: _, ...others } = service.annotations
  const annotations = pool === null ? others : { ...others, [ALLOCATED_FROM_POOL]: pool }
  return { ...service, annotations, ingress: ips.map((ip) => ({ ip })) }
}
