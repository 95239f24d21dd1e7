// SPDX-License-Identifier: Apache-2.0
/**
 * Converges a batch of Services in one pass: all Services after a restart or a pool change, otherwise the changed ones.
 *
 * The order is: Services that may keep all their addresses, Services with a reservation or a previous address, other
 * Services with addresses, Services without an address, and finally Services that want a second address. Ties go to the
 * Service with more addresses, then to the older Service, then by key.
 *
 * If two Services cannot both keep an address, the one that changed last loses it, because it may have taken a port of
 * the other while no controller was the leader. The result depends on nothing else, so `simulate` can predict it.
 * Unlike in MetalLB, a Service that moves never gets the address of a Service that could have kept it.
 */
import { formatIp, otherFamily, parseIp } from '../lib/ip.ts'
import { compareVersions } from '../lib/object.ts'
import type { Service } from '../model/service.ts'
import { allocate } from './allocate.ts'
import { converge, lacksSecond, prefersTwo, settle, type Verdict } from './converge.ts'
import { primaryOf } from './family.ts'
import type { Bid, Ledger } from './ledger.ts'
import { reservationFor } from './promised.ts'
import { findLastAddresses, recalled } from './recall.ts'
import { requestOf } from './request.ts'
import type { Request } from './request-types.ts'
import { hasAddress, review } from './review.ts'

type Turn = Readonly<{
  ledger: Ledger
  /**
   * Services that keep an address and want a second one, or that wait for their reservation to be assigned an address.
   */
  extending: Service[]
  /** Pools in which a Service freed capacity before its result was computed, by Service key. */
  left: Map<string, readonly string[]>
}>

type Hooks = Readonly<{
  /**
   * Called when the Service with this key will lose its addresses and get no others, before any other Service can get
   * them.
   */
  onLosing?: (key: string) => void
  /**
   * Called once all addresses that Services keep are in the allocation table, before any Service gets a new address.
   */
  onBooked?: () => void
}>

/** Converges a batch of Services, and yields each Service with its result in processing order. */
export function* convergeAll(ledger: Ledger, services: Iterable<Service>): Generator<[Service, Verdict]> {
  for (const step of convergeInSteps(ledger, services)) if (step) yield step
}

/**
 * Converges a batch of Services in steps that each take as long as one Service. Yields a Service with its result, or
 * null for a step without a result. The caller may pause between steps but must not converge other Services meanwhile,
 * because addresses that Services will keep may not be in the allocation table yet.
 */
export function* convergeInSteps(
  ledger: Ledger,
  services: Iterable<Service>,
  { onLosing, onBooked }: Hooks = {},
): Generator<ServedService> {
  const turn: Turn = { ledger, extending: [], left: new Map() }
  const leaving = yield* keep(turn, byChange(services))
  // All of these Services give up their addresses. Releasing them first lets each Service take an address that another
  // one frees.
  for (const { key } of leaving) {
    turn.left.set(key, ledger.release(key))
    yield null
  }
  // Start retention now. Starting it with the result would be too late for Services that are processed earlier in this
  // pass.
  for (const service of leaving) {
    if (ledger.promises.noteOf(service.key)?.state !== 'InUse') continue
    if (isLosingAddresses(ledger, service)) onLosing?.(service.key)
    yield null
  }
  // Two Services that share an address and change their sharing key together conflicted in the first attempt. Now both
  // may keep it.
  const others = yield* keep(turn, leaving)
  onBooked?.()
  const newcomers = yield* welcome(turn, inOrder(others))
  for (const step of serve(ledger, newcomers)) yield step && decided(turn, ...step)
  for (const service of inOrder(turn.extending)) yield decided(turn, service, converge(ledger, service))
}

/**
 * Returns whether the Service's status has been cleared, or the Service can neither keep its addresses nor get others.
 */
function isLosingAddresses(ledger: Ledger, service: Service): boolean {
  if (!hasAddress(service)) return true
  const request = requestOf(service, ledger)
  const { kept, settled } = review(ledger, request)
  return !kept && (settled || !allocate(ledger, request).ok)
}

/**
 * Yields results for Services that keep all their addresses and need no more. Returns the Services that cannot keep
 * their addresses.
 */
function* keep(turn: Turn, services: readonly Service[]): Generator<ServedService, Service[]> {
  const { ledger, extending, left } = turn
  const others: Service[] = []
  for (const service of services) {
    if (!hasAddress(service)) {
      others.push(service) // `serve` validates it later.
      continue
    }
    const request = requestOf(service, ledger)
    const found = review(ledger, request)
    const awaitsChoice = request.reservation?.addresses.length === 0
    if (found.kept && !awaitsChoice && !lacksSecond(request, found.kept)) {
      yield decided(turn, service, settle(ledger, request, found))
      continue
    }
    if (found.kept) {
      left.set(service.key, [...(left.get(service.key) ?? []), ...ledger.claim(service.key, found.kept)])
      extending.push(service)
    } else others.push(service)
    yield null
  }
  return others
}

/**
 * Converges the Services that have a reservation or can reuse their previous address. Returns the remaining Services.
 */
function* welcome(turn: Turn, services: readonly Service[]): Generator<ServedService, Service[]> {
  const { ledger, extending } = turn
  const others: Service[] = []
  const displaced: Service[] = []
  for (const service of services) {
    const isKnown = ledger.promises.noteOf(service.key) || reservationFor(ledger, service)
    const request = isKnown && service.type === 'LoadBalancer' ? requestOf(service, ledger) : null
    const bid = request && recalled(ledger, request)
    if (bid && lacksSecond(request, bid)) {
      ledger.claim(service.key, bid)
      extending.push(service)
      yield null
    } else if (bid || request?.reservation) yield decided(turn, service, converge(ledger, service))
    else if (request && findLastAddresses(ledger, request)) displaced.push(service)
    else others.push(service)
  }
  // An in-use hint blocks the previous addresses of these Services. They go first, so that the hint does not also cost
  // them the pool's remaining capacity.
  for (const service of displaced) yield decided(turn, service, converge(ledger, service))
  return others
}

function decided({ left }: Turn, service: Service, verdict: Verdict): [Service, Verdict] {
  const before = left.get(service.key) ?? []
  return [service, before.length === 0 ? verdict : { ...verdict, freed: [...new Set([...verdict.freed, ...before])] }]
}

/** Sorts Services by resourceVersion, so that a Service that had an address before another one changed comes first. */
function byChange(services: Iterable<Service>): Service[] {
  return inOrder(services).toSorted((a, b) => compareVersions(a.version, b.version))
}

/** Sorts Services by number of addresses (descending), then by age, then by key. */
function inOrder(services: Iterable<Service>): Service[] {
  const ranked = Array.from(services, (service) => ({ service, count: countAddresses(service) }))
  ranked.sort(
    (a, b) =>
      b.count - a.count || a.service.createdMs - b.service.createdMs || (a.service.key < b.service.key ? -1 : 1),
  )
  return ranked.map(({ service }) => service)
}

function countAddresses({ ingress }: Service): number {
  return ingress.filter(({ ip }) => ip !== '').length
}

/** Output of one convergence step: a Service with its result, or null if the step produced no result. */
type ServedService = [Service, Verdict] | null

/**
 * Assigns addresses, in the given order, to Services that have none. None of `services` may have an entry in the
 * allocation table.
 *
 * A PreferDualStack Service gets both families if a pool has them, but its result is yielded last: if another Service
 * finds no first address in the meantime, every PreferDualStack Service releases its second address.
 */
function* serve(ledger: Ledger, services: readonly Service[]): Generator<ServedService> {
  const open: [Request, Verdict][] = []
  let isCrowded = false
  for (const service of services) {
    const request = requestOf(service, ledger)
    const verdict = settle(ledger, request, review(ledger, request))
    const isRefused = open.length > 0 && !verdict.lease && verdict.waitsFor.length > 0
    const isOpen = isRefused || (verdict.lease !== null && prefersTwo(request))
    if (isOpen) open.push([request, verdict])
    if (isRefused) isCrowded = true
    yield isOpen ? null : [service, verdict]
  }
  if (isCrowded) yield* share(ledger, open)
  else for (const [{ service }, verdict] of open) yield [service, verdict]
}

/**
 * Assigns a first address to each of these Services, then second addresses to PreferDualStack Services while any are
 * left.
 */
function* share(ledger: Ledger, open: Iterable<[Request, Verdict]>): Generator<ServedService> {
  for (const [request] of open) {
    giveUpSecond(ledger, request)
    yield null
  }
  const lacking: [Request, Bid][] = []
  for (const [request] of open) {
    const { service } = request
    const verdict = ledger.leaseOf(service.key) ? null : settle(ledger, request, review(ledger, request))
    const first = giveUpSecond(ledger, request)
    if (first) lacking.push([request, first])
    yield first || !verdict ? null : [service, verdict]
  }
  for (const [request, first] of lacking) yield [request.service, complete(ledger, request, first)]
}

/**
 * Reduces the allocation of a PreferDualStack Service to its most preferred address, and returns it. Returns null for
 * other Services.
 */
function giveUpSecond(ledger: Ledger, request: Request): Bid | null {
  const { service, terms } = request
  const lease = ledger.leaseOf(service.key)
  if (!lease || !prefersTwo(request)) return null
  const ips = lease.ips.flatMap((ip) => parseIp(ip) ?? [])
  const held = ips.find((ip) => service.ingress.some((before) => before.ip === formatIp(ip)))
  const first = held ?? ips.find(({ family }) => family === primaryOf(service.ipFamilies)) ?? ips[0]
  const bid = { pool: lease.pool, ips: first ? [first] : [], terms }
  ledger.claim(service.key, bid)
  return bid
}

/**
 * Returns the result for a Service that has its first address, adding a second address from the same pool if one is
 * free.
 */
function complete(ledger: Ledger, request: Request, { pool, ips: [first], terms }: Bid): Verdict {
  const second = first && ledger.firstUsable(pool, otherFamily(first.family), terms)
  const ips = [first, second].filter((ip) => !!ip).toSorted((a, b) => (a.family < b.family ? -1 : 1))
  return { ...settle(ledger, { ...request, chosen: { pool, ips, terms } }, review(ledger, request)), freed: [] }
}
