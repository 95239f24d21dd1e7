// SPDX-License-Identifier: Apache-2.0
/**
 * Which reason a Service hears. Often several things stand between a Service and an address, and the search for one
 * (allocate.ts) ends at the last of them. The Service hears of the one that its user can mend, and that is enough:
 *
 *  no address, because                  but                                            so the Service hears
 *  1 the pools are full                 others share one there under its key           what keeps it from sharing that one
 *  2 the pools lack a family            a pool with autoAssign off has it              autoAssignOff
 *  3 of anything else about its pools   a pool would do as its object is now,          poolHeldBack, with that error
 *                                       and an error holds this change back
 *  4 of anything else                                                                  the same
 *
 * Row 3 applies to what rows 1 and 2 leave, so it gives way to what the Service itself has to change.
 */
import { type Family, formatIp, type Ip, otherFamily } from '../lib/ip.ts'
import type { Pool } from '../model/pool.ts'
import { namesOf } from '../model/wording.ts'
import { admit, type Found, no } from './admit.ts'
import { familiesOf } from './family.ts'
import type { Bid, Ledger } from './ledger.ts'
import { mismatchOf } from './pools.ts'
import {
  autoAssignOff,
  type Fill,
  noAvailablePool,
  POOL_REFUSALS,
  poolExhausted,
  poolHeldBack,
  poolLacksFamily,
  type RefusalCode,
  unknownFamily,
} from './refusal.ts'
import type { Request } from './request-types.ts'

/** The refusal if `pools` are those that the Service may use, and none of them offered an address. */
export function whyNothingFree(ledger: Ledger, request: Request, pools: readonly Pool[]): Found {
  const { service, pool: asked, stack } = request
  if (stack === null) return no(unknownFamily(service.headless))
  const suitable = pools.filter((pool) => suits(ledger, request, pool))
  if (suitable.length === 0) return no(poolLacksFamily(namesOf(pools), stack))
  const unshared = whyNotShared(ledger, request, suitable)
  if (unshared) return unshared
  const fills: Fill[] = suitable.flatMap((pool) =>
    familiesOf(stack).map((family) => measureFill(ledger, pool.name, family)),
  )
  const full = fills.filter(({ assigned, capacity, withheld = 0n }) => capacity > 0n && assigned + withheld >= capacity)
  return no(poolExhausted(asked, full), namesOf(suitable))
}

/** The refusal if the Service would get the bid, but a speaker reports its address `ip` as a gateway or the like. */
export function whyWithheld(ledger: Ledger, request: Request, { pool, ips, ip }: Bid & Readonly<{ ip: Ip }>): Found {
  const fill = measureFill(ledger, pool, ip.family)
  const { code, message } = poolExhausted(request.pool, [
    { ...fill, withheld: fill.withheld || 1n, firstWithheld: ledger.takenAt(ip) },
  ])
  const advice = 'add addresses to the pool, or remove the taken addresses from it so that another pool can be used'
  const permitted = ledger.pools.filter((one) => mismatchOf(one, request.service) === null)
  return no({ code, message: `${message}; ${advice}`, awaited: ips.map(formatIp) }, namesOf(permitted))
}

function measureFill(ledger: Ledger, pool: string, family: Family): Fill {
  const { assigned, capacity, withheld, firstWithheld } = ledger.fill(pool, family)
  const only = ledger.fill(pool, otherFamily(family)).capacity === 0n
  return { pool, family, only, assigned, capacity, withheld, firstWithheld }
}

/** The refusal if no pool that assigns addresses automatically has what this Service needs. */
export function whyNoneAutomatic(ledger: Ledger, request: Request, candidates: readonly Pool[]): Found {
  const byName = ledger.pools.filter((pool) => !pool.autoAssign && mismatchOf(pool, request.service) === null)
  const helpful = byName.filter((pool) => suits(ledger, request, pool))
  if (helpful.length > 0) return no(autoAssignOff(namesOf(helpful)))
  const lacking = [...candidates, ...byName]
  if (lacking.length > 0) return whyNothingFree(ledger, request, lacking)
  // A pool with autoAssign that allows this Service, but is no candidate, has a serviceAllocation that selects nothing.
  const why = (pool: Pool) => mismatchOf(pool, request.service) ?? 'has a serviceAllocation that selects nothing'
  return no(noAvailablePool(ledger.pools.map((pool) => `pool ${pool.name} ${why(pool)}`)))
}

/** Whether the pool has addresses of the families that the Service needs, free or not. */
export function suits(ledger: Ledger, { service, stack }: Request, { name }: Pool): boolean {
  const families = stack === null ? [] : familiesOf(stack)
  const has = (family: Family) => ledger.fill(name, family).capacity > 0n
  return service.ipFamilyPolicy === 'PreferDualStack' ? families.some(has) : families.every(has)
}

/** Row 1. Null: there is no address that others share under the key of this Service. */
function whyNotShared(ledger: Ledger, request: Request, pools: readonly Pool[]): Found | null {
  const { terms, stack } = request
  for (const { name: pool } of pools) {
    for (const family of stack === null ? [] : familiesOf(stack)) {
      const ip = ledger.firstUnderKey(pool, family, terms)
      const found = ip && admit(ledger, request, { pool, ips: [ip], terms })
      if (found && !found.ok) return { ...found, waitsFor: namesOf(pools) }
    }
  }
  return null
}

const ABOUT_POOLS: ReadonlySet<RefusalCode> = new Set(POOL_REFUSALS)

type Refused = Found & { ok: false }

/** Row 3: what becomes of the refusal `now`, if the same search in the pools that are held back ends with `later`. */
export function unlessHeldBack(ledger: Ledger, { pool: asked }: Request, found: { now: Refused; later: Found }): Found {
  const { now, later } = found
  const { heldBack } = ledger
  if (!heldBack || !ABOUT_POOLS.has(now.refusal.code)) return now
  // A requested pool that only exists there is the reason even if it lacks something: its own error may be about that.
  const isOnlyThere = !ledger.pool(asked) && heldBack.later.pool(asked) !== undefined
  const pool = later.ok && hasMore(ledger, heldBack.later, later) ? later.bid.pool : isOnlyThere ? asked : null
  return pool === null ? now : { ...now, refusal: poolHeldBack(pool, heldBack.error) }
}

/** `later` has none of its addresses in use: the change must bring more than there are in use now. */
function hasMore(ledger: Ledger, later: Ledger, { bid: { pool, ips } }: Found & { ok: true }): boolean {
  if (!ledger.pool(pool)) return true
  return ips.every(({ family }) => later.fill(pool, family).capacity > ledger.fill(pool, family).assigned)
}
