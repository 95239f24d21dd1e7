// SPDX-License-Identifier: Apache-2.0
/** The DNS servers of all clusters, and what others have to know to reach them. */
import { formatIp, type Ip, parseIp } from '../lib/ip.ts'

/** The DNS server of a cluster. */
export type NameServer = Readonly<{ cluster: string; ips: readonly Ip[] }>
export type DnsSetup = Readonly<{
  /** Names such as `lb.example.com`. */
  zones: readonly string[]
  nameServers: readonly NameServer[]
}>

/** Of records with addresses. */
export const RECORD_TYPES = [
  ['ipv4', 'A'],
  ['ipv6', 'AAAA'],
] as const

/** For how long resolvers keep who answers for a zone, in seconds. */
export const NAME_SERVER_TTL_SECONDS = 3600

/** RFC 1035, section 2.3.4. */
const LONGEST_LABEL = 63

/**
 * The name servers of the flags, and then those of other clusters that have joined since. `told` has, by cluster, addresses with
 * commas between them. The cluster itself has named them, so only the first of each family counts, and only if
 * `isAllowed` accepts it for that cluster.
 */
export function withJoined(
  known: readonly NameServer[],
  told: ReadonlyMap<string, string>,
  isAllowed: (cluster: string, ip: Ip) => boolean,
): readonly NameServer[] {
  const joined = [...told].flatMap(([cluster, text]) => {
    if (known.some((server) => server.cluster === cluster)) return []
    const all = text.split(',', RECORD_TYPES.length).flatMap((one) => parseIp(one) ?? [])
    const ips = RECORD_TYPES.flatMap(([family]) => all.find((ip) => ip.family === family) ?? [])
    const allowed = ips.filter((ip) => isAllowed(cluster, ip))
    return allowed.length === 0 ? [] : { cluster, ips: allowed }
  })
  return [...known, ...joined]
}

/** Such as `ns-a.lb.example.com`. Names of clusters may have characters that names of machines must not have. */
export function hostOf({ cluster }: NameServer, zone: string): string {
  const label = `ns-${cluster.toLowerCase().replaceAll(/[^a-z\d]+/g, '-')}`
  return `${label.slice(0, LONGEST_LABEL)}.${zone}`
}

/** The lines by which the parent zone leads to our name servers, as in a zone file (RFC 1035, section 5). */
export function delegationOf(zone: string, { nameServers }: DnsSetup): readonly string[] {
  const names = nameServers.map((server) => line(zone, 'NS', `${hostOf(server, zone)}.`))
  const glue = nameServers.flatMap((server) =>
    server.ips.map((ip) => line(hostOf(server, zone), ip.family === 'ipv4' ? 'A' : 'AAAA', formatIp(ip))),
  )
  return [...names, ...glue]
}

function line(name: string, type: string, value: string): string {
  return `${name}. ${NAME_SERVER_TTL_SECONDS} IN ${type} ${value}`
}

/** A server block for the Corefile of CoreDNS, which asks the name server of cluster `self` first. */
export function forwardBlockOf(zone: string, { nameServers }: DnsSetup, self: string): string {
  const ownFirst = nameServers.toSorted((a, b) => Number(b.cluster === self) - Number(a.cluster === self))
  const ips = ownFirst.flatMap((server) => server.ips.map(formatIp))
  return `${zone}:53 {
    errors
    forward . ${ips.join(' ')} {
        policy sequential
    }
}`
}
