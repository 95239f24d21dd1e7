// SPDX-License-Identifier: Apache-2.0

import { formatIp, type Ip } from '../lib/ip.ts'
import { describeService } from '../model/tenancy.ts'
import { addressesOf } from './address-lists.ts'
import { stackOf } from './family.ts'
import type { Bid, Ledger } from './ledger.ts'
import { mismatchOf } from './pools.ts'
import { isStatusIgnored, leavingFor, moveFrom, whyPromised } from './promised.ts'
import { isBuggy } from './ranges.ts'
import {
  addressAvoided,
  addressesInTwoPools,
  addressInNoPool,
  addressOfOtherProgram,
  addressTaken,
  familyMismatch,
  poolMismatch,
  poolNotForService,
  type Refusal,
} from './refusal.ts'
import type { Request } from './request-types.ts'

/** Result of an address search: a candidate allocation that the Service may claim now, or the allocation error. */
export type Found =
  | Readonly<{ ok: true; bid: Bid }>
  /** `waitsFor` names the pools in which freed capacity could resolve the error. */
  | Readonly<{ ok: false; refusal: Refusal; waitsFor: readonly string[] }>

/**
 * Returns a failed `Found` for an allocation error. `waitsFor` names the pools in which freed capacity could resolve
 * the error, if any.
 */
export function no(refusal: Refusal, waitsFor: readonly string[] = []): Found & { ok: false } {
  return { ok: false, refusal, waitsFor }
}

/**
 * Checks that the configuration allows the Service to use exactly these addresses: all must be in one pool whose
 * serviceAllocation matches the Service. The pool's autoAssign is ignored. Returns the candidate allocation or the
 * error.
 */
export function place(ledger: Ledger, { service, terms }: Request, ips: readonly Ip[]): Found {
  const pools = ips.map((ip) => ledger.poolAt(ip))
  const homeless = ips.filter((_, i) => !pools[i])
  const [pool] = pools
  if (!pool || homeless.length > 0) return no(addressInNoPool(ips, homeless))
  if (pools.some((other) => other !== pool)) {
    const names = pools.map((other) => other?.name ?? '')
    return no(addressesInTwoPools(ips, names))
  }
  const buggy = pool.avoidBuggyIps ? ips.find(isBuggy) : undefined
  if (buggy) return no(addressAvoided(buggy, pool.name))
  const isHolder = () => ips.every((ip) => addressesOf(service).includes(formatIp(ip)))
  const mismatch = mismatchOf(pool, service, isHolder)
  if (mismatch !== null) return no(poolNotForService(pool.name, mismatch, ips))
  return { ok: true, bid: { pool: pool.name, ips, terms } }
}

/**
 * Checks that a candidate allocation from `place` does not conflict with other users of its addresses, with
 * reservations or with retained addresses.
 *
 * An address that another controller wrote into a Service status is never shared. It is not revoked from a Service that
 * already has it, because a tenant's Gateway could otherwise evict other Services. It also does not block the owner of
 * a reserved or retained address.
 */
export function admit(ledger: Ledger, request: Request, bid: Bid): Found {
  const { service, reservation } = request
  for (const address of bid.ips.map(formatIp)) {
    const user = ledger
      .listReservers(address)
      .find((other) => other !== service.key && !isStatusIgnored(ledger, other, address))
    if (user !== undefined && !addressesOf(service).includes(address))
      return no(addressOfOtherProgram(service.key, address, user), [bid.pool])
    const promised = whyPromised(ledger, request, address)
    if (promised) return no(promised, [bid.pool])
  }
  const conflict = ledger.conflict(service.key, bid, leavingFor(ledger, request, bid.ips))
  if (!conflict) return { ok: true, bid }
  if (reservation?.service !== '' || bid.terms.key !== '' || conflict.type === 'port')
    return no(addressTaken(service.key, bid.terms, conflict), [bid.pool])
  const [user = ''] = conflict.users
  const message = `${describeService(service.key, user)} has ${formatIp(conflict.ip)} of AddressReservation ${reservation.name}; ${moveFrom(user, service)}`
  return no({ code: 'addressInUse', message }, [bid.pool])
}

/**
 * Returns a candidate allocation of exactly the requested addresses, or the error that prevents it. The addresses must
 * also match the Service's IP families and its requested pool.
 */
export function allocateExactly(ledger: Ledger, request: Request, ips: readonly Ip[]): Found {
  const { pool, stack } = request
  if (stack !== null && stackOf(ips.map(({ family }) => family)) !== stack) return no(familyMismatch(ips, stack))
  const placed = place(ledger, request, ips)
  if (!placed.ok) return placed
  const { bid } = placed
  if (pool !== '' && !ledger.means(pool, bid.pool)) return no(poolMismatch(ips, { holds: bid.pool, asked: pool }))
  return admit(ledger, request, bid)
}
