// SPDX-License-Identifier: Apache-2.0
/** Assigns each hostname to one GlobalService and to the DNS zone that contains it. */
import { describeObjectForTenant } from '../../../model/service/tenant-redaction.ts'
import type { GlobalServiceProblem } from './global-service-problems.ts'
import { type FleetDnsConfig, formatNameServerHostname } from './name-servers.ts'

export type HostnameClaim = Readonly<{ createdMs: number; hostnames: readonly string[] }>
export type HostnameOwnership = Readonly<{
  /** `namespace/name` of the owning GlobalService, keyed by zone and then by hostname. */
  owners: ReadonlyMap<string, ReadonlyMap<string, string>>
  /** The first problem that prevents one of a GlobalService's hostnames from being served, keyed by GlobalService. */
  problems: ReadonlyMap<string, GlobalServiceProblem>
}>

/**
 * Assigns hostnames to zones and to GlobalServices, which are keyed by `namespace/name`. If several GlobalServices
 * claim a hostname, the oldest one wins.
 */
export function assignHostnames(claims: ReadonlyMap<string, HostnameClaim>, config: FleetDnsConfig): HostnameOwnership {
  const owners = new Map(config.zones.map((zone) => [zone, new Map<string, string>()]))
  const problems = new Map<string, GlobalServiceProblem>()
  const nameServerHostnames = new Set(
    config.zones.flatMap((zone) => config.nameServers.map((server) => formatNameServerHostname(server, zone))),
  )

  const oldestFirst = [...claims].toSorted(compareByAge)
  for (const [key, { hostnames }] of oldestFirst) {
    for (const hostname of hostnames) {
      const zone = findEnclosingZone(hostname, config.zones)
      const ownersInZone = owners.get(zone ?? '')
      const problem = ownersInZone
        ? checkHostnameConflict(hostname, { key, owner: ownersInZone.get(hostname) }, nameServerHostnames)
        : buildNoZoneProblem(hostname, config.zones)

      if (!problem) ownersInZone?.set(hostname, key)
      else if (!problems.has(key)) problems.set(key, problem)
    }
  }

  return { owners, problems }
}

/** Returns the oldest GlobalService that claims each hostname, regardless of zones. */
export function indexHostnameOwners(claims: ReadonlyMap<string, HostnameClaim>): ReadonlyMap<string, string> {
  // A Map keeps the last entry for a key, so the oldest claim must come last.
  const entries = [...claims].toSorted(compareByAge).toReversed()
  return new Map(entries.flatMap(([key, { hostnames }]) => hostnames.map((hostname) => [hostname, key] as const)))
}

type Entry = readonly [key: string, claim: HostnameClaim]

function compareByAge([key, a]: Entry, [otherKey, b]: Entry): number {
  return a.createdMs - b.createdMs || (key < otherKey ? -1 : 1)
}

/** Returns the most specific DNS zone that contains the hostname, or undefined if none does. */
export function findEnclosingZone(hostname: string, zones: readonly string[]): string | undefined {
  const enclosing = zones.filter((zone) => hostname === zone || hostname.endsWith(`.${zone}`))
  return enclosing.toSorted((a, b) => b.length - a.length)[0]
}

/**
 * Returns why the GlobalService `key` cannot have a hostname, or null if the hostname is free. `owner` is the older
 * GlobalService that already has the hostname, if any, and must differ from `key`. `servers` has the hostnames of the
 * name servers.
 */
export function checkHostnameConflict(
  hostname: string,
  { key, owner }: Readonly<{ key: string; owner: string | undefined }>,
  servers: ReadonlySet<string>,
): GlobalServiceProblem | null {
  const code = 'hostnameConflict'
  if (servers.has(hostname)) {
    return { code, message: `${hostname} is the name of a DNS server. Choose another one in spec.hostnames.` }
  }
  if (owner === undefined) return null
  const message = `${describeObjectForTenant(key, 'GlobalService', owner)} is older and has ${hostname}. Remove the name from one of the two.`
  return { code, message }
}

function buildNoZoneProblem(hostname: string, zones: readonly string[]): GlobalServiceProblem {
  const message = `${hostname} is not in any zone that the fleet DNS servers serve (${zones.join(', ')}). Choose a hostname in one of them, or add its zone to the chart value fleet.dns.zones.`
  return { code: 'hostnameInNoZone', message }
}
