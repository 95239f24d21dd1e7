// SPDX-License-Identifier: Apache-2.0
/** Decides about each GlobalService whenever something has changed, and hands on what is to be written. */

import { isDeepStrictEqual } from 'node:util'
import type { FleetMemory } from '../../fleet/decide.ts'
import { type Fingerprints, fingerprintOf, fingerprintsOf } from '../../fleet/fingerprint.ts'
import type { GlobalService } from '../../fleet/global-service.ts'
import type { Borders } from '../../fleet/named-addresses.ts'
import { conclude, type FleetOutcome, type FleetSituation } from '../../fleet/outcome.ts'
import { parseGlobalService } from '../../fleet/parse-global-service.ts'
import { chooseRemoteCopy, collectRemoteHostnames, restrictRemoteSpec } from '../../fleet/remote-spec.ts'
import { reportOf } from '../../fleet/report.ts'
import { type Seen, type Sight, seenNow, unseen } from '../../fleet/sighting.ts'
import { wishOf } from '../../fleet/strict.ts'
import type { Clock } from '../../lib/clock.ts'
import { getTenant } from '../../lib/fair-share.ts'
import type { Ip } from '../../lib/ip.ts'
import type { Log } from '../../lib/log.ts'
import type { KubeObject } from '../../lib/object.ts'
import { findTruncated } from '../../lib/object-limits.ts'
import type { Problem } from '../../lib/problem.ts'
import { FLEET_ADDRESS, fleetRouteOf, isDrainedBy } from '../../model/fleet.ts'
import type { ClusterStates } from './cluster-states.ts'
import { DeadEnds } from './dead-ends.ts'
import { hear, listRemoteCopies } from './others/hear.ts'
import type { RemoteClusters } from './others/other-clusters.ts'
import type { OwnCluster } from './own-cluster.ts'
import type { PoolWatch } from './pool-watch.ts'
import type { ProbedMember, Prober } from './probing/prober.ts'
import type { Publisher } from './publisher.ts'
import type { Results } from './results.ts'
import type { Strict } from './strict/strict.ts'
import { ThrottledTask } from './throttled-task.ts'

export type FleetOptions = Readonly<{
  /** Name of our own cluster. */
  self: string
  /** The namespace in which we run. */
  namespace: string
  own: OwnCluster
  others: RemoteClusters
  /** Which addresses the others may name. */
  borders: Borders
  states: ClusterStates
  pools: PoolWatch
  prober: Pick<Prober, 'set' | 'sighting'>
  /** Null: there is none. */
  witness: Readonly<{ isReached: boolean }> | null
  strict: Pick<Strict, 'view' | 'want' | 'forget'>
  results: Results
  publishers: readonly Publisher[]
  /** Whether this replica writes. */
  leads(): boolean
  clock: Clock
  log: Log
}>

/** What is known of one GlobalService. */
type Entry = {
  /** Our cluster has it. Otherwise it is here for its names. */
  isOurs: boolean
  /** Of the spec as it is written, and of what its fields mean. */
  fingerprint: string
  fingerprints: Fingerprints
  /** The last valid version. */
  service: GlobalService
  /** Of the current version, which may not be valid. */
  problems: readonly Problem[]
  outcome: FleetOutcome | null
  seen: ReadonlyMap<string, Seen>
  /** By cluster. */
  addresses: ReadonlyMap<string, readonly Ip[]>
}

/** How often time itself may change a decision. */
const TICK_MS = 1000

export class Fleet {
  readonly #options: FleetOptions
  readonly #entries = new Map<string, Entry>()
  /** What is probed of each GlobalService, by cluster. */
  readonly #probed = new Map<string, ReadonlyMap<string, ProbedMember>>()
  readonly #deadEnds: DeadEnds
  #dirty = new Set<string>()
  /** Pools may have changed, too. */
  #isWide = false
  readonly #task: ThrottledTask
  #isStarted = false

  constructor(options: FleetOptions) {
    this.#options = options
    this.#deadEnds = new DeadEnds(options.namespace, (key) => options.own.globalServices.has(key))
    this.#task = new ThrottledTask(options.clock, () => this.#turn())
  }

  /** All that was decided about our own GlobalServices, by `namespace/name`. */
  get outcomes(): ReadonlyMap<string, FleetOutcome> {
    return new Map(
      [...this.#entries].flatMap(([key, { outcome, isOurs }]) => (outcome && isOurs ? [[key, outcome]] : [])),
    )
  }

  /** Begins to decide. Until every other cluster was read or could not be, what was decided before stays. */
  start(): void {
    this.#isStarted = true
    this.#tick()
    this.change(null)
  }

  stop(): void {
    this.#isStarted = false
  }

  /** Forgets what was decided and not written: what stands on the Services counts. Call it when this replica begins to lead. */
  begin(): void {
    this.#options.results.begin()
    this.#options.pools.begin()
    for (const entry of this.#entries.values()) entry.outcome = null
    this.change(null)
  }

  /** Our own objects were read anew since this replica began to lead, at this `acquireTime` of its Lease. */
  confirm(leaderSince: string): void {
    this.#options.results.confirm(leaderSince)
    this.change(null)
  }

  /** `key` is `namespace/name`; null: anything may have changed. */
  change(key: string | null): void {
    if (key === null) this.#isWide = true
    else this.#dirty.add(key)
    this.#task.schedule()
  }

  #tick(): void {
    if (!this.#isStarted) return
    for (const [key, { service }] of this.#entries) {
      if (service.failbackMs !== 0) this.change(key)
    }
    this.#options.clock.after(TICK_MS, () => this.#tick())
  }

  #turn(): void {
    if (!this.#isStarted) return
    const { own, others, states, pools, prober } = this.#options
    states.compare(others)
    if (!others.isSettled) return
    if (this.#isWide) {
      const theirs = others.names.map((name) => [name, others.get(name)?.pools ?? []] as const)
      pools.compare([...own.pools.values()], new Map(theirs))
      const all = [own.globalServices.keys(), own.orphans, others.services, this.#entries.keys()]
      for (const keys of all) for (const key of keys) this.#dirty.add(key)
    }
    this.#isWide = false
    const dirty = this.#dirty
    this.#dirty = new Set()
    let isProbingChanged = false
    for (const key of dirty) isProbingChanged = this.#reconcile(key) || isProbingChanged
    for (const publisher of this.#options.publishers) publisher.settled?.()
    if (isProbingChanged) prober.set(this.#allProbed())
  }

  /** Returns whether other members are to be probed. */
  #reconcile(key: string): boolean {
    const { own, others, publishers } = this.#options
    const copies = listRemoteCopies(others, key)
    // Clients of a name may ask any DNS server, also that of a cluster without the GlobalService.
    const object = own.globalServices.get(key) ?? chooseRemoteCopy(copies)
    const isProbingChanged = !own.unread.has(key) && (object ? this.#decide(key, object) : this.#forget(key))
    const entry = this.#entries.get(key)
    const remote = collectRemoteHostnames(copies, entry?.isOurs ? entry.fingerprints : null)
    for (const publisher of publishers) publisher.takeRemote?.(key, remote, entry?.outcome ?? null)
    return isProbingChanged
  }

  /** Returns whether other members are to be probed. */
  #forget(key: string): boolean {
    this.#entries.delete(key)
    this.#options.strict.forget(key)
    this.#publish(key, null)
    this.#options.results.release(key, this.#options.own.service(key))
    return this.#probe(key, new Map())
  }

  /** Returns whether other members are to be probed. */
  #decide(key: string, object: KubeObject): boolean {
    const { results, own, leads } = this.#options
    const { entry, problems } = this.#read(key, object)
    if (!entry) {
      this.#entries.delete(key)
      this.#options.strict.forget(key)
      this.#publish(key, null)
      if (own.globalServices.has(key)) results.refuse(key, object, problems)
      return this.#probe(key, new Map())
    }
    const { scene, probed } = this.#gather(key, entry, object)
    const outcome = this.#conclude(key, entry, scene)
    if (leads() && entry.isOurs) this.#say(key, entry.outcome?.status.serving ?? servingIn(object), outcome)
    entry.outcome = outcome
    entry.seen = scene.sightings
    entry.addresses = scene.addresses
    this.#publish(key, entry.isOurs ? outcome : null)
    const { publishers, prober, self } = this.#options
    if (!entry.isOurs) {
      results.release(key, own.service(key))
      return this.#probe(key, probed)
    }
    const unpublished = publishers.flatMap((publisher) => publisher.problemOf(key) ?? [])
    const isConfirmed = !probed.has(self) || (prober.sighting(memberKey(key, self))?.health ?? 'unknown') !== 'unknown'
    results.write(key, { outcome, object, service: own.service(key), problems, unpublished, isConfirmed })
    return this.#probe(key, probed)
  }

  #conclude(key: string, { isOurs, service }: Entry, scene: FleetSituation): FleetOutcome {
    const { strict, own } = this.#options
    if (!isOurs || !service.isStrict) {
      strict.forget(key)
      return conclude(scene)
    }
    const outcome = conclude({ ...scene, leases: strict.view(key), withdrawal: own.findWithdrawalProblem(key) })
    strict.want(key, scene.members, wishOf(outcome, scene))
    return outcome
  }

  #publish(key: string, outcome: FleetOutcome | null): void {
    for (const publisher of this.#options.publishers) publisher.take(key, outcome)
    for (const balancer of this.#deadEnds.take(key, outcome)) this.change(balancer)
  }

  /** While the object has an error, its last valid version counts. */
  #read(key: string, object: KubeObject): Readonly<{ entry: Entry | null; problems: readonly Problem[] }> {
    const { self, own, others } = this.#options
    const isOurs = own.globalServices.has(key)
    const before = this.#entries.get(key)
    const known = before?.isOurs === isOurs ? before : null
    const truncated = findTruncated(object.metadata, 'spec', 'metadata.annotations')
    const fingerprint = fingerprintOf([object['spec'], isOurs ? truncated : others.names])
    if (known?.fingerprint === fingerprint) return { entry: known, problems: known.problems }
    const read = parseGlobalService(object)
    const fingerprints = fingerprintsOf(object)
    if (!read.ok) {
      if (known) Object.assign(known, { fingerprint, fingerprints, problems: read.problems })
      return { entry: known, problems: read.problems }
    }
    const said = reportOf(object['status'])
    const seen = said?.report.sightings ?? new Map<string, Seen>()
    const entry = {
      outcome: null,
      seen,
      addresses: said?.addresses ?? new Map<string, readonly Ip[]>(),
      ...known,
      fingerprint,
      fingerprints,
      isOurs,
      service: isOurs ? read.service : restrictRemoteSpec(read.service, self, others.names),
      problems: [],
    }
    this.#entries.set(key, entry)
    return { entry, problems: [] }
  }

  #gather(key: string, entry: Entry, object: KubeObject) {
    const { self, own, others, witness, clock, leads } = this.#options
    const { service, fingerprints, outcome } = entry
    const members = service.clusters ?? [self, ...others.names].toSorted()
    const strangers = members.filter((name) => name !== self)
    const { member, endpoints } = entry.isOurs ? own.member(key, service) : { member: null, endpoints: 0 }
    const shared = [...(service.address ? [service.address] : []), ...(member?.ips ?? [])]
    const asked = { key, fingerprints, shared, addresses: entry.addresses }
    const { places, addresses, ...heard } = hear(this.#options, asked, strangers)
    const probeAt = new Map([...places, [self, member?.probeAt ?? []]])
    const probed = probedMembers(service, probeAt, getTenant(key))
    const scene: FleetSituation = {
      service,
      self,
      members,
      own: { member, endpoints, isDrained: isDrainedBy(object.metadata.annotations, self) },
      ...heard,
      sightings: new Map(
        members.map((name) => {
          const report = name === self ? { endpoints } : heard.said.get(name)?.report
          return [
            name,
            this.#see(memberKey(key, name), {
              isOwn: name === self,
              isProbed: probed.has(name),
              why: name === self ? this.#deadEnds.whyNot(key, object) : '',
              report,
              before: entry.seen.get(name),
            }),
          ]
        }),
      ),
      addresses: new Map([...addresses, [self, member?.ips ?? []] as const]),
      isConnected: (witness?.isReached ?? false) || strangers.some((name) => this.#reaches(key, name)),
      hasWitness: witness !== null,
      before: (leads() ? outcome?.memory : null) ?? restored(service, own.service(key), object),
      nowMs: clock.monotonicMs(),
    }
    return { scene, probed }
  }

  /** `why`: it is down for this reason, whatever probes say. */
  #see(
    member: string,
    {
      isProbed,
      why,
      ...sight
    }: Pick<Sight, 'isOwn' | 'report' | 'before'> & Readonly<{ isProbed: boolean; why: string }>,
  ): Seen {
    const { prober, clock } = this.#options
    const nowMs = clock.wallMs()
    const probed = isProbed ? (prober.sighting(member) ?? unseen(nowMs)) : undefined
    return seenNow({ ...sight, probed: why === '' ? probed : { ...unseen(nowMs), health: 'down', why }, nowMs })
  }

  /** Whether the last probe of this member succeeded, or its API server answers. */
  #reaches(key: string, cluster: string): boolean {
    const { others, prober } = this.#options
    if (others.get(cluster)?.isAnswering) return true
    return (prober.sighting(memberKey(key, cluster))?.inRow ?? 0) > 0
  }

  /** Replaces what is probed of a GlobalService, by cluster. Returns whether that has changed. */
  #probe(key: string, probed: ReadonlyMap<string, ProbedMember>): boolean {
    if (isDeepStrictEqual(this.#probed.get(key) ?? new Map(), probed)) return false
    if (probed.size > 0) this.#probed.set(key, probed)
    else this.#probed.delete(key)
    return true
  }

  /** By the keys of the prober. */
  #allProbed(): ReadonlyMap<string, ProbedMember> {
    const all = new Map<string, ProbedMember>()
    for (const [key, members] of this.#probed) {
      for (const [cluster, member] of members) all.set(memberKey(key, cluster), member)
    }
    return all
  }

  #say(service: string, before: readonly string[], { status: { serving, message, report } }: FleetOutcome): void {
    if (isDeepStrictEqual(before, serving)) return
    // What happened last to one of those that serve no longer, or now, has moved the traffic.
    const moved = new Set(before).symmetricDifference(new Set(serving))
    const sinceMs = Math.max(0, ...[...moved].map((cluster) => report.sightings.get(cluster)?.sinceMs ?? 0))
    const details = { from: before, to: serving, since: new Date(sinceMs).toISOString() }
    this.#options.log.info(`traffic: ${message}`, { event: 'trafficMoved', service, details })
  }
}

/** The key by which a member is probed. */
function memberKey(service: string, cluster: string): string {
  return `${service}/${cluster}`
}

/** By cluster; `places` says where to probe each of them. Both the namespace and the cluster can make a probe hang. */
function probedMembers(
  { healthCheck: check }: GlobalService,
  places: ReadonlyMap<string, readonly string[]>,
  namespace: string,
): ReadonlyMap<string, ProbedMember> {
  if (!check) return new Map()
  const probed = [...places].filter(([, at]) => at.length > 0)
  return new Map(probed.map(([name, at]) => [name, { check, places: at, tenant: `${namespace}/${name}` }]))
}

/** The decision of an earlier process, or of another replica. With one address for all, what speakers do counts. */
function restored({ address }: GlobalService, service: KubeObject | null, { status }: KubeObject): FleetMemory | null {
  const memory = { fineSinceMs: new Map<string, number>(), isRestored: true } as const
  if (!address) {
    const rank = reportOf(status)?.report.rank
    if (rank === undefined) return null
    return { ...memory, route: rank === null ? { announces: false } : { announces: true, rank } }
  }
  if (service?.metadata.annotations[FLEET_ADDRESS] === undefined) return null
  return { ...memory, route: fleetRouteOf(service.metadata) }
}

function servingIn({ status }: KubeObject): readonly string[] {
  return reportOf(status)?.serving ?? []
}
