// SPDX-License-Identifier: Apache-2.0
/**
 * Decides which addresses in its status a Service may keep: rows 1 to 11 of the table in converge.ts. It reads the
 * ledger and changes nothing, so that after a restart every Service can be reviewed first.
 */
import { formatIp, type Ip, parseIp, sameIp } from '../lib/ip.ts'
import { FLEET_ADDRESS } from '../model/fleet.ts'
import type { Service } from '../model/service.ts'
import { admit, allocateExactly, type Found, no, place } from './admit.ts'
import { stackOf } from './family.ts'
import type { Bid, Ledger } from './ledger.ts'
import { holdsAddress, isOutdatedFor } from './promised.ts'
import { noClusterIPs, notEnoughClusterIPs, quoted, type Refusal, unknownFamily } from './refusal.ts'
import { isOpen, requestOf } from './request.ts'
import type { Request } from './request-types.ts'

export type ServiceEvent = Readonly<{ type: 'Normal' | 'Warning'; reason: string; message: string }>

export type Review = Readonly<{
  /** What the Service keeps; null: everything that it holds is cleared. */
  kept: Bid | null
  events: readonly ServiceEvent[]
  /** True: no missing address may be allocated, and `refusal` says why (null: the Service asks for none). */
  settled: boolean
  refusal: Refusal | null
  /** Pools where freed room could resolve the refusal of a Service that keeps its addresses; absent: none. */
  waitsFor?: readonly string[]
}>

/** Rows 1 to 11 for one Service. The result is valid until the ledger changes. */
export function review(ledger: Ledger, request: Request): Review {
  const { service, stack, wanted } = request
  if (service.type !== 'LoadBalancer') return CLEARED // row 1
  if (ledger.pools.length === 0) return { ...CLEARED, settled: false } // row 2, allocate.ts says why
  if (service.clusterFamilies.length === 0 && !service.headless) {
    const refusal = noClusterIPs() // row 3
    return { ...CLEARED, refusal, events: [allocationFailed(service.key, refusal)] }
  }
  const clusterIPs = service.headless ? 1 : service.clusterFamilies.length
  if (service.ipFamilyPolicy === 'RequireDualStack' && clusterIPs < 2) {
    const refusal = notEnoughClusterIPs(clusterIPs) // row 5
    return { ...CLEARED, refusal, events: [warning('not enough clusterips', refusal.message)] }
  }
  const { kept, events } = reviewCurrent(ledger, request)
  if (stack === null && hasAddress(service)) {
    return { kept, events, settled: true, refusal: unknownFamily(service.headless) } // row 7, cluster IPs
  }
  const missed = wanted.ok
    ? kept && (checkOutdated(ledger, request, kept) ?? missedShared(ledger, request, wanted.ips))
    : no(wanted.refusal)
  if (missed) {
    const { refusal, waitsFor } = missed
    const message = `invalid requested loadbalancer IPs: ${refusal.message}` // row 10
    const text = refusal.code === 'objectTooLarge' ? refusal.message : message
    const event = kept ? warning('LoadBalancerFailed', text) : allocationFailed(service.key, refusal)
    return { kept, events: [...events, event], settled: true, refusal, waitsFor }
  }
  const stays = kept && wanted.ok && isEnough(request, wanted.ips, kept.ips) // row 11
  return { kept: stays ? kept : null, events, settled: false, refusal: null }
}

type Missed = Found & { ok: false }

/**
 * Why the Service cannot have the address that a GlobalService or a reservation has for it; null: it can, or there is none. Clients use what
 * it has, so it only moves to an address that it gets. If the Service itself asks for one, it gives up the other one at
 * once, as in MetalLB.
 */
function missedShared(ledger: Ledger, request: Request, ips: readonly Ip[]): Missed | null {
  if (request.service.annotations[FLEET_ADDRESS] === undefined && !request.reservation) return null
  const found = allocateExactly(ledger, request, ips)
  return found.ok ? null : found
}

/**
 * Refuses to move a Service back to a reservation that it has left without us, for example while MetalLB ran. Clients use the
 * address that it has now. Null if the reservation is up to date, or the Service itself asks for the reserved address.
 */
function checkOutdated(ledger: Ledger, { service, reservation }: Request, kept: Bid): Missed | null {
  if (!reservation) return null
  const held = kept.ips.map(formatIp).filter((address) => holdsAddress(ledger, service, address))
  if (!isOutdatedFor(reservation, service.key, held) || !isOpen(requestOf(service).wanted)) return null
  const reserved = reservation.addresses.join()
  return no({
    code: 'invalidReservation',
    message: `AddressReservation ${reservation.name} is out of date: the Service had ${reserved}, and another program has given it ${held.join()} since; to go back, ask for ${reserved} with the annotation metallb.io/loadBalancerIPs, or else stop using the reservation`,
  })
}

const CLEARED: Review = { kept: null, events: [], settled: true, refusal: null }

/** Rows 4 and 6 to 9. */
function reviewCurrent(ledger: Ledger, request: Request): Pick<Review, 'kept' | 'events'> {
  const { service, pool } = request
  // The request may have only the family of its reservation, which the Service perhaps does not get.
  const stack = request.stack && stackOf(service.clusterFamilies)
  if (!hasAddress(service)) return { kept: null, events: [] } // row 6
  const events: ServiceEvent[] = []
  const ips = currentIps(service) // row 4
  const currentStack = ips && stackOf(ips.map(({ family }) => family))
  if (!ips || !currentStack) {
    const texts = service.ingress.map(({ ip }) => ip).filter((ip) => ip !== '')
    events.push(
      warning('nolbIPsIPFamily', `${quoted(texts)} in the status is neither one address nor one of each family`),
    )
  }
  if (stack === null) events.push(warning('noclusterIPsIPFamily', unknownFamily(service.headless).message))
  if (!ips || !currentStack) return { kept: null, events }
  const isPart = stack === 'dual' && service.ipFamilyPolicy === 'PreferDualStack'
  if (stack !== null && stack !== currentStack && !isPart) return { kept: null, events } // row 7
  const placed = place(ledger, request, ips)
  const found = placed.ok ? admit(ledger, request, placed.bid) : placed
  if (!found.ok) {
    const why = `current IP for ${service.key} not allowed by config, will attempt for new IP assignment: ${found.refusal.message}`
    return { kept: null, events: [...events, normal('ClearAssignment', why)] } // row 8
  }
  const isElsewhere = pool !== '' && !ledger.means(pool, found.bid.pool) // row 9
  return { kept: isElsewhere && stack !== null ? null : found.bid, events }
}

/** Whether the status has an address, even an invalid one. Hostname-only entries do not count. */
export function hasAddress({ ingress }: Service): boolean {
  return ingress.some(({ ip }) => ip !== '')
}

/** Null: one of them is invalid. */
function currentIps({ ingress }: Service): readonly Ip[] | null {
  const ips = ingress.filter(({ ip }) => ip !== '').map(({ ip }) => parseIp(ip))
  return ips.every((ip) => ip !== undefined) ? ips : null
}

/** Whether the held addresses are the wanted ones. A reservation of one family leaves the address of the other alone. */
function isEnough({ reservation }: Request, wanted: readonly Ip[], held: readonly Ip[]): boolean {
  const mayBeMore = wanted.length === 0 || reservation !== undefined
  return (mayBeMore || wanted.length === held.length) && wanted.every((ip) => held.some((other) => sameIp(ip, other)))
}

/** The event for a Service that gets no address. */
export function allocationFailed(key: string, { message }: Refusal): ServiceEvent {
  return warning('AllocationFailed', `Failed to allocate IP for ${key}: ${message}`)
}

/** An event about something that the user should check. */
export function warning(reason: string, message: string): ServiceEvent {
  return { type: 'Warning', reason, message }
}

/** An event about normal operation. */
export function normal(reason: string, message: string): ServiceEvent {
  return { type: 'Normal', reason, message }
}
