// SPDX-License-Identifier: Apache-2.0
/**
 * Selects addresses for a Service that has none. In order of precedence, these are the requested addresses, the
 * Service's previous addresses, the first usable addresses of the requested pool, or those of the first autoAssign pool
 * that has any. All addresses come from one pool. This file does not modify the allocation table.
 */
import { formatIp, type Ip } from '../lib/ip.ts'
import type { Pool } from '../model/pool.ts'
import { namesOf } from '../model/wording.ts'
import { allocateExactly, type Found, no } from './admit.ts'
import { familiesOf, primaryOf } from './family.ts'
import type { Bid, Ledger } from './ledger.ts'
import { refuseOversizedNamespace } from './oversized.ts'
import { automaticGroups, mismatchOf } from './pools.ts'
import { suits, unlessHeldBack, whyNoneAutomatic, whyNothingFree, whyWithheld } from './reasons.ts'
import { isOwnDespiteHint, recall } from './recall.ts'
import { noPools, poolNotForService, singleStackWithTwo, unknownFamily, unknownPool } from './refusal.ts'
import type { Request } from './request-types.ts'

/**
 * Returns the addresses that a Service without an allocation may claim now, or the allocation error that is most
 * actionable for the user (see reasons.ts).
 */
export function allocate(ledger: Ledger, request: Request): Found {
  if (request.chosen) return { ok: true, bid: request.chosen }
  const now = search(ledger, request)
  if (now.ok || !ledger.heldBack) return now
  return unlessHeldBack(ledger, request, { now, later: search(ledger.heldBack.later, request) })
}

function search(ledger: Ledger, request: Request): Found {
  const { service, wanted, pool, stack } = request
  if (ledger.pools.length === 0) return no(noPools())
  if (!wanted.ok) return no(wanted.refusal)
  const oversized = refuseOversizedNamespace(ledger.pools, service)
  if (oversized) return no(oversized)
  if (stack === null) return no(unknownFamily(service.headless))
  if (wanted.ips.length > 0) return allocateExactly(ledger, request, wanted.ips)
  if (stack === 'dual' && service.ipFamilyPolicy === 'SingleStack') return no(singleStackWithTwo())
  const bid = recall(ledger, request)
  if (bid) return dropWithheld(ledger, request, bid)
  const found = pool === '' ? allocateAutomatically(ledger, request) : allocateFromPool(ledger, request)
  return found.ok ? dropWithheld(ledger, request, found.bid) : found
}

/**
 * Removes from the candidate the addresses that a speaker reports as infrastructure, such as a gateway. The pool was
 * chosen without regard to such reports. If they exclude all that is left in the pool, the Service waits, because a
 * forged report must not redirect it to another pool.
 */
function dropWithheld(ledger: Ledger, request: Request, bid: Bid): Found {
  const isWithheld = (ip: Ip) => ledger.isWithheldByReport(ip) && !isOwnDespiteHint(ledger, request, ip)
  const withheld = bid.ips.find(isWithheld)
  if (!withheld) return { ok: true, bid }
  const ips = bid.ips.filter((ip) => !isWithheld(ip))
  if (ips.length > 0 && request.service.ipFamilyPolicy === 'PreferDualStack') return { ok: true, bid: { ...bid, ips } }
  return whyWithheld(ledger, request, { ...bid, ip: withheld })
}

function allocateFromPool(ledger: Ledger, request: Request): Found {
  const pool = ledger.pool(request.pool)
  if (!pool) return no(unknownPool(request.pool, namesOf(ledger.pools)))
  const pools = ledger.meantBy(pool.name).filter((one) => mismatchOf(one, request.service) === null)
  const mismatch = pools.length === 0 ? mismatchOf(pool, request.service) : null
  if (mismatch !== null) return no(poolNotForService(pool.name, mismatch))
  return choose(ledger, request, pools) ?? whyNothingFree(ledger, request, pools)
}

function allocateAutomatically(ledger: Ledger, request: Request): Found {
  const groups = automaticGroups(ledger.pools, request.service)
  let lastChoice: Found | null = null
  for (const group of groups) {
    const found = choose(ledger, request, group)
    if (found?.ok && !isLastChoice(ledger, found.bid.ips)) return found
    lastChoice = preferLessHarm(ledger, lastChoice, found)
  }
  if (lastChoice) return lastChoice
  const candidates = groups.flat()
  const isFull = candidates.some((pool) => suits(ledger, request, pool))
  return isFull ? whyNothingFree(ledger, request, candidates) : whyNoneAutomatic(ledger, request, candidates)
}

/**
 * Returns addresses from the first of `pools` that satisfies the Service's IP families and ipFamilyPolicy, or null.
 * PreferDualStack gets one address of each family if a pool has both, else one of the primary family, else one of the
 * other family. A pool that has only retained addresses left is tried last. In-use hints (taken.ts) do not affect the
 * choice of the pool.
 */
function choose(ledger: Ledger, request: Request, pools: readonly Pool[]): Found | null {
  const { service, terms, stack } = request
  const families = stack === null ? [] : familiesOf(stack)
  const primary = primaryOf(service.ipFamilies)
  let fallback: Bid | null = null
  let lastChoice: Found | null = null
  for (const { name } of pools) {
    const ips = families.map((family) => ledger.findCandidate(name, family, terms)).filter((ip) => ip !== null)
    if (ips.length === families.length) {
      const found = { ok: true, bid: { pool: name, ips, terms } } as const
      if (!isLastChoice(ledger, ips)) return found
      lastChoice = preferLessHarm(ledger, lastChoice, found)
    }
    const better = fallback === null || (fallback.ips[0]?.family !== primary && ips[0]?.family === primary)
    if (ips.length > 0 && better) fallback = { pool: name, ips, terms }
  }
  return lastChoice ?? (fallback && service.ipFamilyPolicy === 'PreferDualStack' ? { ok: true, bid: fallback } : null)
}

/**
 * Chooses between the retained addresses of two exhausted pools, by the reassignment order that applies within one
 * pool. `earlier` wins a tie.
 */
function preferLessHarm(ledger: Ledger, earlier: Found | null, later: Found | null): Found | null {
  if (!earlier?.ok || !later?.ok) return earlier ?? later
  return ledger.measureReassignment(later.bid) < ledger.measureReassignment(earlier.bid) ? later : earlier
}

function isLastChoice(ledger: Ledger, ips: Bid['ips']): boolean {
  return ips.some((ip) => ledger.promises.keptAt(formatIp(ip)).length > 0)
}
