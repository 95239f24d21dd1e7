// SPDX-License-Identifier: Apache-2.0
/** Lists the nodes of a balanced Service with their ready Pods and shares, for `explain` and `simulate`. */
import { buildFact, type ExplainFact } from '../../diagnostics/explain-response.ts'
import type { ServiceStatusRow } from '../../diagnostics/status-response.ts'
import { formatPluralizedCount } from '../../lib/plural.ts'
import type { ConfigurationState } from '../../model/configuration-state.ts'
import type { Endpoint } from '../../model/service/endpoint-slice.ts'
import { hasTcpPort, type Service } from '../../model/service/service.ts'
import { allowsDifferentBackends } from '../../model/service/service-annotations.ts'
import { IP_FAMILY_NAMES, type IpFamily } from '../../net/ip.ts'
import type { ClusterState } from '../../plan/planner-input.ts'
import { countBalancedEndpoints, findBalancingTargets } from './balancing.ts'
import {
  type BalancingReport,
  findNodeObstacle,
  listBalancedFamilies,
  OBSTACLE_MESSAGES,
  parseBalancingReports,
} from './balancing-report.ts'
import { assignBucketOwners, BUCKET_COUNT } from './buckets.ts'

/** Predicts the shares within each subnet, provided that all nodes can take part. Empty unless the Service is balanced. */
export function simulateShares(service: Service, endpoints: readonly Endpoint[], state: ClusterState) {
  const counts = countBalancedEndpoints(service, endpoints, state)
  if (!counts) return []

  const targets = findBalancingTargets(service, endpoints, state)
  const nodes = [...counts.keys()].toSorted()
  const weighted = [...counts].filter(([node, count]) => count > 0 && targets.has(node))

  // Each subnet distributes its buckets separately. A subnet is identified by the list of its nodes, such as `a,b,c`.
  const subnets = Map.groupBy(weighted, ([node]) => {
    const ip = state.model.nodes.get(node)?.addresses[0]
    if (!ip || !state.networks) return undefined

    const isInSameSubnet = state.networks.createContainsPredicate(ip)
    return nodes.filter(isInSameSubnet).join()
  })
  const owners = [...subnets.values()].flatMap((weights) => assignBucketOwners(new Map(weights)))
  if (owners.length === 0) return []

  return nodes.map((node) => ({
    node,
    readyPods: countPods(service, counts.get(node)),
    percent: toPercent(owners.filter((owner) => owner === node).length),
  }))
}

type BalancingContext = Readonly<{
  service: Service
  row: ServiceStatusRow
  knownEndpoints: readonly Endpoint[] | null
  clusterState: ClusterState | null
  states: readonly ConfigurationState[] | null
}>

/** Gives the share that each node reports, or why it has none. Empty unless the pool has spec.loadBalancing. */
export function explainBalancing(context: BalancingContext): readonly ExplainFact[] {
  const { service, row, knownEndpoints, clusterState, states } = context
  const pool = clusterState?.model.pools.find(({ name }) => name === row.pool)
  if (!clusterState || !pool?.loadBalancing || !row.announcers?.length) return []

  const counts = countBalancedEndpoints(service, knownEndpoints ?? [], clusterState)
  if (allowsDifferentBackends(service)) {
    return [buildFact('note', 'not balanced, because of the annotation allow-different-backends')]
  }
  if (!counts) {
    const cause = hasTcpPort(service) ? 'externalTrafficPolicy is Cluster' : 'only TCP is balanced'
    return [buildFact('note', `left to kube-proxy, because ${cause}`)]
  }
  if (!knownEndpoints || !states) return [buildFact('note', 'unknown without EndpointSlices and ConfigurationStates')]

  const live = states.filter(({ node }) => clusterState.speakers.has(node))
  const reports = parseBalancingReports(live).filter((report) => report.service === service.key)
  const families = listBalancedFamilies(row, reports)
  const nodes = [...counts.keys()].toSorted().map((node) => ({
    node,
    pods: countPods(service, counts.get(node)),
    state: live.find((state) => state.node === node),
    report: reports.find((report) => report.node === node),
  }))

  const summary =
    families.length > 0
      ? "balanced with direct server return: each node's share of the new TCP connections in its subnet follows (up to 10 s old)"
      : 'not balanced, as far as the announcing nodes report'
  return [buildFact('note', summary), ...nodes.map((node) => explainNode(node, row, families))]
}

type BalancedNode = Readonly<{
  node: string
  pods: number
  state: ConfigurationState | undefined
  report: BalancingReport | undefined
}>

/**
 * Describes one node, such as `2 ready Pods, 50%`. If the shares of the IP families differ, each is named, as in
 * `2 ready Pods, 50% of IPv4, 25% of IPv6`.
 */
function explainNode(balanced: BalancedNode, row: ServiceStatusRow, families: readonly IpFamily[]): ExplainFact {
  const { node, pods, report } = balanced
  const hasSingleShare = row.addresses.length === 1 || (families.length === 2 && report?.ipv4 === report?.ipv6)
  const shares = families.flatMap((family) => {
    const buckets = report?.[family]
    if (buckets === undefined) return []

    const percent = `${toPercent(buckets)}%`
    return hasSingleShare ? percent : `${percent} of ${IP_FAMILY_NAMES[family]}`
  })
  const text = [formatPluralizedCount(pods, 'ready Pod'), ...new Set(shares)].join(', ')

  const obstacle = describeObstacle(balanced)
  if (obstacle) return buildFact('problem', `${text}. ${obstacle}`, node)
  if (row.balancingTargets?.includes(node)) return buildFact('ok', text, node)
  if (!report || families.length === 0 || pods === 0) return buildFact('note', text, node)
  return buildFact('note', `${text} (the node is drained or may not announce the address, or its Pods are new)`, node)
}

function describeObstacle({ state, report }: BalancedNode): string | null {
  if (!state) return 'No running speaker reports for this node.'

  const nodeObstacle = findNodeObstacle(state)
  if (nodeObstacle) return nodeObstacle.message
  return report?.obstacle ? OBSTACLE_MESSAGES[report.obstacle] : null
}

/** A Pod has an endpoint in each IP family of its Service. */
function countPods({ clusterFamilies }: Service, endpoints = 0): number {
  return Math.ceil(endpoints / (clusterFamilies.length || 1))
}

/** Returns the share of a number of buckets in percent, with one decimal place. */
function toPercent(buckets: number): number {
  return Math.round((1000 * buckets) / BUCKET_COUNT) / 10
}
