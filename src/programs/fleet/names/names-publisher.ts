// SPDX-License-Identifier: Apache-2.0
/**
 * Publishes the hostnames of all GlobalServices to the PowerDNS Pods, and checks that the zones are delegated to them.
 */
import { Resolver } from 'node:dns/promises'
import { isDeepStrictEqual } from 'node:util'
import type { Hostnames } from '../../../fleet/hostnames.ts'
import { type DnsSetup, delegationOf, hostOf } from '../../../fleet/name-servers.ts'
import type { FleetOutcome } from '../../../fleet/outcome-types.ts'
import type { RemoteHostnames } from '../../../fleet/remote-spec.ts'
import type { ServiceCode, ServiceProblem } from '../../../fleet/service-problems.ts'
import { startOf, type ZoneContent } from '../../../fleet/zone.ts'
import { ZoneBuilder } from '../../../fleet/zone-builder.ts'
import type { Clock, Timer } from '../../../lib/clock.ts'
import type { Log } from '../../../lib/log.ts'
import { supervise } from '../../../lib/supervise.ts'
import type { Publisher } from '../publisher.ts'
import type { ControlPort } from '../servers/control-port.ts'
import { Fillers, type Servers } from '../servers/fillers.ts'
import { PowerDns } from './power-dns.ts'
import { ZoneWriter } from './zone-writer.ts'

type NamesPublisherOptions = Readonly<{
  setup: DnsSetup
  servers: Servers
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
export class NamesPublisher implements Publisher {
  readonly #options: NamesPublisherOptions
  readonly #writers: Fillers<ZoneWriter>
  /**
   * Desired content of each zone. Empty until the GlobalServices are known, so that a running server keeps its records
   * and a new one responds with REFUSED.
   */
  readonly #contents = new Map<string, ZoneContent>()
  readonly #delegations: DelegationWatch
  readonly #builder = new ZoneBuilder()
  #hostnames: Hostnames = { owners: new Map(), problems: new Map() }
  #isTurning = false
  /** Whether the initial GlobalServices have been received. */
  #isTold = false
  #isComplete = false
  /** The name servers that the zones currently list. */
  #nameServers: DnsSetup['nameServers'] = []

  constructor(options: NamesPublisherOptions) {
    const { setup, servers, clock, resolver } = options
    this.#options = options
    this.#writers = new Fillers({
      servers,
      open: (port) => this.#openWriter(port),
      clock,
      onChange: () => {
        for (const zone of setup.zones) this.#tell(zone, 'dnsUnreachable', this.#writers.complaint)
      },
    })
    this.#delegations = new DelegationWatch({
      setup,
      resolver,
      clock,
      onChange: (zone) => this.#tell(zone, 'zoneNotDelegated', this.#delegations.problemOf(zone)),
    })
  }

  /**
   * Publishes the hostnames of a local GlobalService. The initial GlobalServices must all be passed in one event loop
   * iteration, or the hostnames of the remaining ones would be deleted temporarily.
   */
  take(key: string, outcome: FleetOutcome | null): void {
    if (this.#builder.setOwn(key, outcome) || !this.#isTold) this.#schedule()
  }

  takeRemote(key: string, remote: RemoteHostnames, outcome: FleetOutcome | null): void {
    if (this.#builder.setRemote(key, remote, outcome)) this.#schedule()
  }

  settled(): void {
    const hasServers = isDeepStrictEqual(this.#nameServers, this.#options.setup.nameServers)
    if (!this.#isTold || !hasServers || this.#isComplete !== this.#options.isEveryClusterRead()) this.#schedule()
  }

  problemOf(key: string): ServiceProblem | null {
    const own = this.#hostnames.problems.get(key)
    if (own) return own
    const names = this.#builder.listOwnHostnames(key)
    const zones = [...this.#hostnames.owners].flatMap(([zone, owners]) =>
      names.some((name) => owners.get(name) === key) ? zone : [],
    )
    for (const zone of zones) {
      const why = this.#writers.complaint
      if (why !== '') return { code: 'dnsUnreachable', message: `the names of ${zone} stay as they are: ${why}` }
    }
    for (const zone of zones) {
      const why = this.#delegations.problemOf(zone)
      if (why !== '') return { code: 'zoneNotDelegated', message: `clients do not find ${zone}: ${why}` }
    }
    return null
  }

  close(): void {
    this.#writers.close()
    this.#delegations.close()
  }

  #openWriter(port: ControlPort): ZoneWriter {
    const { setup, clock, random } = this.#options
    const writer = new ZoneWriter({
      server: new PowerDns(port, this.#options.log),
      startOf: (zone) => startOf(zone, setup),
      clock,
      random,
    })
    for (const [zone, content] of this.#contents) writer.set(zone, content)
    return writer
  }

  #schedule(): void {
    this.#isTold = true
    if (this.#isTurning) return
    this.#isTurning = true
    // Batch all changes of this event loop iteration into one write.
    this.#options.clock.after(0, () => this.#turn())
  }

  #turn(): void {
    this.#isTurning = false
    const { setup, hasExternalDns, log, onChange } = this.#options
    const before = this.#hostnames.problems
    this.#isComplete = this.#options.isEveryClusterRead()
    this.#nameServers = setup.nameServers
    const { owners, problems: found, zones } = this.#builder.build(setup, this.#isComplete)
    const problems = new Map([...found].filter(([, { code }]) => !hasExternalDns || code !== 'hostnameInNoZone'))
    this.#hostnames = { owners, problems }
    for (const [zone, content] of zones) {
      this.#contents.set(zone, content)
      for (const writer of this.#writers.all) writer.set(zone, content)
    }
    for (const key of new Set([...before.keys(), ...problems.keys()])) {
      const problem = problems.get(key)
      if (before.get(key)?.message === problem?.message) continue
      if (problem) log.warn(problem.message, { code: problem.code, service: key })
      onChange(key)
    }
  }

  #ownersIn(zone: string): readonly string[] {
    return [...new Set(this.#hostnames.owners.get(zone)?.values())]
  }

  #tell(zone: string, code: ServiceCode, why: string): void {
    const { log, onChange } = this.#options
    if (why === '') log.info(`the DNS zone ${zone} is as it should be again`, { details: { was: code } })
    else log.warn(`DNS zone ${zone}: ${why}`, { code })
    for (const key of this.#ownersIn(zone)) onChange(key)
  }
}

type DelegationWatchOptions = Readonly<{
  setup: DnsSetup
  /** Resolver as `address:port` with IPv6 in brackets, or null for the system resolver. */
  resolver: string | null
  clock: Clock
  /** Called when the result of `getProblem` changes for this zone. */
  onChange(zone: string): void
}>

/** Delay before the first delegation check, by which time the local name server has its zones and an address. */
const FIRST_MS = 10_000
const AGAIN_MS = 60_000
/** Error codes that mean the resolver itself did not respond, which reveals nothing about the zone. */
const WITHOUT_ANSWER: ReadonlySet<string> = new Set(['ETIMEOUT', 'ECONNREFUSED', 'ECANCELLED'])

/** Periodically queries a resolver to check that the parent zones delegate to the fleet's name servers. */
class DelegationWatch {
  readonly #options: DelegationWatchOptions
  readonly #resolver = new Resolver({ timeout: 5000, tries: 2 })
  readonly #problems = new Map<string, string>()
  #timer: Timer

  constructor(options: DelegationWatchOptions) {
    this.#options = options
    if (options.resolver !== null) this.#resolver.setServers([options.resolver])
    this.#timer = options.clock.after(FIRST_MS, () => this.#lookAtAll())
  }

  /**
   * Returns why resolvers cannot find the zone's name servers, with the records to add. Returns '' if the delegation
   * works or has not been checked.
   */
  problemOf(zone: string): string {
    return this.#problems.get(zone) ?? ''
  }

  close(): void {
    this.#timer.cancel()
    this.#resolver.cancel()
  }

  #lookAtAll(): void {
    this.#timer = this.#options.clock.after(AGAIN_MS, () => this.#lookAtAll())
    for (const zone of this.#options.setup.zones) supervise(`asking for the name servers of ${zone}`, this.#look(zone))
  }

  async #look(zone: string): Promise<void> {
    const { setup, onChange } = this.#options
    const found = await this.#resolver.resolveNs(zone).catch((thrown: unknown) => codeOf(thrown))
    if (typeof found === 'string' && WITHOUT_ANSWER.has(found)) return
    const ours = new Set(setup.nameServers.map((server) => hostOf(server, zone)))
    const isOurs = typeof found !== 'string' && found.some((name) => ours.has(name.toLowerCase()))
    const problem = isOurs ? '' : `${whyOf(found)}. The parent zone needs: ${delegationOf(zone, setup).join('; ')}`
    if (this.problemOf(zone) === problem) return
    this.#problems.set(zone, problem)
    onChange(zone)
  }
}

function codeOf(thrown: unknown): string {
  return thrown instanceof Error && 'code' in thrown ? String(thrown.code) : String(thrown)
}

function whyOf(found: readonly string[] | string): string {
  if (typeof found !== 'string') return `the resolver finds other name servers: ${found.join(', ')}`
  if (found !== 'ESERVFAIL') return 'the resolver finds no name servers'
  return 'the resolver reaches none of its name servers; they must be reachable at port 53 by UDP and TCP'
}
