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

/**
 * Returns the step that evaluates each pool for the Service, in name order as the allocator does. A pool counts as a
 * problem only if the Service has no address, and the pool is meant for the Service but cannot serve it.
 */
export function listPoolSteps(
  service: Service,
  { pools }: ConfigModel,
  table: AllocationTable,
): readonly ExplainStep[] {
  const isPending = service.ingress.length === 0
  const address = parseIp(service.ingress[0]?.ip ?? '')
  const currentPool = address && table.findPool(address)?.name

  const facts = pools.map((pool): ExplainFact => {
    const subject = pool.name
    if (subject === currentPool) {
      return buildFact('ok', `allocated ${formatList(service.ingress.map(({ ip }) => ip))}`, subject)
    }

    const mismatch = explainMismatch(pool, service, table)
    if (mismatch !== null) return buildFact('note', mismatch, subject)

    const error = tryPool(pool, service, table)
    if (!error) return buildFact('note', `could serve this Service${isPending ? '' : ', too'}`, subject)
    // The error message of an exhausted pool would mention the request that `tryPool` has made up.
    if (error.code === 'poolExhausted') return buildFact(isPending ? 'problem' : 'note', 'has no free address', subject)
    return isPending
      ? { ...buildFact('problem', error.message, subject), restates: error.code }
      : buildFact('note', error.message, subject)
  })
  return facts.length === 0 ? [] : [{ title: 'Pools', facts }]
}

/** Returns why a pool is not meant for the Service, or null if it is. */
function explainMismatch(pool: Pool, service: Service, table: AllocationTable): string | null {
  const requestedPool = getAnnotation(service, 'address-pool') ?? ''
  if (requestedPool !== '' && !table.poolNameMatches(requestedPool, pool.name)) {
    return `not used, because the Service requests pool ${requestedPool}`
  }

  const { requested } = parseAllocationRequest(service, table)
  if (!requested.ok) return 'is not considered, because the request is invalid'
  if (requested.ips.length > 0 && !requested.ips.some((ip) => table.findPool(ip)?.name === pool.name)) {
    return 'does not contain the requested address'
  }
  if (requestedPool === '' && !pool.autoAssign && requested.ips.length === 0) {
    return 'has autoAssign off, and the Service does not name it'
  }

  const mismatch = checkServiceAllocation(pool, service)
  return mismatch && `${mismatch} (it is for ${describeServiceAllocation(pool)})`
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
