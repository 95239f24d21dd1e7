// SPDX-License-Identifier: Apache-2.0
/**
 * Builds the content of the DNS zones from local and remote hostnames. This file alone enforces the rule that no server
 * returns NXDOMAIN for a name that another cluster may serve: the name gets an address or SERVFAIL.
 */
import { isDeepStrictEqual } from 'node:util'
import {
  buildHostnameRecords,
  buildZoneContent,
  type DnsRecordSet,
  type DnsZoneContent,
  type HostnameTargets,
  listAncestorDomains,
} from './dns-zone-records.ts'
import type { GlobalServiceEvaluation } from './global-service-evaluation-types.ts'
import { assignHostnames, findEnclosingZone, type HostnameClaim, type HostnameOwnership } from './hostname-ownership.ts'
import { type FleetDnsConfig, formatNameServerHostname } from './name-servers.ts'
import { MAX_REMOTE_TTL_SECONDS, type RemoteHostnames } from './untrusted-remote-spec.ts'

/**
 * The targets and TTL of a GlobalService's hostnames. `betterInformed` lists the clusters whose DNS servers know better
 * than the local one where clients should go.
 */
type HostnameRouting = HostnameTargets & Readonly<{ betterInformed: readonly string[] }>

/** The hostnames of one GlobalService. Their records are cached, because each change rebuilds the whole zone. */
type Claim<T> = Readonly<{ source: T & HostnameRouting; records: Map<string, readonly DnsRecordSet[]> }>

type ZoneNames = Readonly<{ names: Map<string, readonly DnsRecordSet[]>; servfailNames: Set<string> }>

/**
 * Maximum total number of DNS labels, not counting those of the zone, in the hostnames that remote clusters define.
 * Each label can add two record sets. Hostnames beyond the limit get SERVFAIL.
 */
export const MAX_REMOTE_HOSTNAME_DNS_LABELS = 10_000

/** Collects the hostnames of local and remote GlobalServices and builds the desired record sets of each DNS zone. */
export class DnsZoneBuilder {
  /** Local and remote claims, both keyed by the `namespace/name` of the GlobalService. */
  readonly #local = new Map<string, Claim<HostnameClaim>>()
  readonly #remote = new Map<string, Claim<RemoteHostnames>>()

  /**
   * Stores the evaluation of a local GlobalService, or removes it if null. Returns whether the zones may have changed.
   */
  setLocal(key: string, evaluation: GlobalServiceEvaluation | null): boolean {
    if (!evaluation?.service.hostnames.length) return this.#local.delete(key)
    const { createdMs, hostnames } = evaluation.service
    return replaceClaim(this.#local, key, { createdMs, hostnames, ...extractRouting(evaluation) })
  }

  /**
   * Stores the hostnames of a GlobalService's remote copies, which get SERVFAIL if there is no evaluation. Returns
   * whether the zones may have changed.
   */
  setRemote(key: string, remote: RemoteHostnames, evaluation: GlobalServiceEvaluation | null): boolean {
    if (remote.hostnames.length === 0 && remote.isComplete) return this.#remote.delete(key)

    const routing = extractRouting(evaluation)
    const ttlSeconds = Math.min(routing.ttlSeconds, MAX_REMOTE_TTL_SECONDS)
    const targets = routing.targets.some(({ isServing }) => isServing) ? routing.targets : []
    return replaceClaim(this.#remote, key, { ...remote, ...routing, ttlSeconds, targets })
  }

  /** Returns the hostnames in the local copy of a GlobalService. */
  listLocalHostnames(key: string): readonly string[] {
    return this.#local.get(key)?.source.hostnames ?? []
  }

  /** Returns the content of each DNS zone, and the owners and problems of the local hostnames. */
  build(
    config: FleetDnsConfig,
    isEveryClusterRead: boolean,
  ): HostnameOwnership & Readonly<{ zones: ReadonlyMap<string, DnsZoneContent> }> {
    const localClaims = new Map([...this.#local].map(([key, { source }]) => [key, source]))
    const ownership = assignHostnames(localClaims, config)

    const zones = new Map<string, DnsZoneContent>()
    for (const [zone, localOwners] of ownership.owners) {
      const zoneNames: ZoneNames = { names: new Map(), servfailNames: new Set() }
      for (const [hostname, key] of localOwners) {
        const claim = this.#local.get(key)
        if (!claim) continue
        zoneNames.names.set(hostname, getRecords(claim, hostname))
        if (shouldDeferToOtherServer(claim.source, config)) zoneNames.servfailNames.add(hostname)
      }

      // Remote wildcards get SERVFAIL if some remote hostnames are missing from the zone. A wildcard could otherwise
      // match a missing hostname and send its clients to the wrong Service.
      const hasAllRemoteNames = this.#addRemoteNames(zoneNames, { zone, config, localOwners })
      if (!hasAllRemoteNames) {
        for (const hostname of zoneNames.names.keys()) {
          const isRemoteWildcard = hostname.startsWith('*.') && !localOwners.has(hostname)
          if (isRemoteWildcard) zoneNames.servfailNames.add(hostname)
        }
      }

      const isComplete = isEveryClusterRead && hasAllRemoteNames
      zones.set(zone, buildZoneContent(zone, config, { ...zoneNames, isComplete }))
    }

    return { ...ownership, zones }
  }

  /**
   * Adds the hostnames that remote clusters define in a zone. Returns whether all of them are known and within the
   * limit. `localOwners` maps each local hostname of the zone to its GlobalService.
   */
  #addRemoteNames(
    { names, servfailNames }: ZoneNames,
    {
      zone,
      config,
      localOwners,
    }: Readonly<{ zone: string; config: FleetDnsConfig; localOwners: ReadonlyMap<string, string> }>,
  ): boolean {
    const nameServerHostnames = new Set(config.nameServers.map((server) => formatNameServerHostname(server, zone)))
    let isComplete = true
    let labelCount = 0

    for (const claim of this.#remote.values()) {
      isComplete &&= claim.source.isComplete
      for (const hostname of claim.source.hostnames) {
        if (findEnclosingZone(hostname, config.zones) !== zone) continue

        // A remote cluster cannot take over the name of a DNS server or of a local GlobalService, even a name that only
        // a local wildcard covers.
        if (localOwners.has(hostname) || nameServerHostnames.has(hostname)) continue
        const ancestors = listAncestorDomains(hostname, zone)
        if (ancestors.some((ancestor) => localOwners.has(`*.${ancestor}`))) continue

        // A hostname has one ancestor for each of its labels below the zone.
        labelCount += ancestors.length
        if (labelCount > MAX_REMOTE_HOSTNAME_DNS_LABELS) return false

        // If remote copies of two GlobalServices claim the same hostname, there is no way to know which is right.
        const records = getRecords(claim, hostname)
        const isClaimedTwice = names.has(hostname)
        if (isClaimedTwice || records.length === 0 || shouldDeferToOtherServer(claim.source, config)) {
          servfailNames.add(hostname)
        }

        const hasEarlierRecords = (names.get(hostname) ?? []).length > 0
        if (!hasEarlierRecords) names.set(hostname, records)
      }
    }

    return isComplete
  }
}

function extractRouting(evaluation: GlobalServiceEvaluation | null): HostnameRouting {
  if (!evaluation) return { ttlSeconds: MAX_REMOTE_TTL_SECONDS, targets: [], betterInformed: [] }
  const { service, targets, areTargetsGuessed, members, status } = evaluation
  const betterInformed = areTargetsGuessed ? members.filter((name) => name !== status.report.cluster) : []
  return { ttlSeconds: service.ttlSeconds, targets, betterInformed }
}

/**
 * Returns whether to respond with SERVFAIL, which makes resolvers try the next server. If none of the better-informed
 * clusters has a DNS server, the local guess is better than no answer.
 */
function shouldDeferToOtherServer({ betterInformed }: HostnameRouting, { nameServers }: FleetDnsConfig): boolean {
  return betterInformed.some((name) => nameServers.some(({ cluster }) => cluster === name))
}

function replaceClaim<T>(claims: Map<string, Claim<T>>, key: string, source: T & HostnameRouting): boolean {
  if (isDeepStrictEqual(claims.get(key)?.source, source)) return false
  claims.set(key, { source, records: new Map() })
  return true
}

function getRecords({ source, records }: Claim<unknown>, hostname: string): readonly DnsRecordSet[] {
  return records.getOrInsertComputed(hostname, () => buildHostnameRecords(hostname, source))
}
