// SPDX-License-Identifier: Apache-2.0
/**
 * Serializes and parses the report that the leading fleet controller publishes in a ConfigMap, so that `fleet status`,
 * `fleet dns` and `fleet join` need only read access. The report has nothing about individual GlobalServices, whose
 * statuses have those details. Anyone who may view the namespace can read it, so it must never contain credentials.
 */
import type { KubeObject } from '../lib/kube-object.ts'
import { getNestedField, getNestedList, getNestedString, isRecord, tryParseJson } from '../lib/unstructured.ts'
import { formatIp, parseIp } from '../net/ip.ts'
import { isValidClusterName } from './global-service-status-codec.ts'
import type { FleetDnsConfig, NameServer } from './name-servers.ts'
import type { FleetClusterSummary, FleetStatusResponse } from './status-response.ts'

export const FLEET_REPORT_CONFIG_MAP = 'metallb-fleet-report'
/** Interval at which an unchanged report is written again, so that readers can recognize a stale one. */
export const FLEET_REPORT_HEARTBEAT_MS = 60_000

export type FleetReportContent = Pick<FleetStatusResponse, 'cluster' | 'witness' | 'clusters'> &
  Readonly<{
    /** The `holderIdentity` of the leader election Lease when the report was written. */
    leader: string
    /** DNS configuration, or null if the clusters have no DNS servers. */
    dns: FleetDnsConfig | null
  }>
export type FleetReport = FleetReportContent & Readonly<{ updatedAtMs: number }>

// With these limits, a report stays below the 1 MiB of a ConfigMap whatever the remote clusters contain.
const MAX_CLUSTERS = 100
const MAX_POOLS = 16
const MAX_POOL_LENGTH = 160
const MAX_TEXT_LENGTH = 400
const MAX_ZONES = 100
const MAX_NAME_SERVER_ADDRESSES = 16
/** The largest time that a Date can represent. */
const MAX_TIME_MS = 8.64e15
const ZONE_PATTERN = /^[\w.-]{1,253}$/

/** Formats the name and ranges of an IPAddressPool, such as `lan: 192.168.1.0/24`. */
export function formatPoolRanges({ metadata, spec }: KubeObject): string {
  return `${metadata.name}: ${getNestedList(spec, 'addresses').join(', ')}`
}

/** Formats as many of a cluster's `count` pools as the report holds, followed by the number of the others. */
export function summarizePools(pools: Iterable<KubeObject>, count: number): readonly string[] {
  const listed = count > MAX_POOLS ? MAX_POOLS - 1 : count
  const lines = Iterator.from(pools).take(listed).map(formatPoolRanges).toArray()
  return listed < count ? [...lines, `and ${count - listed} more`] : lines
}

/** Returns the JSON text of a report, for the key `report` of the ConfigMap. */
export function serializeFleetReport({ leader, cluster, witness, clusters, dns }: FleetReportContent): string {
  return JSON.stringify({
    leader,
    cluster,
    witness,
    clusters: readClusters(clusters),
    dns: dns && {
      zones: dns.zones.slice(0, MAX_ZONES),
      nameServers: dns.nameServers
        .slice(0, MAX_CLUSTERS)
        .map((server) => ({ cluster: server.cluster, ips: server.ips.map(formatIp) })),
    },
  })
}

/**
 * Parses the `data` of the ConfigMap, which has the keys `report` and `updatedAt` (RFC 3339). Invalid entries are
 * dropped, and text and lists are truncated. Returns null if the time or the cluster's name is invalid.
 */
export function parseFleetReport(data: unknown): FleetReport | null {
  const report = tryParseJson(getNestedString(data, 'report'))
  const updatedAtMs = Date.parse(getNestedString(data, 'updatedAt'))
  const cluster = getNestedString(report, 'cluster')
  if (Number.isNaN(updatedAtMs) || !isValidClusterName(cluster)) return null
  const [witness, dns] = [getNestedField(report, 'witness'), getNestedField(report, 'dns')]
  return {
    updatedAtMs,
    leader: getNestedString(report, 'leader'),
    cluster,
    witness: isRecord(witness)
      ? { address: boundText(witness['address'], MAX_TEXT_LENGTH), isReachable: witness['isReachable'] === true }
      : null,
    clusters: readClusters(getNestedList(report, 'clusters')),
    dns: isRecord(dns) ? readDnsConfig(dns) : null,
  }
}

function readClusters(clusters: readonly unknown[]): readonly FleetClusterSummary[] {
  return clusters.slice(0, MAX_CLUSTERS).flatMap((cluster) => {
    const [name, sinceMs] = [getNestedString(cluster, 'name'), getNestedField(cluster, 'sinceMs')]
    if (!isValidClusterName(name)) return []
    // The error for an unusable kubeconfig may quote its server URL, which can contain a password.
    const problem = getNestedString(cluster, 'problem')
      .slice(0, 10 * MAX_TEXT_LENGTH)
      .replaceAll(/\/\/\S*@/g, '//')
    return {
      name,
      isReachable: getNestedField(cluster, 'isReachable') === true,
      sinceMs: typeof sinceMs === 'number' && Math.abs(sinceMs) <= MAX_TIME_MS ? sinceMs : 0,
      problem: boundText(problem, MAX_TEXT_LENGTH),
      pools: getNestedList(cluster, 'pools')
        .slice(0, MAX_POOLS)
        .map((pool) => boundText(pool, MAX_POOL_LENGTH)),
    }
  })
}

/** Accepts only valid names and addresses, because users paste the result into zone files and Corefiles. */
function readDnsConfig(dns: unknown): FleetDnsConfig {
  const zones = getNestedList(dns, 'zones').flatMap((zone) =>
    typeof zone === 'string' && ZONE_PATTERN.test(zone) ? zone : [],
  )
  const nameServers = getNestedList(dns, 'nameServers').flatMap((server): NameServer[] => {
    const cluster = getNestedString(server, 'cluster')
    const ips = getNestedList(server, 'ips').flatMap((text) => (typeof text === 'string' && parseIp(text)) || [])
    return isValidClusterName(cluster) ? [{ cluster, ips: ips.slice(0, MAX_NAME_SERVER_ADDRESSES) }] : []
  })
  return { zones: zones.slice(0, MAX_ZONES), nameServers: nameServers.slice(0, MAX_CLUSTERS) }
}

/** Truncates text and reduces it to printable ASCII, so that a character takes at most two bytes in JSON. */
function boundText(value: unknown, maxLength: number): string {
  if (typeof value !== 'string') return ''
  const text = value.length > maxLength ? `${value.slice(0, maxLength - 3)}...` : value
  return text.replaceAll(/[^ -~]/g, '?')
}
