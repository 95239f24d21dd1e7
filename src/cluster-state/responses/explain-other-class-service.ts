// SPDX-License-Identifier: Apache-2.0
/** Explains whether speakers announce a LoadBalancer Service of another class, and what would make them do so. */

import {
  checkOtherClassService,
  explainOtherClassServicePending,
  isLoadBalancerClassLikelyWrong,
} from '../../ipam/other-load-balancer-class.ts'
import { isOtherClassAddressBlocked } from '../../ipam/reservation-policy.ts'
import { getStatusAddresses } from '../../ipam/service-address-index.ts'
import { explainIgnoredStatusAddress } from '../../ipam/unallocated-pool-address-use.ts'
import { pluralize } from '../../lib/plural.ts'
import { formatList } from '../../model/message-format.ts'
import { assumeEndpointsOn } from '../../model/service/endpoint-slice.ts'
import {
  describeLoadBalancerClass,
  type Service,
  selectOtherClassAddressesToAnnounce,
} from '../../model/service/service.ts'
import { resolveAssignedAddresses } from '../../plan/eligibility.ts'
import { buildPublishedClusterState } from '../published-cluster-state.ts'
import { buildPerNodeExplanationSteps, collectNodeInputs } from './explain-nodes.ts'
import { findPublishedSpeakers } from './explain-silent-nodes.ts'
import type { ExplainContext, Explanation } from './explain-types.ts'
import { buildAllocationTable } from './service-dry-run.ts'

const EMPTY_EXPLANATION = { code: null, since: null, steps: [], history: [], remediation: null } as const

/** Returns the `metallb explain` report for a Service whose type is not LoadBalancer. */
export function explainNonLoadBalancer({ key, type }: Service): Explanation {
  const summary = `it is of type ${type}, and only Services of type LoadBalancer get an address`
  return { ...EMPTY_EXPLANATION, summary, concerns: [`Service ${key}`] }
}

/** Returns the `metallb explain` report for a LoadBalancer Service whose class this controller does not handle. */
export async function explainOtherClassService(service: Service, context: ExplainContext): Promise<Explanation> {
  const { view, cluster } = context
  const { model } = view.configuration
  const classClause = `it has ${describeLoadBalancerClass(service)}`
  const summary = `${classClause}, so another controller assigns its address`
  const common = { ...EMPTY_EXPLANATION, summary, concerns: [`Service ${service.key}`] as const }

  if (view.unreadable?.LoadBalancerClasses !== undefined) {
    return {
      ...common,
      summary: `${classClause}. It is unknown whether this load balancer handles the Service, because the --lb-class flag of the controller could not be read. Run "kubectl metallb status" to see why.`,
    }
  }
  if (!model) return common

  const table = await buildAllocationTable(view, model, service.key)
  const problem = checkOtherClassService(service, model)
  if (problem) return { ...common, summary: problem.message, headline: classClause, code: 'otherClass' }

  if (isLoadBalancerClassLikelyWrong(service, model)) {
    return {
      ...common,
      summary: explainOtherClassServicePending(service),
      headline: 'it has no address',
      code: 'otherClass',
    }
  }
  if (service.ingress.length === 0) return { ...common, summary: explainOtherClassServicePending(service) }

  const whyNotOwned = explainIgnoredStatusAddress(table, service)
  if (whyNotOwned !== null) {
    return {
      ...common,
      summary: whyNotOwned,
      headline: 'it has an address that is not announced',
      code: 'addressNotOwned',
    }
  }

  // This is a copy of the Service with only the addresses that our speakers should announce.
  const toAnnounce = selectOtherClassAddressesToAnnounce(service, model.poolIndex, (address) =>
    isOtherClassAddressBlocked(table, service.key, address),
  )
  const assigned = toAnnounce && resolveAssignedAddresses(toAnnounce, model)
  if (!toAnnounce || !assigned?.ok) return common

  const { endpoints } = cluster
  const byService = view.listAnnouncers()
  const announcers = byService && (byService.get(service.key) ?? [])
  const row = { pool: assigned.pool.name, announcers }
  const nodeInputs = {
    ...collectNodeInputs(context),
    endpoints: endpoints ?? assumeEndpointsOn(model.nodes.keys()),
    clusterState: buildPublishedClusterState(model, findPublishedSpeakers(context)),
    row,
    unreadable: view.unreadable ?? {},
  }

  const nodes = [...new Set(row.announcers?.map(({ node }) => node))]
  const addresses = getStatusAddresses(toAnnounce)
  const verb = pluralize(addresses.length, 'is', 'are')
  const announcement = nodes.length === 0 ? 'may be announced' : `${verb} announced by ${formatList(nodes)}`
  return {
    ...common,
    summary: `${summary}. Pool ${row.pool} lists the class in announceClasses, so ${formatList(addresses)} ${announcement}`,
    steps: buildPerNodeExplanationSteps(toAnnounce, nodeInputs),
  }
}
