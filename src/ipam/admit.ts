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

/** Addresses that a Service may claim now, or why it may not. */
export type Found =
  | Readonly<{ ok: true; bid: Bid }>
  /** `waitsFor`: pools where freed room could resolve the refusal. */
  | Readonly<{ ok: false; refusal: Refusal; waitsFor: readonly string[] }>

/** A refusal. `waitsFor` is empty if no freed room could resolve it. */
export function no(refusal: Refusal, waitsFor: readonly string[] = []): Found & { ok: false } {
  return { ok: false, refusal, waitsFor }
}

/**
 * Whether the configuration allows the Service exactly these addresses: all in one pool that is for the Service.
 * autoAssign does not matter here.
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
 * Whether the other users of these addresses share them with the Service. `bid` comes from `place`. An address from another program
 * is shared with nobody, but is not taken from a Service that has it: or else a tenant's Gateway could drive others out. Nor
 * does it keep the owner from a reserved or retained address.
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

/** Whether the Service can have exactly the addresses that it asks for. They must match its families and its pool, too. */
export function allocateExactly(ledger: Ledger, request: Request, ips: readonly Ip[]): Found {
  const { pool, stack } = request
  if (stack !== null && stackOf(ips.map(({ family }) => family)) !== stack) return no(familyMismatch(ips, stack))
  const placed = place(ledger, request, ips)
  if (!placed.ok) return placed
  const { bid } = placed
  if (pool !== '' && !ledger.means(pool, bid.pool)) return no(poolMismatch(ips, { holds: bid.pool, asked: pool }))
  return admit(ledger, request, bid)
}
