// SPDX-License-Identifier: Apache-2.0
/**
 * Converges several Services in one turn: all of them after a restart or a change of pools, else those that changed.
 * First come those that may keep all they have, then those with a reservation or a last address, then the other holders,
 * then those without an address, and last those that would like a second one. Among equals more addresses come first, then the older Service, then the key. If two
 * cannot both keep what they hold, the one that changed last loses it: it may have taken a port of the other while no
 * controller was leading. The result depends on nothing else, so that `simulate` can predict it. Unlike in MetalLB, no
 * Service that moves gets the address of one that could have stayed.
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
  /** Services that keep an address and would like a second one, or wait for the address of their reservation. */
  extending: Service[]
  /** Pools where a Service freed room before its verdict, by its key. */
  left: Map<string, readonly string[]>
}>

type Hooks = Readonly<{
  /** The Service with this key will lose its addresses and get no others. Called before any Service can get them. */
  onLosing?: (key: string) => void
  /** All addresses that stay are booked. Called before any Service gets a new address. */
  onBooked?: () => void
}>

/** Yields each Service with its verdict, in the order of work. */
export function* convergeAll(ledger: Ledger, services: Iterable<Service>): Generator<[Service, Verdict]> {
  for (const step of convergeInSteps(ledger, services)) if (step) yield step
}

/**
 * Like `convergeAll`, in steps that each take as long as one Service; null: there is no verdict yet. The caller may
 * pause between two steps, but must not converge other Services meanwhile, because addresses that will be kept may not
 * be booked yet.
 */
export function* convergeInSteps(
  ledger: Ledger,
  services: Iterable<Service>,
  { onLosing, onBooked }: Hooks = {},
): Generator<ServedService> {
  const turn: Turn = { ledger, extending: [], left: new Map() }
  const leaving = yield* keep(turn, byChange(services))
  // All of these give up what they hold. Releasing it first lets each of them have what another one leaves.
  for (const { key } of leaving) {
    turn.left.set(key, ledger.release(key))
    yield null
  }
  // A retention that began only with the verdict would come too late for the Services that are decided earlier in this pass.
  for (const service of leaving) {
    if (ledger.promises.noteOf(service.key)?.state !== 'InUse') continue
    if (isLosingAddresses(ledger, service)) onLosing?.(service.key)
    yield null
  }
  // Two that share an address and change their key together conflicted with each other before. Now both may stay.
  const others = yield* keep(turn, leaving)
  onBooked?.()
  const newcomers = yield* welcome(turn, inOrder(others))
  for (const step of serve(ledger, newcomers)) yield step && decided(turn, ...step)
  for (const service of inOrder(turn.extending)) yield decided(turn, service, converge(ledger, service))
}

/** Whether the status of the Service has been cleared, or the Service can neither keep its addresses nor get others. */
function isLosingAddresses(ledger: Ledger, service: Service): boolean {
  if (!hasAddress(service)) return true
  const request = requestOf(service, ledger)
  const { kept, settled } = review(ledger, request)
  return !kept && (settled || !allocate(ledger, request).ok)
}

/** Yields verdicts for Services that keep all they have and lack nothing. Returns those that may not keep it. */
function* keep(turn: Turn, services: readonly Service[]): Generator<ServedService, Service[]> {
  const { ledger, extending, left } = turn
  const others: Service[] = []
  for (const service of services) {
    if (!hasAddress(service)) {
      others.push(service) // `serve` reviews it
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

/** Serves the Services that have a reservation, or can have their last address again. Returns the others. */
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
  // A hint keeps these from their last addresses. It must not also let a newcomer take their place in the pool.
  for (const service of displaced) yield decided(turn, service, converge(ledger, service))
  return others
}

function decided({ left }: Turn, service: Service, verdict: Verdict): [Service, Verdict] {
  const before = left.get(service.key) ?? []
  return [service, before.length === 0 ? verdict : { ...verdict, freed: [...new Set([...verdict.freed, ...before])] }]
}

/** By their last change: a Service that held an address before another one changed comes first. */
function byChange(services: Iterable<Service>): Service[] {
  return inOrder(services).toSorted((a, b) => compareVersions(a.version, b.version))
}

/** Services with addresses come first, because they have more. */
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

/** The result of one step: a Service with its verdict, or null if it has none yet. */
type ServedService = [Service, Verdict] | null

/**
 * Assigns addresses to Services that have none. A Service that only prefers two families gets both if a pool has them,
 * but its verdict comes last: if another Service finds no first address meanwhile, every Service that only prefers two
 * families gives up its second address. None of `services`, which are served in their order, may hold anything in the
 * ledger.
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

/** First addresses for all of these, then second ones for those that prefer two, while there are any. */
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

/** Reduces a Service that only prefers two families to the address that it wants most. Null for others. */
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

/** The verdict on a Service that has `first`. A second address comes from the same pool, if one is left. */
function complete(ledger: Ledger, request: Request, { pool, ips: [first], terms }: Bid): Verdict {
  const second = first && ledger.firstUsable(pool, otherFamily(first.family), terms)
  const ips = [first, second].filter((ip) => !!ip).toSorted((a, b) => (a.family < b.family ? -1 : 1))
  return { ...settle(ledger, { ...request, chosen: { pool, ips, terms } }, review(ledger, request)), freed: [] }
}
