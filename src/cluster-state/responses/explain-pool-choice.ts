// SPDX-License-Identifier: Apache-2.0
/** Explains why a Service has or does not have an address from each pool. */
import { buildFact, type ExplainFact, type ExplainStep } from '../../diagnostics/explain-response.ts'
import { findAllocation } from '../../ipam/allocate.ts'
import { parseAllocationRequest } from '../../ipam/allocation-request.ts'
import type { AllocationTable } from '../../ipam/allocation-table.ts'
import { checkServiceAllocation, describeServiceAllocation } from '../../ipam/pool-selection.ts'
import type { ConfigModel } from '../../model/config/config-model.ts'
import { formatList } from '../../model/message-format.ts'
import type { Pool } from '../../model/pool/pool.ts'
import type { Service } from '../../model/service/service.ts'
import { getAnnotation } from '../../model/service/service-annotations.ts'
import { parseIp } from '../../net/ip.ts'

/** Pools that are passed over for the same reason share one line if there are more of them than this. */
const MAX_SEPARATE_POOLS = 3

/** The fact about one pool. `reason` says the same without the pool's details, so that it suits other pools too. */
type PoolVerdict = Readonly<{ fact: ExplainFact; reason: string }>

/** Returns the step that evaluates the pools for the Service, in name order as the allocator does. */
export function listPoolSteps(
  service: Service,
  { pools }: ConfigModel,
  table: AllocationTable,
): readonly ExplainStep[] {
  const verdicts = pools.map((pool) => evaluatePool(pool, service, table))
  const groups = Map.groupBy(verdicts, ({ reason }) => reason)

  const facts = verdicts.flatMap((verdict) => {
    const group = groups.get(verdict.reason) ?? []
    if (group.length <= MAX_SEPARATE_POOLS) return verdict.fact
    if (verdict !== group[0]) return []

    const subject = formatList(group.map(({ fact }) => fact.subject))
    return { ...verdict.fact, subject, text: `each ${verdict.reason}` }
  })
  return facts.length === 0 ? [] : [{ title: 'Pools', facts }]
}

/** A pool counts as a problem only if the Service has no address, and the pool is meant for it but cannot serve it. */
function evaluatePool(pool: Pool, service: Service, table: AllocationTable): PoolVerdict {
  const buildVerdict = (result: Parameters<typeof buildFact>[0], reason: string, text = reason) => ({
    fact: buildFact(result, text, pool.name),
    reason,
  })

  const address = parseIp(service.ingress[0]?.ip ?? '')
  if (address && table.findPool(address)?.name === pool.name) {
    return buildVerdict('ok', `allocated ${formatList(service.ingress.map(({ ip }) => ip))}`)
  }

  const mismatch = explainMismatch(pool, service, table)
  if (mismatch !== null) return buildVerdict('note', mismatch)

  const restriction = checkServiceAllocation(pool, service)
  if (restriction !== null) {
    const text = `${restriction} (it is for ${describeServiceAllocation(pool)})`
    return buildVerdict('note', 'has a serviceAllocation that does not select this Service', text)
  }

  const isPending = service.ingress.length === 0
  const error = tryPool(pool, service, table)
  if (!error) return buildVerdict('note', `could serve this Service${isPending ? '' : ', too'}`)

  const result = isPending ? 'problem' : 'note'
  // The error message of an exhausted pool would mention the request that `tryPool` has made up.
  if (error.code === 'poolExhausted') return buildVerdict(result, 'has no free address')

  const { fact, reason } = buildVerdict(result, `cannot serve this Service (${error.code})`, error.message)
  return { fact: isPending ? { ...fact, restates: error.code } : fact, reason }
}

/** Returns why the Service's request rules out a pool, or null if it does not. */
function explainMismatch(pool: Pool, service: Service, table: AllocationTable): string | null {
  const requestedPool = getAnnotation(service, 'address-pool') ?? ''
  if (requestedPool !== '' && !table.poolNameMatches(requestedPool, pool.name)) {
    return `is not used, because the Service requests pool ${requestedPool}`
  }

  const { requested } = parseAllocationRequest(service, table)
  if (!requested.ok) return 'is not considered, because the request is invalid'
  if (requested.ips.length > 0 && !requested.ips.some((ip) => table.findPool(ip)?.name === pool.name)) {
    return 'does not contain the requested address'
  }
  if (requestedPool === '' && !pool.autoAssign && requested.ips.length === 0) {
    return 'has autoAssign off, and the Service does not name it'
  }
  return null
}

/**
 * Returns the error that the Service would get if it had no address and asked this pool for one, or null if the pool
 * can serve it. A request for specific addresses is tried unchanged.
 */
function tryPool({ name }: Pool, service: Service, table: AllocationTable) {
  const request = parseAllocationRequest({ ...service, ingress: [] }, table)
  const hasAddresses = request.requested.ok && request.requested.ips.length > 0
  const found = findAllocation(table, hasAddresses ? request : { ...request, pool: name })
  return found.ok ? null : found.error
}
