// SPDX-License-Identifier: Apache-2.0
/**
 * Describes the authoritative DNS servers of all clusters, and builds the delegation and forwarding configuration that
 * points to them.
 */
import { formatIp, type Ip, parseIp } from '../../../net/ip.ts'
import type { DnsZoneSummary } from './status-response.ts'

/** The authoritative DNS server of one cluster. */
export type NameServer = Readonly<{ cluster: string; ips: readonly Ip[] }>
export type FleetDnsConfig = Readonly<{
  /** Zones that the DNS servers are authoritative for, such as `lb.example.com`. */
  zones: readonly string[]
  nameServers: readonly NameServer[]
}>

/** DNS address record type for each IP family. */
export const ADDRESS_RECORD_TYPES = [
  ['ipv4', 'A'],
  ['ipv6', 'AAAA'],
] as const

/** TTL of the NS, glue and SOA records of a zone, in seconds. */
export const NAME_SERVER_TTL_SECONDS = 3600

/** Maximum length of a DNS label in characters (RFC 1035 §2.3.4). */
const MAX_LABEL_LENGTH = 63

/**
 * Returns the name servers configured by flags, followed by those of clusters that have joined since. `advertised` maps
 * each cluster to a comma-separated list of addresses. The remote cluster supplied them, so only the first address of
 * each family is used, and only if `isAllowed` accepts it for that cluster.
 */
export function mergeFlagAndRemoteNameServers(
  configured: readonly NameServer[],
  advertised: ReadonlyMap<string, string>,
  isAllowed: (cluster: string, ip: Ip) => boolean,
): readonly NameServer[] {
  const joined = [...advertised].flatMap(([cluster, text]) => {
    if (configured.some((server) => server.cluster === cluster)) return []

    const familyCount = ADDRESS_RECORD_TYPES.length
    const parsed = text.split(',', familyCount).flatMap((address) => parseIp(address) ?? [])
    const firstOfEachFamily = ADDRESS_RECORD_TYPES.flatMap(
      ([family]) => parsed.find((ip) => ip.family === family) ?? [],
    )
    const allowed = firstOfEachFamily.filter((ip) => isAllowed(cluster, ip))
    return allowed.length === 0 ? [] : { cluster, ips: allowed }
  })
  return [...configured, ...joined]
}

/**
 * Returns the hostname of a cluster's name server in a zone, such as `ns-a.lb.example.com`. Replaces characters of the
 * cluster name that are invalid in hostnames.
 */
export function formatNameServerHostname({ cluster }: NameServer, zone: string): string {
  const label = `ns-${cluster.toLowerCase().replaceAll(/[^a-z\d]+/g, '-')}`
  return `${label.slice(0, MAX_LABEL_LENGTH)}.${zone}`
}

/**
 * Returns the NS and glue records with which the parent zone delegates a zone to the fleet's name servers, in zone file
 * format (RFC 1035 §5).
 */
export function buildDelegationRecords(zone: string, { nameServers }: FleetDnsConfig): readonly string[] {
  const names = nameServers.map((server) =>
    formatZoneFileLine(zone, 'NS', `${formatNameServerHostname(server, zone)}.`),
  )
  const glue = nameServers.flatMap((server) =>
    server.ips.map((ip) =>
      formatZoneFileLine(formatNameServerHostname(server, zone), ip.family === 'ipv4' ? 'A' : 'AAAA', formatIp(ip)),
    ),
  )
  return [...names, ...glue]
}

/** Returns the delegation records and the CoreDNS server block of each zone, for the cluster `self`. */
export function summarizeDnsZones(dns: FleetDnsConfig | null, self: string): readonly DnsZoneSummary[] {
  if (!dns) return []
  return dns.zones.map((zone) => ({
    zone,
    delegation: buildDelegationRecords(zone, dns),
    forward: formatCoreDnsForwardBlock(zone, dns, self),
  }))
}

function formatZoneFileLine(name: string, type: string, value: string): string {
  return `${name}. ${NAME_SERVER_TTL_SECONDS} IN ${type} ${value}`
}

/**
 * Returns a CoreDNS server block that forwards a zone to the fleet's name servers, trying the server of cluster `self`
 * first.
 */
export function formatCoreDnsForwardBlock(zone: string, { nameServers }: FleetDnsConfig, self: string): string {
  const local = nameServers.filter(({ cluster }) => cluster === self)
  const remote = nameServers.filter(({ cluster }) => cluster !== self)
  const ips = [...local, ...remote].flatMap((server) => server.ips.map(formatIp))
  return `${zone}:53 {
    errors
    forward . ${ips.join(' ')} {
        policy sequential
    }
}`
}
