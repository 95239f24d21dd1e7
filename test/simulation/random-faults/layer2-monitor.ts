// SPDX-License-Identifier: Apache-2.0
/** The rules by which router-monitor.ts judges a Layer 2 history while its faults last. */
import { type FaultKind, type FaultLog, isOutage } from './fault-log.ts'
import { type Host, haveDifferentKeys, isForwardingConfigured, type Layer2Cluster } from './layer2-cluster.ts'
import { type LiveNode, WORKLOADS } from './layer2-workloads.ts'
import { AFTERMATH_MS, type Failover, type MonitorRules, type Move } from './router-monitor.ts'

/** The times of docs/concepts/failure-detection.md, and 250 ms for their rounding. */
const FAST_FAILOVER_MS = 750
const FAILOVER_WITH_GRACE_MS = 5250
/** A stopping speaker answers for at least this long, so its successor must have taken over by then. */
const SHUTDOWN_OVERLAP_MS = 500
/** Two speakers that have just got a common key complete their first roll call within this time. */
const NEW_KEY_MS = 500
/** The rate limit of a speaker's repeated announcements. */
const REANNOUNCE_INTERVAL_MS = 30_000

export function buildLayer2MonitorRules(cluster: Layer2Cluster): MonitorRules<Host> {
  return {
    machines: cluster.hosts,
    clients: cluster.clients,
    hasDelayedFailback: cluster.setup.failback !== 0,
    findFault: (host) => findFault(cluster, host),
    hasNetworkFault: (host) => cluster.network.hasFault(host),
    listPendingFailovers: () => listPendingFailovers(cluster),
    findFailoverException: (from) => findFailoverException(cluster, from),
    isHarmful: (move, faults) => isHarmful(cluster, move, faults),
    haveDifferentKeys: (a, b) =>
      haveDifferentKeys(a, b) || cluster.clock.monotonicMs() - Math.max(a.keyChangedMs, b.keyChangedMs) < NEW_KEY_MS,
    losesRollCall: ({ address }, sinceMs) => {
      const { rollCall, linkCount } = cluster.setup
      return rollCall === 'blocked' || (linkCount === 1 && cluster.network.findLoss(address, sinceMs) > 0)
    },
    isDeaf: (host) => cluster.isDeafToRouter(host),
    countReachedSpeakers: (host) => cluster.network.countReachedSpeakers(host),
  }
}

function findFault(cluster: Layer2Cluster, host: Host): FaultKind | null {
  const { state, conditions } = host
  const hasNeverJoined = conditions.node === 'absent' && host.api === null
  if (hasNeverJoined) return null

  if (state === 'paused') return 'paused'
  if (state !== 'running') return 'stopped'

  const isClusterLinkDown = !conditions.hasCarrier && cluster.setup.linkCount === 2
  if (isClusterLinkDown && knowsOfThirdNode(cluster, host)) return 'clusterLinkDown'

  // With two links, any other fault between the speakers is a partition, whatever the state of the clients' link is.
  const isCutOffFromPeers = !conditions.hasCarrier || cluster.network.hasFault(host)
  if (isCutOffFromPeers && cluster.setup.linkCount === 2) return 'partitioned'

  if (!cluster.hasCarrierToClients(host)) return 'unplugged'
  if (!cluster.isReachableFromRouter(host)) return 'blackholed'
  if (isCutOffFromPeers) return 'partitioned'

  const hasForwardingChanged = conditions.forwardsConnections !== isForwardingConfigured(host.index, cluster.setup)
  const isDegraded = !conditions.isHealthy || !conditions.reachesApiServer
  if (isDegraded || hasForwardingChanged) return 'degraded'

  return conditions.isDrained ? 'drained' : null
}

function knowsOfThirdNode({ hosts }: Layer2Cluster, { hasMissedNewNode }: Host): boolean {
  const nodeObjects = hosts.filter(({ conditions }) => conditions.node !== 'absent')

  return nodeObjects.length > 2 && !hasMissedNewNode
}

function listPendingFailovers(cluster: Layer2Cluster): Failover<Host>[] {
  const { hosts, nodes, clients, workloads } = cluster
  if (!workloads.hasPool) return []

  // A paused speaker has not failed, because its kernel still delivers.
  const hasFailed = (host: Host) =>
    !cluster.isReachableFromRouter(host) || (host.state !== 'running' && host.state !== 'paused')
  const successors = nodes.filter((host) => host.state === 'running' && !hasFailed(host))

  return workloads.listExpectedOwners(successors.map(toLiveNode)).flatMap(({ ip, winner }) => {
    const from = hosts.find(({ name }) => name === clients.lookUp(ip))
    const isPending = from && hasFailed(from) && winner !== null && !hasPodMoved(cluster, ip, AFTERMATH_MS)

    return isPending ? { ip, from, limitMs: getFailoverLimitMs(from) } : []
  })
}

function getFailoverLimitMs({ state, conditions }: Host): number {
  if (state === 'stopping') return SHUTDOWN_OVERLAP_MS

  return conditions.forwardsConnections ? FAST_FAILOVER_MS : FAILOVER_WITH_GRACE_MS
}

function findFailoverException(cluster: Layer2Cluster, from: Host): string | null {
  const successors = cluster.nodes.filter((host) => host.state === 'running' && cluster.isReachableFromRouter(host))

  // A speaker with another key has never seen the failed node as a member, so it does not notice the failure.
  if (successors.some((host) => haveDifferentKeys(host, from))) return 'failover during a key change'

  // The router may still have an entry from the time of the different keys, and its correction is rate-limited.
  const hasNewKey = cluster.clock.monotonicMs() - from.keyChangedMs < REANNOUNCE_INTERVAL_MS
  if (hasNewKey) return 'failover during a key change'

  return successors.some(({ api }) => api?.isBehind) ? 'successor with outdated objects' : null
}

/**
 * A move harms a bystander if it goes to a node that has just booted and cannot deliver yet. It also does if it goes to
 * a node that has had an outage, although the election prefers the bystander.
 */
function isHarmful(cluster: Layer2Cluster, { ip, from, to }: Move<Host>, faults: FaultLog): boolean {
  if (hasPodMoved(cluster, ip, Infinity)) return false
  if (cluster.lacksPodNetwork(to)) return true

  const hasHadOutage = faults.listByMachine(to).some(({ kind }) => isOutage(kind))
  if (!hasHadOutage) return false

  const owners = cluster.workloads.listExpectedOwners([from, to].map(toLiveNode))
  return owners.some((owner) => owner.ip === ip && owner.winner === from.name)
}

function hasPodMoved({ podMovesMs, clock }: Layer2Cluster, ip: string, withinMs: number): boolean {
  const sinceMs = clock.monotonicMs() - withinMs

  return WORKLOADS.some((workload) => workload.ips.includes(ip) && (podMovesMs.get(workload) ?? -Infinity) > sinceMs)
}

function toLiveNode({ name, conditions }: Host): LiveNode {
  return { name, isDrained: conditions.isDrained }
}
