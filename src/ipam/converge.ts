// SPDX-License-Identifier: Apache-2.0
/**
 * Brings one Service to what its spec and the configuration ask for. The Service's own status says what it holds; the
 * ledger knows what others hold. In this order (review.ts decides rows 1 to 11, "clear" frees everything):
 *
 *  1 not of type LoadBalancer: clear          2 no pools: clear                3 no cluster IP: clear
 *  4 take the addresses of the status         5 RequireDualStack with fewer than two cluster IPs: clear
 *  6 none in the status: clear                7 families differ from those of the cluster IPs: clear
 *  8 not admitted any more: clear             9 another pool is requested: clear
 * 10 the request is invalid: say so, keep    11 other addresses are requested: clear
 * 12 PreferDualStack with one address: add one of the other family from the same pool
 * 13 none left: allocate, its last addresses first
 *
 * Unlike in MetalLB, row 12 needs cluster IPs of both families and no requested addresses: otherwise the next
 * convergence would remove the second address again. Cluster IPs without a family (row 7) keep only addresses that row
 * 8 admits. Row 10 is also for an address of a GlobalService or a reservation, which the Service cannot have.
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

/** The annotation with the pool of a lease. It is written together with the addresses. */
export const ALLOCATED_FROM_POOL = PREFIX + WRITTEN

export type Verdict = Readonly<{
  /** What the Service holds now. */
  lease: Lease | null
  /** Why the Service holds nothing, or why its request was not followed; null: there is no refusal. */
  refusal: Refusal | null
  events: readonly ServiceEvent[]
  /** Pools where freed room could give this Service what it lacks. */
  waitsFor: readonly string[]
  /** Pools where this decision freed room. */
  freed: readonly string[]
}>

/**
 * The verdict on a Service that waits for an address before the first valid configuration; `obstacle` is what prevents
 * one. Null for a Service that holds addresses or wants none: it stays as it is until then.
 */
export function postpone({ key, type, ingress }: Service, obstacle: string): Verdict | null {
  if (type !== 'LoadBalancer' || ingress.length > 0) return null
  return { lease: null, ...refused(key, notConfigured(obstacle)), waitsFor: [], freed: [] }
}

/** Decides on a Service and books the result. Needs a valid configuration. */
export function converge(ledger: Ledger, service: Service): Verdict {
  const request = requestOf(service, ledger)
  return settle(ledger, request, review(ledger, request))
}

/** Applies a review that was just made on the same ledger, and then rows 12 and 13. */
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

/** Claims the addresses. In a move, the other Service loses them in the same step. Returns the pools where room was freed. */
function book(ledger: Ledger, request: Request, bid: Bid): readonly string[] {
  return [...ledger.release(leavingFor(ledger, request, bid.ips)), ...ledger.claim(request.service.key, bid)]
}

type Step = Pick<Verdict, 'events' | 'refusal' | 'waitsFor'>

function complete(ledger: Ledger, request: Request, kept: Bid | null): Step {
  if (!kept) return allocateAnew(ledger, request)
  return lacksSecond(request, kept) ? addSecond(ledger, request, kept) : { events: [], refusal: null, waitsFor: [] }
}

/** Whether row 12 applies to a Service that keeps these addresses. */
export function lacksSecond(request: Request, kept: Bid): boolean {
  return kept.ips.length === 1 && prefersTwo(request)
}

/** Whether the Service would like an address of each family, and accepts a single one. */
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

/** The warning for a Service that has just got these addresses, if something else has one of them. */
function ofTaken(ledger: Ledger, { service, wanted }: Request, ips: readonly Ip[]): readonly ServiceEvent[] {
  // Proxy ARP answers for any address, so a weak hint is no reason to ask for another one.
  const isRelevant = (one: Taken) => !isServedBy(one, service) && (isOpen(wanted) || !one.isWeak)
  const taken = ips.flatMap((ip) => ledger.takenAt(ip) ?? []).filter(isRelevant)
  if (taken.length === 0) return []
  const advice = isOpen(wanted) ? 'no other address was free, so add addresses to the pool' : 'ask for another address'
  return [warning('addressTaken', `${join(taken.map(sentenceAbout), '; ')}; ${advice}`)]
}

function refused(key: string, refusal: Refusal): Pick<Verdict, 'events' | 'refusal'> {
  return { events: [allocationFailed(key, refusal)], refusal }
}

/** The pool that may get room for the second address of a Service that could have one, as a list. */
function secondFrom(ledger: Ledger, request: Request, bid: Bid): readonly string[] {
  if (!lacksSecond(request, bid)) return []
  const { capacity } = ledger.fill(bid.pool, otherFamily(bid.ips[0]?.family ?? 'ipv4'))
  return capacity === 0n ? [] : [bid.pool]
}

/**
 * Events about annotations: one for all unknown keys, which may be why the Service is refused; and one per older key,
 * if this verdict changes the Service.
 */
function remarks(service: Service, { lease, refusal }: Pick<Verdict, 'lease' | 'refusal'>): readonly ServiceEvent[] {
  const isChanged = !isWritten(service, lease)
  if (!isChanged && !refusal) return []
  const keys = isChanged ? Object.keys(service.annotations).filter(isDeprecated).toSorted() : []
  const deprecated = keys.map((key) => warning('deprecatedAnnotation', `Service uses deprecated annotation ${key}`))
  const unknown = unknownAnnotations(service).map(({ message }) => message)
  return unknown.length === 0 ? deprecated : [...deprecated, warning('unknownAnnotation', join(unknown, ' '))]
}

/** Whether the Service already has the addresses and the pool of the lease. */
export function isWritten({ ingress, annotations }: Service, lease: Lease | null): boolean {
  const ips = lease?.ips ?? []
  return (
    annotations[ALLOCATED_FROM_POOL] === lease?.pool &&
    ingress.length === ips.length &&
    ips.every((ip, i) => ip === ingress[i]?.ip)
  )
}

/** The Service with these addresses and this pool, for the next decision. */
export function withHolding(
  service: Service,
  { ips, pool }: Readonly<{ ips: readonly string[]; pool: string | null }>,
): Service {
  const { [ALLOCATED_FROM_POOL]: _, ...others } = service.annotations
  const annotations = pool === null ? others : { ...others, [ALLOCATED_FROM_POOL]: pool }
  return { ...service, annotations, ingress: ips.map((ip) => ({ ip })) }
}
