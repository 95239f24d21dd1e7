// SPDX-License-Identifier: Apache-2.0
/**
 * Decides which of the addresses in its status a Service may keep (rules 1 to 11 in converge.ts). It only reads the
 * allocation table, so that after a restart all Services can be validated before any address is allocated.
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

/** A Kubernetes Event to record on a Service. */
export type ServiceEvent = Readonly<{ type: 'Normal' | 'Warning'; reason: string; message: string }>

/** Result of validating the addresses in a Service's status. */
export type Review = Readonly<{
  /** Addresses that the Service keeps, or null if all its addresses are cleared. */
  kept: Bid | null
  events: readonly ServiceEvent[]
  /**
   * True if no missing address may be allocated. `error` then gives the reason, or is null if the Service needs no
   * address.
   */
  settled: boolean
  refusal: Refusal | null
  /**
   * Pools in which freed capacity could resolve the error of a Service that keeps its addresses. Absent if there are
   * none.
   */
  waitsFor?: readonly string[]
}>

/**
 * Validates the addresses in a Service's status against its spec and the configuration (rules 1 to 11 in converge.ts).
 * The result is valid until the allocation table changes.
 */
export function review(ledger: Ledger, request: Request): Review {
  const { service, stack, wanted } = request
  if (service.type !== 'LoadBalancer') return CLEARED // Rule 1.
  if (ledger.pools.length === 0) return { ...CLEARED, settled: false } // Rule 2; allocate.ts reports the error.
  if (service.clusterFamilies.length === 0 && !service.headless) {
    const refusal = noClusterIPs() // Rule 3.
    return { ...CLEARED, refusal, events: [allocationFailed(service.key, refusal)] }
  }
  const clusterIPs = service.headless ? 1 : service.clusterFamilies.length
  if (service.ipFamilyPolicy === 'RequireDualStack' && clusterIPs < 2) {
    const refusal = notEnoughClusterIPs(clusterIPs) // Rule 5.
    return { ...CLEARED, refusal, events: [warning('not enough clusterips', refusal.message)] }
  }
  const { kept, events } = reviewCurrent(ledger, request)
  if (stack === null && hasAddress(service)) {
    return { kept, events, settled: true, refusal: unknownFamily(service.headless) } // Rule 7, for invalid cluster IPs.
  }
  const missed = wanted.ok
    ? kept && (checkOutdated(ledger, request, kept) ?? missedShared(ledger, request, wanted.ips))
    : no(wanted.refusal)
  if (missed) {
    const { refusal, waitsFor } = missed
    const message = `invalid requested loadbalancer IPs: ${refusal.message}` // Rule 10.
    const text = refusal.code === 'objectTooLarge' ? refusal.message : message
    const event = kept ? warning('LoadBalancerFailed', text) : allocationFailed(service.key, refusal)
    return { kept, events: [...events, event], settled: true, refusal, waitsFor }
  }
  const stays = kept && wanted.ok && isEnough(request, wanted.ips, kept.ips) // Rule 11.
  return { kept: stays ? kept : null, events, settled: false, refusal: null }
}

type Missed = Found & { ok: false }

/**
 * Returns why the Service cannot get the address that a GlobalService or a reservation requests for it, or null if it
 * can or there is no such request. Clients use the current address, so the Service moves only once the new one is
 * available. If the Service itself requests an address, it releases the old one immediately, as in MetalLB.
 */
function missedShared(ledger: Ledger, request: Request, ips: readonly Ip[]): Missed | null {
  if (request.service.annotations[FLEET_ADDRESS] === undefined && !request.reservation) return null
  const found = allocateExactly(ledger, request, ips)
  return found.ok ? null : found
}

/**
 * Returns an error if applying the reservation would move the Service back to an address that it left without this
 * controller, for example while MetalLB was running. Clients use its current address. Returns null if the reservation
 * is up to date, or the Service itself requests the reserved address.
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

/** Returns the status addresses that the Service may keep under rules 4 and 6 to 9, and the resulting events. */
function reviewCurrent(ledger: Ledger, request: Request): Pick<Review, 'kept' | 'events'> {
  const { service, pool } = request
  // Use the families of the cluster IPs: the request may be narrowed to the family of a reservation that the Service
  // does not get.
  const stack = request.stack && stackOf(service.clusterFamilies)
  if (!hasAddress(service)) return { kept: null, events: [] } // Rule 6.
  const events: ServiceEvent[] = []
  const ips = currentIps(service) // Rule 4.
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
  if (stack !== null && stack !== currentStack && !isPart) return { kept: null, events } // Rule 7.
  const placed = place(ledger, request, ips)
  const found = placed.ok ? admit(ledger, request, placed.bid) : placed
  if (!found.ok) {
    const why = `current IP for ${service.key} not allowed by config, will attempt for new IP assignment: ${found.refusal.message}`
    return { kept: null, events: [...events, normal('ClearAssignment', why)] } // Rule 8.
  }
  const isElsewhere = pool !== '' && !ledger.means(pool, found.bid.pool) // Rule 9.
  return { kept: isElsewhere && stack !== null ? null : found.bid, events }
}

/**
 * Returns whether the Service's status contains an IP address, even an invalid one. Hostname-only entries are ignored.
 */
export function hasAddress({ ingress }: Service): boolean {
  return ingress.some(({ ip }) => ip !== '')
}

/** Parses the IP addresses in the Service's status. Returns null if any of them is invalid. */
function currentIps({ ingress }: Service): readonly Ip[] | null {
  const ips = ingress.filter(({ ip }) => ip !== '').map(({ ip }) => parseIp(ip))
  return ips.every((ip) => ip !== undefined) ? ips : null
}

/**
 * Returns whether the Service's current addresses satisfy its request. A single-family reservation does not affect an
 * address of the other family.
 */
function isEnough({ reservation }: Request, wanted: readonly Ip[], held: readonly Ip[]): boolean {
  const mayBeMore = wanted.length === 0 || reservation !== undefined
  return (mayBeMore || wanted.length === held.length) && wanted.every((ip) => held.some((other) => sameIp(ip, other)))
}

/** Returns the AllocationFailed event for a Service that gets no address. */
export function allocationFailed(key: string, { message }: Refusal): ServiceEvent {
  return warning('AllocationFailed', `Failed to allocate IP for ${key}: ${message}`)
}

/** Returns a Service event of type Warning. */
export function warning(reason: string, message: string): ServiceEvent {
  return { type: 'Warning', reason, message }
}

/** Returns a Service event of type Normal. */
export function normal(reason: string, message: string): ServiceEvent {
  return { type: 'Normal', reason, message }
}
