// SPDX-License-Identifier: Apache-2.0
/**
 * Gives a Service without addresses its previous addresses, as far as it may still use them. This file does not modify
 * the allocation table.
 */
import { formatIp, type Ip } from '../lib/ip.ts'
import { allocateExactly, type Found, no } from './admit.ts'
import { familiesOf } from './family.ts'
import type { Bid, Ledger } from './ledger.ts'
import { automaticGroups } from './pools.ts'
import { ipsOf } from './promised.ts'
import { autoAssignOff } from './refusal.ts'
import { isOpen } from './request.ts'
import type { Request } from './request-types.ts'
import { type ServiceEvent, warning } from './review.ts'
import { isServedBy, isUnauthenticated, sentenceAbout } from './taken.ts'

/**
 * Returns the previous addresses that the Service can reuse, without those that an in-use hint rules out. Returns null
 * if there are none.
 */
export function recalled(ledger: Ledger, request: Request): Bid | null {
  const bid = findLastAddresses(ledger, request)
  const ips = bid?.ips.filter((ip) => !isAvoided(ledger, request, ip)) ?? []
  return bid && ips.length > 0 ? { ...bid, ips } : null
}

/**
 * Returns an allocation of the Service's previous addresses, completed with a new address for any missing IP family, or
 * null if that does not satisfy the Service. A previous address with an in-use hint is replaced from the same pool, so
 * that the hint does not decide which pool the Service gets.
 */
export function recall(ledger: Ledger, request: Request): Bid | null {
  const { service, stack, terms } = request
  const bid = findLastAddresses(ledger, request)
  if (!bid || stack === null) return null
  const families = familiesOf(stack)
  const ips = families.flatMap((family) => {
    const last = bid.ips.find((ip) => ip.family === family)
    if (!last) return ledger.findCandidate(bid.pool, family, terms) ?? []
    return isAvoided(ledger, request, last) ? (ledger.findUnclaimed(bid.pool, family) ?? last) : last
  })
  return ips.length === families.length || service.ipFamilyPolicy === 'PreferDualStack' ? { ...bid, ips } : null
}

/**
 * Returns the previous addresses that the Service could reuse if in-use hints were ignored, or null if there are none.
 */
export function findLastAddresses(ledger: Ledger, request: Request): Bid | null {
  const bids = lastOf(ledger, request).flatMap((ip) => {
    const found = again(ledger, request, ip)
    return found.ok ? found.bid : []
  })
  const [first] = bids
  return first ? { ...first, ips: bids.flatMap(({ pool, ips }) => (pool === first.pool ? ips : [])) } : null
}

/**
 * Returns whether an in-use hint rules out a previous address. A hint is not proof, so it rules out neither a retained
 * address nor one that the Service would share with another Service.
 */
function isAvoided(ledger: Ledger, request: Request, ip: Ip): boolean {
  const taken = ledger.takenAt(ip)
  if (!taken || !isUnauthenticated(taken)) return false
  return !isOwnDespiteHint(ledger, request, ip) && !ledger.isLeased(formatIp(ip))
}

/**
 * Returns whether the address is retained for the Service, or is its previous address and the Service is the name
 * server that speakers report there.
 */
export function isOwnDespiteHint(ledger: Ledger, { service }: Request, ip: Ip): boolean {
  const [note, taken] = [ledger.promises.noteOf(service.key), ledger.takenAt(ip)]
  if (!note?.addresses.includes(formatIp(ip))) return false
  return note.state === 'Kept' || (taken !== undefined && isServedBy(taken, service))
}

/** Returns a warning event if the Service is assigned `ips` although a different address was retained for it. */
export function notTakenBack(ledger: Ledger, request: Request, ips: readonly Ip[]): readonly ServiceEvent[] {
  if (ledger.promises.noteOf(request.service.key)?.state !== 'Kept') return []
  const lost = lastOf(ledger, request).find((ip) => !ips.map(formatIp).includes(formatIp(ip)))
  if (!lost) return []
  const found = again(ledger, request, lost)
  const why = found.ok ? 'its pool has no address of the other family' : found.refusal.message
  return [warning('keptAddressLost', `${formatIp(lost)} was kept for this Service, and is not taken back: ${why}`)]
}

function lastOf(ledger: Ledger, { service, wanted, stack }: Request): readonly Ip[] {
  const note = ledger.promises.noteOf(service.key)
  if (!note || !isOpen(wanted) || stack === null) return []
  return ipsOf(note).filter(({ family }) => familiesOf(stack).includes(family))
}

function again(ledger: Ledger, request: Request, ip: Ip): Found {
  const { service, terms } = request
  const isKept = ledger.promises.noteOf(service.key)?.state === 'Kept'
  const taken = ledger.takenAt(ip)
  if (taken && !isServedBy(taken, service) && !isUnauthenticated(taken))
    return no({ code: 'addressInUse', message: sentenceAbout(taken) })
  // Unless the address is retained for the Service, the Service has no more right to it than any other.
  const promised = isKept ? undefined : ledger.promises.at(formatIp(ip))
  if (promised && terms.key === '') return no({ code: 'addressKept', message: `${formatIp(ip)} is ${promised.what}` })
  const pool = ledger.poolAt(ip)
  const isOffered = request.pool !== '' || (pool && automaticGroups([pool], service).flat().length > 0)
  if (!isKept && !isOffered) return no(autoAssignOff(pool ? [pool.name] : []))
  return allocateExactly(ledger, { ...request, stack: ip.family }, [ip])
}
