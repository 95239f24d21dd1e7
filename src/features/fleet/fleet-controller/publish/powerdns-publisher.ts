// SPDX-License-Identifier: Apache-2.0
/**
 * Publishes the hostnames of all GlobalServices to the PowerDNS Pods, and checks that the zones are delegated to them.
 */
import { Resolver } from 'node:dns/promises'
import { isDeepStrictEqual } from 'node:util'
import { runInBackground } from '../../../../lib/background-task.ts'
import type { Clock, Timer } from '../../../../lib/clock.ts'
import { getErrorCode } from '../../../../lib/errors.ts'
import type { Log } from '../../../../lib/log.ts'
import { DnsZoneBuilder } from '../../policy/dns-zone-builder.ts'
import { buildSoaRecord, type DnsZoneContent } from '../../policy/dns-zone-records.ts'
import type { GlobalServiceEvaluation } from '../../policy/global-service-evaluation-types.ts'
import type { GlobalServiceProblem, GlobalServiceProblemCode } from '../../policy/global-service-problems.ts'
import type { HostnameOwnership } from '../../policy/hostname-ownership.ts'
import { buildDelegationRecords, type FleetDnsConfig, formatNameServerHostname } from '../../policy/name-servers.ts'
import type { RemoteHostnames } from '../../policy/untrusted-remote-spec.ts'
import type { DnsOrHaproxyControlClient } from './dns-haproxy-control-client.ts'
import { type DnsOrHaproxyPodSource, DnsOrHaproxySyncerManager } from './dns-haproxy-pod-syncers.ts'
import { PowerDnsClient } from './powerdns-client.ts'
import { PowerDnsZoneSyncer } from './powerdns-zone-syncer.ts'
import type { TrafficTargetPublisher } from './traffic-target-publisher.ts'

type PowerDnsPublisherOptions = Readonly<{
  config: FleetDnsConfig
  servers: DnsOrHaproxyPodSource
  /** Resolver for the delegation check as `address:port`, or null for the system resolver. */
  resolver: string | null
  /** Returns whether the GlobalServices of all remote clusters are known. */
  isEveryClusterRead(): boolean
  /** Whether ExternalDNS also publishes the hostnames, so that those outside the fleet's zones are served elsewhere. */
  hasExternalDns: boolean
  clock: Clock
  random(): number
  log: Log
  /** Called when the result of `getProblem` changes for the GlobalService `namespace/name`. */
  onChange(service: string): void
}>

/** Keeps the zones of all PowerDNS Pods in sync with the hostnames of local and remote GlobalServices. */
export class PowerDnsPublisher implements TrafficTargetPublisher {
  readonly #options: PowerDnsPublisherOptions
  readonly #syncers: DnsOrHaproxySyncerManager<PowerDnsZoneSyncer>
  /**
   * Desired content of each zone. Empty until the GlobalServices are known, so that a running server keeps its records
   * and a new one responds with REFUSED.
   */
  readonly #contents = new Map<string, DnsZoneContent>()
  readonly #delegations: DelegationChecker
  readonly #builder = new DnsZoneBuilder()
  #hostnames: HostnameOwnership = { owners: new Map(), problems: new Map() }
  /** The timer of the scheduled rebuild of the zones, or null if none is scheduled. */
  #rebuildTimer: Timer | null = null
  /** Whether the initial GlobalServices have been received. */
  #hasSynced = false
  /** Whether every remote cluster had been read when the zones were last built. */
  #isComplete = false
  /** The name servers that the zones currently list. */
  #nameServers: FleetDnsConfig['nameServers'] = []

  constructor(options: PowerDnsPublisherOptions) {
    const { config, servers, clock, resolver } = options
    this.#options = options
    this.#syncers = new DnsOrHaproxySyncerManager({
      servers,
      createSyncer: (port) => this.#createSyncer(port),
      clock,
      onChange: () => {
        for (const zone of config.zones) this.#reportZoneState(zone, 'dnsUnreachable', this.#getSyncFailure())
      },
    })
    this.#delegations = new DelegationChecker({
      config,
      resolver,
      clock,
      onChange: (zone) => this.#reportZoneState(zone, 'zoneNotDelegated', this.#delegations.getProblem(zone)),
    })
  }

  /**
   * Publishes the hostnames of a local GlobalService. The initial GlobalServices must all be passed in one event loop
   * iteration, or the hostnames of the remaining ones would be deleted temporarily.
   */
  publish(key: string, evaluation: GlobalServiceEvaluation | null): void {
    const hasChanged = this.#builder.setLocal(key, evaluation)
    if (hasChanged || !this.#hasSynced) this.#scheduleRebuild()
  }

  publishRemote(key: string, remote: RemoteHostnames, evaluation: GlobalServiceEvaluation | null): void {
    const hasChanged = this.#builder.setRemote(key, remote, evaluation)
    if (hasChanged) this.#scheduleRebuild()
  }

  onSyncComplete(): void {
    const hasSameServers = isDeepStrictEqual(this.#nameServers, this.#options.config.nameServers)
    const isUpToDate = this.#hasSynced && hasSameServers && this.#isComplete === this.#options.isEveryClusterRead()
    if (!isUpToDate) this.#scheduleRebuild()
  }

  /**
   * Returns the problem with a GlobalService's own hostnames, or else the first problem of a zone that contains them.
   */
  getProblem(key: string): GlobalServiceProblem | null {
    const hostnameProblem = this.#hostnames.problems.get(key)
    if (hostnameProblem) return hostnameProblem

    const hostnames = this.#builder.listLocalHostnames(key)
    const zones = [...this.#hostnames.owners]
      .filter(([, ownerByHostname]) => hostnames.some((hostname) => ownerByHostname.get(hostname) === key))
      .map(([zone]) => zone)
    if (zones.length === 0) return null

    const syncFailure = this.#getSyncFailure()
    if (syncFailure !== null) {
      const message = `The fleet controller cannot update the records of ${zones[0]}: ${syncFailure}`
      return { code: 'dnsUnreachable', message }
    }

    for (const zone of zones) {
      const reason = this.#delegations.getProblem(zone)
      if (reason !== null) return { code: 'zoneNotDelegated', message: `Clients cannot resolve ${zone}: ${reason}` }
    }
    return null
  }

  close(): void {
    this.#rebuildTimer?.cancel()
    this.#syncers.close()
    this.#delegations.close()
  }

  /** Returns why the PowerDNS Pods cannot be updated, or null if they can. */
  #getSyncFailure(): string | null {
    return this.#syncers.persistentFailure || null
  }

  #createSyncer(port: DnsOrHaproxyControlClient): PowerDnsZoneSyncer {
    const { config, clock, random } = this.#options
    const syncer = new PowerDnsZoneSyncer({
      server: new PowerDnsClient(port, this.#options.log),
      buildSoa: (zone) => buildSoaRecord(zone, config),
      clock,
      random,
    })

    for (const [zone, content] of this.#contents) syncer.set(zone, content)
    return syncer
  }

  #scheduleRebuild(): void {
    this.#hasSynced = true
    // Batch all changes of this event loop iteration into one write.
    this.#rebuildTimer ??= this.#options.clock.after(0, () => this.#rebuildZones())
  }

  /**
   * Builds all zones, passes them to the syncers, and reports each GlobalService whose hostname problem has changed.
   */
  #rebuildZones(): void {
    this.#rebuildTimer = null
    const { config, hasExternalDns, log, onChange } = this.#options
    const previousProblems = this.#hostnames.problems

    this.#isComplete = this.#options.isEveryClusterRead()
    this.#nameServers = config.nameServers
    const { owners, problems: allProblems, zones } = this.#builder.build(config, this.#isComplete)

    const isServedByExternalDns = ({ code }: GlobalServiceProblem) => hasExternalDns && code === 'hostnameInNoZone'
    const problems = new Map([...allProblems].filter(([, problem]) => !isServedByExternalDns(problem)))
    this.#hostnames = { owners, problems }

    for (const [zone, content] of zones) {
      this.#contents.set(zone, content)
      for (const syncer of this.#syncers.all) syncer.set(zone, content)
    }

    for (const key of new Set([...previousProblems.keys(), ...problems.keys()])) {
      const problem = problems.get(key)
      if (previousProblems.get(key)?.message === problem?.message) continue
      if (problem) log.warn(problem.message, { code: problem.code, service: key })
      onChange(key)
    }
  }

  #listZoneOwners(zone: string): readonly string[] {
    return [...new Set(this.#hostnames.owners.get(zone)?.values())]
  }

  /** Logs the problem of a zone, or its recovery if `reason` is null, and notifies the owners of its hostnames. */
  #reportZoneState(zone: string, code: GlobalServiceProblemCode, reason: string | null): void {
    const { log, onChange } = this.#options
    if (reason === null) log.info(`DNS zone ${zone} has recovered`, { details: { was: code } })
    else log.warn(`DNS zone ${zone}: ${reason}`, { code })
    for (const key of this.#listZoneOwners(zone)) onChange(key)
  }
}

type DelegationCheckerOptions = Readonly<{
  config: FleetDnsConfig
  /** Resolver as `address:port` with IPv6 in brackets, or null for the system resolver. */
  resolver: string | null
  clock: Clock
  /** Called when the result of `getProblem` changes for this zone. */
  onChange(zone: string): void
}>

/** The name servers that a resolver has found for a zone, or the code of its error. */
type NameServerLookup = Readonly<{ ok: true; names: readonly string[] } | { ok: false; errorCode: string }>

/** Delay before the first delegation check, by which time the local name server has its zones and an address. */
const INITIAL_DELAY_MS = 10_000
const CHECK_INTERVAL_MS = 60_000
/** Error codes that mean the resolver itself did not respond, which reveals nothing about the zone. */
const RESOLVER_FAILURE_CODES: ReadonlySet<string> = new Set(['ETIMEOUT', 'ECONNREFUSED', 'ECANCELLED'])

/** Periodically queries a resolver to check that the parent zones delegate to the fleet's name servers. */
class DelegationChecker {
  readonly #options: DelegationCheckerOptions
  readonly #resolver = new Resolver({ timeout: 5000, tries: 2 })
  /** The problem of each zone that is not delegated. */
  readonly #problems = new Map<string, string>()
  #timer: Timer

  constructor(options: DelegationCheckerOptions) {
    this.#options = options
    if (options.resolver !== null) this.#resolver.setServers([options.resolver])
    this.#timer = options.clock.after(INITIAL_DELAY_MS, () => this.#checkAllZones())
  }

  /**
   * Returns why resolvers cannot find the zone's name servers, with the records to add. Returns null if the delegation
   * works or has not been checked.
   */
  getProblem(zone: string): string | null {
    return this.#problems.get(zone) ?? null
  }

  close(): void {
    this.#timer.cancel()
    this.#resolver.cancel()
  }

  #checkAllZones(): void {
    this.#timer = this.#options.clock.after(CHECK_INTERVAL_MS, () => this.#checkAllZones())
    for (const zone of this.#options.config.zones) {
      runInBackground(`looking up the name servers of ${zone}`, this.#checkZone(zone))
    }
  }

  async #checkZone(zone: string): Promise<void> {
    const { config, onChange } = this.#options
    const lookup = await this.#resolver.resolveNs(zone).then(
      (names): NameServerLookup => ({ ok: true, names }),
      (error: unknown): NameServerLookup => ({ ok: false, errorCode: getErrorCode(error) }),
    )
    if (!lookup.ok && RESOLVER_FAILURE_CODES.has(lookup.errorCode)) return

    const problem = findDelegationProblem(zone, lookup, config)
    if (this.getProblem(zone) === problem) return

    if (problem === null) this.#problems.delete(zone)
    else this.#problems.set(zone, problem)
    onChange(zone)
  }
}

/** Returns null if the resolver has found one of the fleet's name servers, and otherwise what is wrong. */
function findDelegationProblem(zone: string, lookup: NameServerLookup, config: FleetDnsConfig): string | null {
  const expected = new Set(config.nameServers.map((server) => formatNameServerHostname(server, zone)))
  const isDelegated = lookup.ok && lookup.names.some((name) => expected.has(name.toLowerCase()))
  if (isDelegated) return null
  return `${describeLookup(lookup)}. The parent zone needs: ${buildDelegationRecords(zone, config).join('; ')}`
}

function describeLookup(lookup: NameServerLookup): string {
  if (lookup.ok) return `the resolver finds other name servers: ${lookup.names.join(', ')}`
  if (lookup.errorCode !== 'ESERVFAIL') return 'the resolver finds no name servers'
  return 'the resolver reaches none of its name servers; they must be reachable at port 53 by UDP and TCP'
}
