// SPDX-License-Identifier: Apache-2.0
/** Explains whether speakers announce a LoadBalancer Service of another class, and what would make them do so. */

import { checkStatusOwnership } from '../../ipam/address-conflicts.ts'
import { getStatusAddresses } from '../../ipam/address-index.ts'
import { checkForeignClassService, explainForeignClassPending } from '../../ipam/foreign-class.ts'
import { isUnannounceable } from '../../ipam/reservation-policy.ts'
import { formatList } from '../../model/message-format.ts'
import { describeLoadBalancerClass, type Service, selectAnnouncedAddresses } from '../../model/service.ts'
import { resolveAssignedAddresses } from '../../plan/eligibility.ts'
import { buildClusterState, DryRun } from './dry-run.ts'
import { assumeEndpointsOnAllNodes, buildNodeSteps } from './explain-service.ts'
import type { ExplainContext, Explanation } from './explain-types.ts'

const EMPTY_EXPLANATION = { code: null, since: null, steps: [], history: [], remediation: null } as const

/** Returns the `metallb explain` report for a Service whose type is not LoadBalancer. */
export function explainNonLoadBalancer({ key, type }: Service): Explanation {
  const summary = `it is of type ${type}, and only Services of type LoadBalancer get an address`
  return { ...EMPTY_EXPLANATION, summary, concerns: [`Service ${key}`] }
}

/** Returns the `metallb explain` report for a LoadBalancer Service whose class this controller does not handle. */
export async function explainForeignService(
  service: Service,
  { view, cluster, status }: ExplainContext,
): Promise<Explanation> {
  const { model } = view.configuration
  const summary = `it has ${describeLoadBalancerClass(service)}, so another controller assigns its address`
  const common = { ...EMPTY_EXPLANATION, summary, concerns: [`Service ${service.key}`] }
  if (!model) return common
  const table = await new DryRun({ view, key: service.key, endpoints: [], speakers: null }).buildAllocationTable(model)
  const problem = checkForeignClassService(service, model)
  if (problem) return { ...common, summary: problem.message, code: 'otherClass' }
  if (service.ingress.length === 0) return { ...common, summary: explainForeignClassPending(service) }
  const notOwned = checkStatusOwnership(table, service)
  if (notOwned !== null) return { ...common, summary: notOwned, code: 'addressNotOwned' }
  const listed = selectAnnouncedAddresses(service, model.poolIndex, (address) =>
    isUnannounceable(table, service.key, address),
  )
  const assigned = listed && resolveAssignedAddresses(listed, model)
  if (!listed || !assigned?.ok) return common
  const [endpoints, speakers] = await Promise.all([cluster.endpoints(service), cluster.speakers()])
  const all = view.listAnnouncers()
  const row = { pool: assigned.pool.name, announcers: all && (all.get(service.key) ?? []) }
  const context = {
    endpoints: endpoints ?? assumeEndpointsOnAllNodes(model),
    clusterState: buildClusterState(model, speakers),
    row,
    speakers,
    sessions: status.sessions ?? [],
  }
  const nodes = [...new Set(row.announcers?.map(({ node }) => node))]
  const announcement = nodes.length === 0 ? 'may be announced' : `is announced by ${formatList(nodes)}`
  return {
    ...common,
    summary: `${summary}; pool ${row.pool} lists the class, so ${formatList(getStatusAddresses(listed))} ${announcement}`,
    steps: buildNodeSteps(listed, context),
  }
}
