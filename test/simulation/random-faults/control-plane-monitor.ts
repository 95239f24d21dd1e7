// SPDX-License-Identifier: Apache-2.0
/** The rules by which router-monitor.ts judges a history of the API server's virtual IP (VIP) while its faults last. */
import { type ControlPlaneCluster, type ControlPlaneNode, HEALTHY } from './control-plane-cluster.ts'
import type { FaultKind } from './fault-log.ts'
import type { Failover, MonitorRules } from './router-monitor.ts'

const FAILOVER_MS = 1000

export function buildControlPlaneMonitorRules(cluster: ControlPlaneCluster): MonitorRules<ControlPlaneNode> {
  return {
    machines: cluster.nodes,
    clients: cluster.clients,
    hasDelayedFailback: true,
    findFault: (node) => findFault(cluster, node),
    hasNetworkFault: (node) => cluster.network.hasFault(node),
    listPendingFailovers: () => listPendingFailovers(cluster),
    // A node without etcd's quorum turns passive, and then announces nothing.
    findFailoverException: () =>
      cluster.nodes.every(({ quorumLostMs }) => quorumLostMs !== null) ? 'failover without a quorum' : null,
    // The VIP has no preferred owner, so it never has a reason to leave a node without a fault.
    isHarmful: () => true,
    losesRollCall: ({ address }, sinceMs) =>
      cluster.setup.rollCall === 'blocked' || cluster.network.findLoss(address, sinceMs) > 0,
    isDeaf: (node) => cluster.isDeafToRouter(node),
    countReachedSpeakers: (node) => cluster.network.countReachedSpeakers(node),
  }
}

function findFault(cluster: ControlPlaneCluster, node: ControlPlaneNode): FaultKind | null {
  const { state, conditions } = node

  if (state === 'paused') return 'paused'
  if (state !== 'running') return 'stopped'
  if (!conditions.hasCarrier) return 'unplugged'
  if (!cluster.isReachableFromRouter(node)) return 'blackholed'
  if (cluster.network.hasFault(node)) return 'partitioned'

  const isHealthy = conditions.apiServer === HEALTHY.apiServer && conditions.agent === HEALTHY.agent
  return isHealthy ? null : 'degraded'
}

function listPendingFailovers(cluster: ControlPlaneCluster): Failover<ControlPlaneNode>[] {
  const { nodes, clients, vip } = cluster
  const owner = nodes.find(({ name }) => name === clients.lookUp(vip))
  const hasSuccessor = nodes.some((node) => node.state === 'running' && cluster.isReachableFromRouter(node))

  return owner && !cluster.isReachableFromRouter(owner) && hasSuccessor
    ? [{ ip: vip, from: owner, limitMs: FAILOVER_MS }]
    : []
}
