// SPDX-License-Identifier: Apache-2.0
/** Which GlobalService has which name, and in which zone the name is. */
import { describeObject } from '../model/tenancy.ts'
import { type DnsSetup, hostOf } from './name-servers.ts'
import type { ServiceProblem } from './service-problems.ts'

export type HostnameClaim = Readonly<{ createdMs: number; hostnames: readonly string[] }>
export type Hostnames = Readonly<{
  /** By zone, then by hostname: the GlobalService that has it. */
  owners: ReadonlyMap<string, ReadonlyMap<string, string>>
  /** By GlobalService: what keeps one of its names from being answered. */
  problems: ReadonlyMap<string, ServiceProblem>
}>

/** Takes the GlobalServices by `namespace/name`. The oldest has a name that several ask for. */
export function shareHostnames(claims: ReadonlyMap<string, HostnameClaim>, setup: DnsSetup): Hostnames {
  const owners = new Map(setup.zones.map((zone) => [zone, new Map<string, string>()]))
  const problems = new Map<string, ServiceProblem>()
  const servers = new Set(setup.zones.flatMap((zone) => setup.nameServers.map((server) => hostOf(server, zone))))
  for (const [key, { hostnames }] of [...claims].toSorted(byAge)) {
    for (const hostname of hostnames) {
      const names = owners.get(zoneOf(hostname, setup.zones) ?? '')
      const problem = names
        ? takenProblem(hostname, { key, owner: names.get(hostname) }, servers)
        : zoneProblem(hostname, setup.zones)
      if (problem && !problems.has(key)) problems.set(key, problem)
      if (!problem) names?.set(hostname, key)
    }
  }
  return { owners, problems }
}

/** By hostname: the GlobalService that has it, whatever its zone. */
export function ownersOf(claims: ReadonlyMap<string, HostnameClaim>): ReadonlyMap<string, string> {
  // Of several entries for a name, the last one counts.
  const entries = [...claims].toSorted(byAge).toReversed()
  return new Map(entries.flatMap(([key, { hostnames }]) => hostnames.map((hostname) => [hostname, key] as const)))
}

type Entry = readonly [key: string, claim: HostnameClaim]

function byAge([key, a]: Entry, [otherKey, b]: Entry): number {
  return a.createdMs - b.createdMs || (key < otherKey ? -1 : 1)
}

/** The closest zone that contains the name. */
export function zoneOf(hostname: string, zones: readonly string[]): string | undefined {
  const around = zones.filter((zone) => hostname === zone || hostname.endsWith(`.${zone}`))
  return around.toSorted((a, b) => b.length - a.length)[0]
}

/** The problem of the GlobalService `key` with a name that `owner` has; null: the name is free. `servers` are the names of DNS servers. */
export function takenProblem(
  hostname: string,
  { key, owner }: Readonly<{ key: string; owner: string | undefined }>,
  servers: ReadonlySet<string>,
): ServiceProblem | null {
  const code = 'hostnameTaken'
  if (servers.has(hostname)) {
    return { code, message: `${hostname} is the name of a DNS server; choose another one in spec.hostnames` }
  }
  if (owner === undefined) return null
  const message = `${describeObject(key, 'GlobalService', owner)} is older and has ${hostname}; remove the name from one of the two`
  return { code, message }
}

function zoneProblem(hostname: string, zones: readonly string[]): ServiceProblem {
  const message = `${hostname} is in no zone that our DNS servers answer (${zones.join(', ')}); choose a name in one of them, or add its zone to fleet.dns.zones of the chart`
  return { code: 'hostnameInNoZone', message }
}
