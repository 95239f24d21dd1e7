// SPDX-License-Identifier: Apache-2.0
/** Implements the fleet controller's admin API endpoints under /api/v1/. */

import type { GlobalServiceEvaluation } from '../fleet/global-service-evaluation-types.ts'
import { buildDelegationRecords, type FleetDnsConfig, formatCoreDnsForwardBlock } from '../fleet/name-servers.ts'
import type {
  DnsZoneSummary,
  FleetClusterSummary,
  FleetMemberSummary,
  FleetStatusResponse,
  GlobalServiceSummary,
} from '../fleet/status-response.ts'
import type { KubeObject } from '../lib/kube-object.ts'
import { getNestedList, getNestedString } from '../lib/unstructured.ts'
import { VERSION } from '../lib/version.ts'
import { formatIp } from '../net/ip.ts'
import type { AdminApiHandlers } from '../server/admin-endpoints.ts'
import type { RecentLogBuffer } from '../server/recent-log-buffer.ts'
import type { LocalClusterCache } from './local-cluster-cache.ts'
import type { WitnessProbe } from './probing/witness-probe.ts'
import type { GlobalServiceReconciler } from './reconciler.ts'
import type { ClusterConnectivityTracker } from './remote/connectivity.ts'
import type { RemoteClusterManager } from './remote/remote-cluster-manager.ts'
import { computeStatusStaleAfterMs } from './status-heartbeat.ts'

export type FleetAdminSources = Readonly<{
  self: string
  startedMs: number
  isLeader(): boolean
  /** Returns the identity of the leading fleet controller replica. */
  leader(): string
  witness: WitnessProbe | null
  /** Address of the witness, a host outside all clusters that is probed to detect isolation, or '' if there is none. */
  witnessAddress: string
  local: LocalClusterCache
  remotes: RemoteClusterManager
  states: ClusterConnectivityTracker
  fleet: GlobalServiceReconciler
  /** DNS configuration, or null if the clusters have no DNS servers. */
  dns: FleetDnsConfig | null
  history: RecentLogBuffer
}>

/**
 * Returns the admin API endpoints of the fleet controller. Those about nodes and BGP peers, which every component has,
 * return empty results.
 */
export function createFleetAdminEndpoints(sources: FleetAdminSources): AdminApiHandlers {
  const { history, isLeader, leader } = sources
  return {
    state: () => ({ program: 'fleet', version: VERSION, isLeader: isLeader(), leader: leader() }),
    plan: () => ({ writes: [] }),
    peers: () => ({ planned: false, peers: [], routes: [] }),
    members: () => ({ members: [] }),
    history: () => history.buildResponse(),
    fleet: async () => buildFleetStatusResponse(sources),
  }
}

function buildFleetStatusResponse({
  self,
  startedMs,
  witness,
  witnessAddress,
  local,
  remotes,
  states,
  fleet,
  dns,
}: FleetAdminSources): FleetStatusResponse {
  const localCluster = {
    name: self,
    isReachable: true,
    sinceMs: startedMs,
    problem: '',
    pools: [...local.pools.values()].map(formatPoolRanges),
  }
  const remoteClusters = [...states.all].map(([name, { isReachable, sinceMs, problem }]): FleetClusterSummary => {
    return { name, isReachable, sinceMs, problem, pools: (remotes.get(name)?.pools ?? []).map(formatPoolRanges) }
  })
  const clusters = [localCluster, ...remoteClusters].toSorted((a, b) => (a.name < b.name ? -1 : 1))
  const services = [...fleet.evaluations]
    .toSorted(([a], [b]) => (a < b ? -1 : 1))
    .map(([key, evaluation]) => ({ ...buildServiceStatus(evaluation), ...findStaleStatus(local, key) }))
  return {
    cluster: self,
    witness: witness && { address: witnessAddress, isReachable: witness.isReachable },
    clusters,
    services,
    dns: dns ? dns.zones.map((zone) => buildZoneStatus(dns, zone, self)) : [],
  }
}

/**
 * Returns when a GlobalService's stored status was last written, if its periodic refresh is overdue. The fleet
 * controller keeps working without its API server, but the status that `kubectl get` shows is then not refreshed.
 */
function findStaleStatus(
  { globalServices }: LocalClusterCache,
  key: string,
): Pick<GlobalServiceSummary, 'staleSinceMs'> {
  const writtenMs = Date.parse(getNestedString(globalServices.get(key)?.['status'], 'lastHeartbeatTime'))
  return Date.now() - writtenMs > computeStatusStaleAfterMs(globalServices.size) ? { staleSinceMs: writtenMs } : {}
}

function buildZoneStatus(dns: FleetDnsConfig, zone: string, self: string): DnsZoneSummary {
  return { zone, delegation: buildDelegationRecords(zone, dns), forward: formatCoreDnsForwardBlock(zone, dns, self) }
}

function buildServiceStatus({
  service,
  candidates,
  status,
  reports,
  warnings,
}: GlobalServiceEvaluation): GlobalServiceSummary {
  const { namespace, name, address, hostnames, policy, isStrict } = service
  const { serving, message, problems, report, addresses } = status
  return {
    namespace,
    name,
    address: address ? formatIp(address) : '',
    hostnames,
    policy,
    isStrict,
    serving,
    message,
    warnings: warnings.map((warning) => warning.message),
    members: candidates.map(({ name: cluster, impairment }): FleetMemberSummary => {
      const observed = report.observedHealth.get(cluster)
      const memberReport = reports.get(cluster)
      return {
        cluster,
        health: observed?.health ?? 'unknown',
        sinceMs: observed?.sinceMs ?? 0,
        impairment,
        announces: memberReport !== undefined && memberReport.rank !== null,
        addresses: address ? [] : (addresses.get(cluster) ?? []).map(formatIp),
        endpoints: memberReport?.endpoints ?? null,
        code: problems.get(cluster)?.code,
        problem: problems.get(cluster)?.message ?? observed?.reason ?? '',
      }
    }),
  }
}

/** Formats the name and ranges of an IPAddressPool, such as `lan: 192.168.1.0/24`. */
function formatPoolRanges({ metadata, spec }: KubeObject): string {
  return `${metadata.name}: ${getNestedList(spec, 'addresses').join(', ')}`
}
