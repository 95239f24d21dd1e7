// SPDX-License-Identifier: Apache-2.0
/**
 * Main loop of the controller, which watches objects and allocates addresses to Services.
 *
 * Watch events are batched and processed once per event loop iteration. Any number of replicas may run. All of them
 * cache the objects, and only the leader reconciles and writes (service-reconciler.ts).
 */

import { withCure } from '../../advice/cures.ts'
import { parseUnresponsiveAddresses } from '../../advice/look-report.ts'
import { type NotAnnouncedEntry, parseNotAnnounced, readSilence } from '../../advice/silence-report.ts'
import type { AnnouncedBy } from '../../advice/status-document.ts'
import type { PoolCounters } from '../../ipam/ledger.ts'
import type { TakenAddresses } from '../../ipam/taken.ts'
import { Fault } from '../../lib/fault.ts'
import type { Family, Ip } from '../../lib/ip.ts'
import { Loop } from '../../lib/loop.ts'
import type { ObjectEvent } from '../../lib/object.ts'
import type { Problem } from '../../lib/problem.ts'
import { needsPermit } from '../../model/fleet.ts'
import type { Model } from '../../model/model.ts'
import { Configuration } from '../daemon/configuration.ts'
import { obstacleTo } from '../daemon/held-back.ts'
import { ProblemLog } from '../daemon/problem-log.ts'
import { Allocations } from './allocations.ts'
import { AnnouncedConditions } from './announced.ts'
import { type SpeakerWords, unlessHeldBack } from './diagnose.ts'
import { KnownNetworks } from './known-networks.ts'
import type { ControllerOptions, StatusReaders } from './options.ts'
import { type PacedStatus, peerStatuses } from './paced-statuses.ts'
import { ProbeWaiter } from './probe-waiter.ts'
import { Services } from './services.ts'
import { SpeakerLists } from './speaker-lists.ts'
import { Statuses } from './statuses.ts'
import { StoredPromises } from './stored-promises.ts'
import { Term } from './term.ts'

/** Read-only view of a running controller, for metrics, diagnostics and webhooks. */
export type ControllerView = Readonly<{
  leads(): boolean
  counters(): readonly PoolCounters[]
  /** Returns the free addresses of a pool in allocation order. Returns none on a follower. */
  freeIn(pool: string, family: Family): Iterable<Ip>
  /** Returns the number of errors that invalid objects have caused so far. */
  errors(): number
  /**
   * Returns the announcing nodes of each Service, or null while they are unknown, which is always the case on a
   * follower.
   */
  announcers(): ReadonlyMap<string, readonly AnnouncedBy[]> | null
  configuration: Pick<
    Configuration,
    'model' | 'problems' | 'problemsOf' | 'updates' | 'held' | 'objects' | 'composedWith' | 'namespace'
  >
  /** The pool statuses as stored in the API server. They are also available on a follower. */
  statuses: Pick<Statuses, 'get'>
  services: Pick<Services, 'values' | 'get' | 'foreign'>
  promises: Pick<StoredPromises, 'notes' | 'reservations' | 'bookIn'>
  allocations: Allocations
  /** Returns the addresses in use by something other than a Service, such as a node or a gateway. */
  taken(): TakenAddresses
  /** Returns the addresses that do not respond to the speakers' ARP or NDP probes. */
  dark?(): ReadonlyMap<string, string>
}>

/**
 * Allocates addresses to LoadBalancer Services. Every replica caches the watched objects; only the leader reconciles
 * them.
 */
export class Controller {
  readonly #options: ControllerOptions
  readonly #configuration: Configuration
  readonly #services: Services
  readonly #statuses: Statuses
  readonly #promises: StoredPromises
  readonly #allocations: Allocations
  readonly #networks: KnownNetworks
  readonly #loop = new Loop(() => this.#turn())
  readonly #problemLog: ProblemLog
  readonly #announced: AnnouncedConditions | null
  /** The speakers' reasons for not announcing a Service, keyed by Service. */
  readonly #silences: SpeakerLists<NotAnnouncedEntry>
  /** The speakers' reports of addresses that do not respond to ARP or NDP probes, keyed by address. */
  readonly #dark: SpeakerLists<string>
  #sourceProblems: readonly Problem[] = []
  #inbox: ObjectEvent[] = []
  /** The Service reconciler of the current leadership term; null on a follower. */
  #term: Term | null = null
  /** Defers allocation from new pools until they are probed; null on a follower. */
  #probeWaiter: ProbeWaiter | null = null
  /** Whether the next sync starts a leadership term, after it has processed all pending events. */
  #isDue: boolean
  /**
   * Resolves when all objects have been listed and, if any is invalid, the last known good configuration has been
   * loaded.
   */
  readonly #complete = Promise.withResolvers<void>()
  /** Incremented on every role change, so that a newer change cancels a `startLeading` call that is still waiting. */
  #calls = 0

  constructor(options: ControllerOptions) {
    const { source, log, namespace } = options
    this.#options = options
    this.#configuration = new Configuration(namespace)
    this.#services = new Services(options)
    this.#statuses = new Statuses(namespace)
    this.#promises = new StoredPromises(namespace)
    this.#allocations = new Allocations(options.clock)
    this.#networks = new KnownNetworks({ ...options, onChange: () => this.#loop.poke() })
    this.#problemLog = new ProblemLog(log, (problem) => source.locate(problem))
    this.#isDue = options.standby !== true
    this.#announced = options.announcements ? this.#announcedConditions(options.announcements) : null
    const isLive = (node: string) =>
      this.#configuration.model?.nodes.has(node) === true && this.#announced?.hears(node) === true
    const onChange = (key: string) => this.#announced?.changed(key)
    this.#silences = new SpeakerLists({ namespace, isLive, path: ['notAnnounced'], parse: parseNotAnnounced, onChange })
    this.#dark = new SpeakerLists({
      namespace,
      isLive,
      path: ['l2Probe', 'failures'],
      parse: parseUnresponsiveAddresses,
    })
  }

  /**
   * Starts the controller. Resolves when all objects have been listed and, unless on standby, all Services are
   * reconciled and written.
   */
  async start(): Promise<void> {
    await this.#options.source.start({
      onEvents: (events) => {
        for (const event of events) this.#inbox.push(event)
        this.#loop.poke()
      },
      onProblems: (problems) => {
        this.#sourceProblems = problems
        this.#loop.poke()
      },
    })
    await this.settled()
    await this.#recall()
    const pools = this.#configuration.model?.pools.length ?? 0
    this.#options.log.info('ready', { details: { pools, services: this.#services.size } })
  }

  /**
   * Makes this controller the leader. It refreshes the caches first, because the watch may not have delivered the
   * previous leader's last writes yet. Resolves when the term begins or a later role change cancels it.
   */
  async lead(): Promise<void> {
    if (this.#term) return
    const call = ++this.#calls
    await Promise.all([this.#options.source.refresh(), this.#complete.promise])
    if (call !== this.#calls) return
    this.#isDue = true
    this.#loop.poke()
    await this.#loop.idle()
  }

  /** Makes this controller a follower. It stops writing and discards all pending writes. */
  follow(): void {
    this.#calls++
    this.#isDue = false
    this.#options.keeper?.forget()
    this.#options.approver?.stopLeading()
    this.#announced?.stopLeading()
    this.#term?.drop()
    this.#term = null
    this.#probeWaiter?.close()
    this.#probeWaiter = null
    this.#services.dropWrites()
    this.#statuses.dropWrites()
  }

  /** Whether this controller is the leader. */
  get leads(): boolean {
    return this.#term !== null
  }

  /** Returns the address counters of each pool. Returns an empty list on a follower. */
  counters(): readonly PoolCounters[] {
    return this.#term?.counters() ?? []
  }

  /** Live read-only view for metrics and the admin API. */
  get view(): ControllerView {
    return {
      leads: () => this.leads,
      counters: () => this.counters(),
      freeIn: (pool, family) => this.#term?.freeIn(pool, family) ?? [],
      errors: () => this.#problemLog.errors,
      announcers: () => this.#announced?.announcers() ?? null,
      statuses: this.#statuses,
      configuration: this.#configuration,
      services: this.#services,
      promises: this.#promises,
      allocations: this.#allocations,
      dark: () => this.#dark.all(),
      taken: () => this.#networks.taken(this.#configuration.model),
    }
  }

  /** Resolves when no reconcile or write is pending. */
  async settled(): Promise<void> {
    for (;;) {
      await this.#loop.idle()
      await this.#term?.flushed()
      if (this.#loop.isIdle) return
    }
  }

  /** Stops watching, waits for the pending writes, and shuts the controller down. */
  async stop(): Promise<void> {
    this.#calls++ // Cancel a leadership term that is about to begin.
    await this.#options.source.stop()
    await this.#loop.idle()
    this.#loop.close()
    this.#networks.close()
    this.#options.approver?.close()
    this.#probeWaiter?.close()
    this.#announced?.stopLeading()
    await this.#term?.close()
  }

  async #recall(): Promise<void> {
    const isLacking = this.#configuration.obstacle(null) !== null
    const kept = isLacking ? await this.#options.keeper?.load() : null
    if (kept) {
      this.#configuration.recall(kept)
      this.#loop.poke()
      await this.settled()
    }
    this.#complete.resolve()
  }

  *#turn(): Generator<void> {
    while (this.#inbox.length > 0) {
      for (const event of this.#inbox.splice(0)) {
        this.#take(event)
        yield
      }
    }
    if (this.#configuration.stale) {
      const model = this.#configuration.reload()
      if (model) this.#options.approver?.setPools(model)
      if (model) this.#announced?.lost(lostNodes(model))
      this.#announced?.reconsider()
    }
    if (this.#isDue) this.#begin()
    this.#report()
    const { model } = this.#configuration
    if (!this.#term) return
    this.#options.keeper?.keep(this.#configuration.valid)
    this.#options.approver?.publish()
    this.#term.avoid(this.#networks.taken(model), this.#probeWaiter?.update(model) ?? new Set())
    if (model)
      this.#term.configure(model, model.heldPools.length === 0 ? '' : obstacleTo('pools', this.#configuration.problems))
    yield* model ? this.#term.work() : this.#term.postpone(this.#configuration.obstacle(null, ['pools']) ?? '')
  }

  #take(event: ObjectEvent): void {
    this.#statuses.take(event)
    this.#networks.take(event)
    this.#silences.take(event)
    this.#dark.take(event)
    this.#options.approver?.apply(event)
    const promise = this.#promises.take(event)
    if (promise) return this.#term?.takePromise(promise)
    if (this.#configuration.apply(event)) return
    const change = this.#services.take(event)
    if (!change) return
    this.#options.approver?.setService(change.key, this.#services.foreign.get(change.key)?.service)
    this.#term?.take(change, event.object)
    const held = this.#services.get(change.key)?.held
    const isStrict = needsPermit(event.object.metadata)
    if (held) this.#announced?.service(change.key, { holds: held.ips.length > 0, condition: held.announced, isStrict })
    else this.#announced?.forget(change.key)
  }

  #announcedConditions({ hear, diagnose }: StatusReaders): AnnouncedConditions {
    const { clock, log } = this.#options
    return new AnnouncedConditions({
      clock,
      log,
      hear,
      diagnose: async (key, sessions) => {
        const service = this.#services.get(key)?.service
        const { model } = this.#configuration
        if (!service || !model) throw new Fault({ code: 'unknown' }, `${key} is not known yet`)
        const told: SpeakerWords['told'] = (runs) => {
          const why = readSilence(this.#silences.get(key, runs), service)
          return why && withCure(why)
        }
        return unlessHeldBack(await diagnose(service, model, { told, sessions }), service, this.#configuration)
      },
      write: (key, condition) => this.#term?.announced(key, condition),
      onSessions: () => this.#loop.poke(),
    })
  }

  #begin(): void {
    this.#isDue = false
    this.#probeWaiter = new ProbeWaiter({
      clock: this.#options.clock,
      listProbeProgress: () => this.#networks.listProbeProgress(),
      onTimeout: () => this.#loop.poke(),
    })
    this.#term = new Term({
      ...this.#options,
      services: this.#services,
      statuses: this.#statuses,
      promises: this.#promises,
      allocations: this.#allocations,
      peerStatuses: () => this.#peerStatuses(),
      uidOf: (object) => this.#configuration.uidOf(object),
      poke: () => this.#loop.poke(),
    })
    this.#announced?.lead()
  }

  #peerStatuses(): Iterable<PacedStatus> {
    const sessions = this.#announced?.sessionCounts()
    if (!sessions) return []
    const peers = this.#configuration.objects.filter(({ kind }) => kind === 'BGPPeer')
    return peerStatuses(new Set(peers.map(({ metadata }) => metadata.name)), sessions, this.#statuses)
  }

  #report(): void {
    const ofConfiguration = [...this.#sourceProblems, ...this.#configuration.problems]
    this.#problemLog.report([...ofConfiguration, ...this.#services.problems(), ...this.#promises.problems()])
    this.#term?.report(ofConfiguration, [...this.#sourceProblems, ...this.#configuration.problemsOf(null)])
  }
}

/**
 * Returns the names of the unreachable nodes. Returns none if all nodes appear unreachable, which indicates a control
 * plane problem.
 */
function lostNodes({ nodes }: Model): ReadonlySet<string> {
  const lost = [...nodes.values()].filter(({ isLost }) => isLost)
  return new Set(lost.length === nodes.size ? [] : lost.map(({ name }) => name))
}
