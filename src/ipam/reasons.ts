// SPDX-License-Identifier: Apache-2.0
/**
 * Chooses which allocation error a Service reports. Often several causes prevent an allocation, and the search
 * (allocate.ts) stops at the last of them. The Service reports the cause that its user can fix and whose fix is
 * sufficient:
 *
 *   no address because            but                                                     reported error
 *   1 the pools are exhausted     other Services share an address there under its key     the sharing conflict on that address
 *   2 the pools lack a family     a pool with autoAssign off has the family               autoAssignOff
 *   3 of another pool problem     the latest spec of a pool would work, but a             poolConfigStale, with that error
 *                                 configuration error blocks the change
 *   4 of any other problem                                                                that problem
 *
 * Rule 3 applies to the errors that rules 1 and 2 leave, so a change that the Service itself needs takes precedence.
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

/** Returns the allocation failure for a Service that may use `pools` when none of them offered an address. */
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

/**
 * Returns the allocation failure for a Service that would get the candidate if a speaker did not report its address
 * `ip` as infrastructure, such as a gateway.
 */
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

/** Returns the allocation failure for a Service that no autoAssign pool can serve. */
export function whyNoneAutomatic(ledger: Ledger, request: Request, candidates: readonly Pool[]): Found {
  const byName = ledger.pools.filter((pool) => !pool.autoAssign && mismatchOf(pool, request.service) === null)
  const helpful = byName.filter((pool) => suits(ledger, request, pool))
  if (helpful.length > 0) return no(autoAssignOff(namesOf(helpful)))
  const lacking = [...candidates, ...byName]
  if (lacking.length > 0) return whyNothingFree(ledger, request, lacking)
  // An autoAssign pool that allows this Service but is not a candidate has a serviceAllocation that selects nothing.
  const why = (pool: Pool) => mismatchOf(pool, request.service) ?? 'has a serviceAllocation that selects nothing'
  return no(noAvailablePool(ledger.pools.map((pool) => `pool ${pool.name} ${why(pool)}`)))
}

/**
 * Returns whether the pool contains addresses of the IP families that the Service needs, whether or not they are free.
 */
export function suits(ledger: Ledger, { service, stack }: Request, { name }: Pool): boolean {
  const families = stack === null ? [] : familiesOf(stack)
  const has = (family: Family) => ledger.fill(name, family).capacity > 0n
  return service.ipFamilyPolicy === 'PreferDualStack' ? families.some(has) : families.every(has)
}

/**
 * Returns why the Service cannot share an address that other Services use with its sharing key (rule 1), or null if
 * there is no such address.
 */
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

/**
 * Replaces the failure `now` with a poolConfigStale error if the pool changes that a configuration error blocks would
 * resolve it (rule 3). `pending` is the result of the same search in those pools.
 */
export function unlessHeldBack(ledger: Ledger, { pool: asked }: Request, found: { now: Refused; later: Found }): Found {
  const { now, later } = found
  const { heldBack } = ledger
  if (!heldBack || !ABOUT_POOLS.has(now.refusal.code)) return now
  // A requested pool that is not applied yet is the cause even if it cannot serve the Service, because its
  // configuration error may be about exactly that.
  const isOnlyThere = !ledger.pool(asked) && heldBack.later.pool(asked) !== undefined
  const pool = later.ok && hasMore(ledger, heldBack.later, later) ? later.bid.pool : isOnlyThere ? asked : null
  return pool === null ? now : { ...now, refusal: poolHeldBack(pool, heldBack.error) }
}

/**
 * Returns whether the blocked change would provide more addresses than are in use now. The comparison is needed because
 * the `pending` table has no allocations.
 */
function hasMore(ledger: Ledger, later: Ledger, { bid: { pool, ips } }: Found & { ok: true }): boolean {
  if (!ledger.pool(pool)) return true
  return ips.every(({ family }) => later.fill(pool, family).capacity > ledger.fill(pool, family).assigned)
}
