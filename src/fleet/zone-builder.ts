// SPDX-License-Identifier: Apache-2.0
/**
 * Builds the content of the DNS zones from local and remote hostnames. This file alone enforces the rule that no server
 * returns NXDOMAIN for a name that another cluster may serve: the name gets an address or SERVFAIL.
 */
import { isDeepStrictEqual } from 'node:util'
import { type HostnameClaim, type Hostnames, shareHostnames, zoneOf } from './hostnames.ts'
import { type DnsSetup, hostOf } from './name-servers.ts'
import type { FleetOutcome } from './outcome-types.ts'
import { MAX_REMOTE_TTL_SECONDS, type RemoteHostnames } from './remote-spec.ts'
import { contentOf, listAncestors, type NamedTargets, type RecordSet, recordsOf, type ZoneContent } from './zone.ts'

/**
 * The targets and TTL of a GlobalService's hostnames. `betterInformed` lists the clusters whose DNS servers know better
 * than the local one where clients should go.
 */
type Answer = NamedTargets & Readonly<{ betterInformed: readonly string[] }>

/** The hostnames of one GlobalService. Their records are cached, because each change rebuilds the whole zone. */
type Claim<T> = Readonly<{ source: T & Answer; records: Map<string, readonly RecordSet[]> }>

type ZoneNames = Readonly<{ names: Map<string, readonly RecordSet[]>; failing: Set<string> }>

/**
 * Maximum total number of labels below the zone in remote hostnames. Each label can add two record sets. Hostnames
 * beyond the limit get SERVFAIL.
 */
export const MAX_REMOTE_LABELS = 10_000

/** Collects the hostnames of local and remote GlobalServices and builds the desired record sets of each DNS zone. */
export class ZoneBuilder {
  /** Local and remote claims, both keyed by the `namespace/name` of the GlobalService. */
  readonly #own = new Map<string, Claim<HostnameClaim>>()
  readonly #remote = new Map<string, Claim<RemoteHostnames>>()

  /**
   * Stores the evaluation of a local GlobalService, or removes it if null. Returns whether the zones may have changed.
   */
  setOwn(key: string, outcome: FleetOutcome | null): boolean {
    if (!outcome?.service.hostnames.length) return this.#own.delete(key)
    const { createdMs, hostnames } = outcome.service
    return replace(this.#own, key, { createdMs, hostnames, ...extractAnswer(outcome) })
  }

  /**
   * Stores the hostnames of a GlobalService's remote copies, which get SERVFAIL if there is no evaluation. Returns
   * whether the zones may have changed.
   */
  setRemote(key: string, remote: RemoteHostnames, outcome: FleetOutcome | null): boolean {
    if (remote.hostnames.length === 0 && remote.isComplete) return this.#remote.delete(key)
    const answer = extractAnswer(outcome)
    const ttlSeconds = Math.min(answer.ttlSeconds, MAX_REMOTE_TTL_SECONDS)
    const targets = answer.targets.some(({ isServing }) => isServing) ? answer.targets : []
    return replace(this.#remote, key, { ...remote, ...answer, ttlSeconds, targets })
  }

  /** Returns the hostnames in the local copy of a GlobalService. */
  listOwnHostnames(key: string): readonly string[] {
    return this.#own.get(key)?.source.hostnames ?? []
  }

  /** Returns the content of each DNS zone, and the owners and problems of the local hostnames. */
  build(
    setup: DnsSetup,
    isEveryClusterRead: boolean,
  ): Hostnames & Readonly<{ zones: ReadonlyMap<string, ZoneContent> }> {
    const hostnames = shareHostnames(new Map([...this.#own].map(([key, { source }]) => [key, source])), setup)
    const zones = new Map<string, ZoneContent>()
    for (const [zone, owners] of hostnames.owners) {
      const found: ZoneNames = { names: new Map(), failing: new Set() }
      for (const [hostname, key] of owners) {
        const claim = this.#own.get(key)
        if (!claim) continue
        found.names.set(hostname, getRecords(claim, hostname))
        if (shouldDefer(claim.source, setup)) found.failing.add(hostname)
      }
      const hasAllRemoteNames = this.#addRemoteNames(found, { zone, setup, owners })
      // A remote wildcard must not match hostnames of another cluster that were left out.
      for (const hostname of hasAllRemoteNames ? [] : found.names.keys())
        if (hostname.startsWith('*.') && !owners.has(hostname)) found.failing.add(hostname)
      zones.set(zone, contentOf(zone, setup, { ...found, isComplete: isEveryClusterRead && hasAllRemoteNames }))
    }
    return { ...hostnames, zones }
  }

  /** Adds the remote hostnames of a zone. Returns whether all of them are known and within the limit. */
  #addRemoteNames(
    { names, failing }: ZoneNames,
    { zone, setup, owners }: Readonly<{ zone: string; setup: DnsSetup; owners: ReadonlyMap<string, string> }>,
  ): boolean {
    const servers = new Set(setup.nameServers.map((server) => hostOf(server, zone)))
    let isComplete = true
    let labels = 0
    for (const claim of this.#remote.values()) {
      isComplete &&= claim.source.isComplete
      for (const hostname of claim.source.hostnames) {
        if (zoneOf(hostname, setup.zones) !== zone || owners.has(hostname) || servers.has(hostname)) continue
        const ancestors = listAncestors(hostname, zone)
        // A remote cluster cannot take over a name of a local GlobalService, even one that only a local wildcard
        // covers.
        if (ancestors.some((ancestor) => owners.has(`*.${ancestor}`))) continue
        labels += ancestors.length
        if (labels > MAX_REMOTE_LABELS) return false
        const records = getRecords(claim, hostname)
        // If remote copies of two GlobalServices claim the same hostname, there is no way to know which is right.
        if (names.has(hostname) || records.length === 0 || shouldDefer(claim.source, setup)) failing.add(hostname)
        if (!names.get(hostname)?.length) names.set(hostname, records)
      }
    }
    return isComplete
  }
}

function extractAnswer(outcome: FleetOutcome | null): Answer {
  if (!outcome) return { ttlSeconds: MAX_REMOTE_TTL_SECONDS, targets: [], betterInformed: [] }
  const { service, targets, isUninformed, members, status } = outcome
  const betterInformed = isUninformed ? members.filter((name) => name !== status.report.cluster) : []
  return { ttlSeconds: service.ttlSeconds, targets, betterInformed }
}

/**
 * Returns whether to respond with SERVFAIL, which makes resolvers try the next server. If no better informed cluster
 * has a DNS server, the local guess is better than no answer.
 */
function shouldDefer({ betterInformed }: Answer, { nameServers }: DnsSetup): boolean {
  return betterInformed.some((name) => nameServers.some(({ cluster }) => cluster === name))
}

function replace<T>(claims: Map<string, Claim<T>>, key: string, source: T & Answer): boolean {
  if (isDeepStrictEqual(claims.get(key)?.source, source)) return false
  claims.set(key, { source, records: new Map() })
  return true
}

function getRecords({ source, records }: Claim<unknown>, hostname: string): readonly RecordSet[] {
  const found = records.get(hostname) ?? recordsOf(hostname, source)
  records.set(hostname, found)
  return found
}
