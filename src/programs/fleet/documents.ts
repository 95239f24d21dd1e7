// SPDX-License-Identifier: Apache-2.0
/** Implements the fleet controller's admin API endpoints under /api/v1/. */
import { type DnsSetup, delegationOf, forwardBlockOf } from '../../fleet/name-servers.ts'
import type { FleetOutcome } from '../../fleet/outcome-types.ts'
import { formatIp } from '../../lib/ip.ts'
import type { KubeObject } from '../../lib/object.ts'
import { listAt, textAt } from '../../lib/unchecked.ts'
import { VERSION } from '../../lib/version.ts'
import type { Documents } from '../listeners/documents.ts'
import type { History } from '../listeners/history.ts'
import type { ClusterStates } from './cluster-states.ts'
import type { Fleet } from './fleet.ts'
import type {
  DnsZoneDocument,
  FleetClusterDocument,
  FleetDocument,
  FleetMemberDocument,
  FleetServiceDocument,
} from './fleet-document.ts'
import type { OtherClusters } from './others/other-clusters.ts'
import type { OwnCluster } from './own-cluster.ts'
import type { Witness } from './probing/witness.ts'
import { computeStaleAfterMs } from './status-heartbeat.ts'

export type FleetDocumentSources = Readonly<{
  self: string
  startedMs: number
  leads(): boolean
  /** Returns the identity of the leading replica. */
  leader(): string
  witness: Witness | null
  /** Address of the witness, or '' if there is none. */
  witnessAddress: string
  own: OwnCluster
  others: OtherClusters
  states: ClusterStates
  fleet: Fleet
  /** DNS configuration, or null if the clusters have no DNS servers. */
  dns: DnsSetup | null
  history: History
}>

/**
 * Returns the admin API endpoints of the fleet controller. Those about nodes and BGP peers, which every component has,
 * return empty results.
 */
export function fleetDocuments(sources: FleetDocumentSources): Documents {
  const { history, leads, leader } = sources
  return {
    state: () => ({ program: 'fleet', version: VERSION, leads: leads(), leader: leader() }),
    plan: () => ({ writes: [] }),
    peers: () => ({ planned: false, peers: [], routes: [] }),
    members: () => ({ members: [] }),
    history: () => history.document(),
    fleet: async () => fleetDocument(sources),
  }
}

function fleetDocument({
  self,
  startedMs,
  witness,
  witnessAddress,
  own,
  others,
  states,
  fleet,
  dns,
}: FleetDocumentSources): FleetDocument {
  const ours = {
    name: self,
    isReached: true,
    sinceMs: startedMs,
    problem: '',
    pools: [...own.pools.values()].map(rangesOf),
  }
  const theirs = [...states.all].map(([name, { isReached, sinceMs, problem }]): FleetClusterDocument => {
    return { name, isReached, sinceMs, problem, pools: (others.get(name)?.pools ?? []).map(rangesOf) }
  })
  const clusters = [ours, ...theirs].toSorted((a, b) => (a.name < b.name ? -1 : 1))
  const services = [...fleet.outcomes]
    .toSorted(([a], [b]) => (a < b ? -1 : 1))
    .map(([key, outcome]) => ({ ...serviceOf(outcome), ...findStaleStatus(own, key) }))
  return {
    cluster: self,
    witness: witness && { address: witnessAddress, isReached: witness.isReached },
    clusters,
    services,
    dns: dns ? dns.zones.map((zone) => zoneIn(dns, zone, self)) : [],
  }
}

/**
 * Returns the time of the stored status if its heartbeat is overdue. The fleet controller keeps working without its API
 * server, but the status that `kubectl get` shows is then not refreshed.
 */
function findStaleStatus({ globalServices }: OwnCluster, key: string): Pick<FleetServiceDocument, 'staleSinceMs'> {
  const writtenMs = Date.parse(textAt(globalServices.get(key)?.['status'], 'lastHeartbeatTime'))
  return Date.now() - writtenMs > computeStaleAfterMs(globalServices.size) ? { staleSinceMs: writtenMs } : {}
}

function zoneIn(dns: DnsSetup, zone: string, self: string): DnsZoneDocument {
  return { zone, delegation: delegationOf(zone, dns), forward: forwardBlockOf(zone, dns, self) }
}

function serviceOf({ service, choices, status, reports, warnings }: FleetOutcome): FleetServiceDocument {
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
    members: choices.map(({ name: cluster, flaw }): FleetMemberDocument => {
      const sighting = report.sightings.get(cluster)
      const said = reports.get(cluster)
      return {
        cluster,
        health: sighting?.health ?? 'unknown',
        sinceMs: sighting?.sinceMs ?? 0,
        flaw,
        announces: said !== undefined && said.rank !== null,
        addresses: address ? [] : (addresses.get(cluster) ?? []).map(formatIp),
        endpoints: said?.endpoints ?? null,
        code: problems.get(cluster)?.code,
        problem: problems.get(cluster)?.message ?? sighting?.why ?? '',
      }
    }),
  }
}

/** Formats the name and ranges of an IPAddressPool, such as `lan: 192.168.1.0/24`. */
function rangesOf({ metadata, spec }: KubeObject): string {
  return `${metadata.name}: ${listAt(spec, 'addresses').join(', ')}`
}
