// SPDX-License-Identifier: Apache-2.0
/**
 * The speaker's reconcile loop, which turns Kubernetes objects into Layer 2 claims and BGP routes.
 *
 * A watch event marks the affected Services as dirty. A change of the configuration or of a Node marks all Services,
 * and a membership change marks those that the dependency index (footing.ts) returns. On the next event loop iteration,
 * the speaker plans each dirty Service and passes its complete desired state to the ARP/NDP responder and the BGP
 * sessions. They compute the difference, so the loop is level-triggered and the next event compensates for a lost one.
 */
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { Responder } from '../../l2/responder.ts'
import { type Clock, systemClock } from '../../lib/clock.ts'
import type { Log } from '../../lib/log.ts'
import { Loop } from '../../lib/loop.ts'
import type { ObjectEvent, ObjectSource } from '../../lib/object.ts'
import type { ObjectRef, Problem } from '../../lib/problem.ts'
import { supervise } from '../../lib/supervise.ts'
import { EXCLUDE_LABEL_CODES } from '../../model/codes.ts'
import { getPermitAnnotation } from '../../model/fleet.ts'
import type { Model } from '../../model/model.ts'
import { ignoresExcludeLabel } from '../../model/node.ts'
import { list } from '../../model/wording.ts'
import { heardBgp } from '../../plan/bgp.ts'
import { gateOf } from '../../plan/gate.ts'
import type { World } from '../../plan/world.ts'
import { Configuration } from '../daemon/configuration.ts'
import { ProblemLog } from '../daemon/problem-log.ts'
import { Catalog, type CatalogOptions, type Known } from './catalog.ts'
import { Decisions, type Protocol } from './decisions.ts'
import { DrainReport } from './drain-report.ts'
import { Footing } from './footing.ts'
import { type ConflictReadings, NO_CONFLICTS } from './layer2/conflicts.ts'
import { advanceLifecycle, INITIAL_LIFECYCLE, type LifecycleEvent } from './lifecycle.ts'
import type { Permits } from './permits.ts'
import type { PlanHooks } from './plan-hooks.ts'
import type { Planned, SpeakerObserver } from './planned.ts'
import { Planner, type Plans } from './planner.ts'
import { ReadinessDelay } from './readiness-delay.ts'
import type { Membership } from './ring/membership.ts'
import { changedSince, type RingView } from './ring/ring-view.ts'
import type { Routing } from './routers/routing.ts'
import { questionsTo, type SpeakerView } from './speaker-view.ts'
import { assumeMembers } from './without-memberlist.ts'

export type SpeakerOptions = Readonly<{
  source: ObjectSource
  responder: Responder
  log: Log
  clock?: Clock
  /** Namespace from which metallb.io objects are read. */
  namespace: string
  /** Name of the local Node. */
  node: string
  ignoreExcludeLabel: boolean | null
  /** Value of --drain-on-cordon. */
  drainOnCordon: boolean
  /**
   * The memberlist. Without it, every Node is assumed to have a live speaker, as in MetalLB with memberlist disabled.
   */
  membership?: Membership | null
  /**
   * Whether this node is unable to reply to ARP/NDP. It is used only without `membership`, which has a separate copy.
   */
  mute?: boolean
  /**
   * Value of --prefer-ready-endpoints, true by default. It is used only without `membership`, which has a separate
   * copy.
   */
  prefersReady?: boolean
  /**
   * Reads the last known good configuration, or null if there is none. It must resolve promptly even if the API server
   * does not respond.
   */
  recall?: (() => Promise<string | null>) | undefined
  /** The BGP announcer. Without it, nothing is announced over BGP. */
  routing?: Routing
  /** The announce lease client. Without it, no Service of a single-active (`strict`) GlobalService is announced. */
  permits?: Permits
  /** Tracks other hosts that claim addresses which this node announces. */
  conflicts?: ConflictReadings & Pick<SpeakerObserver, 'planned'>
}> &
  Partial<PlanHooks> &
  CatalogOptions

/**
 * Minimum process pause that triggers a relist. After a shorter pause, the missed events are still in the socket
 * buffers, as when the process is busy. A relist would take longer than reading them, and no node would reply to
 * ARP/NDP in the meantime.
 */
const BRIEF_MS = 5000

/** Reconciles this node's Layer 2 and BGP announcements with the Services, the configuration and the memberlist. */
export class Speaker {
  readonly #options: SpeakerOptions
  readonly #configuration: Configuration
  readonly #catalog: Catalog
  readonly #delay: ReadinessDelay
  readonly #dirty = new Set<string>()
  readonly #loop = new Loop(() => this.#turn())
  readonly #problemLog: ProblemLog
  readonly #decisions: Readonly<Record<Protocol, Decisions>>
  readonly #drainReport: DrainReport
  readonly #planner: Planner
  readonly #footing: Footing
  #world: World | null = null
  #sourceProblems: readonly Problem[] = []
  #inbox: ObjectEvent[] = []
  #membersStale = false
  #worldStale = false
  /** The member view from which the current cluster state was built. */
  #members: RingView | null = null
  #lifecycle = INITIAL_LIFECYCLE
  /** The relist that was started after the most recent long pause. */
  #rereading: Promise<void> = Promise.resolve()
  /** Whether the warning about the missing local Node has been logged. */
  #isMissing = false
  readonly #configured = Promise.withResolvers<void>()
  readonly #observers: Partial<SpeakerObserver>[] = []

  constructor(options: SpeakerOptions) {
    this.#options = options
    const { namespace, responder, membership, routing } = options
    this.#configuration = new Configuration(namespace, routing && { listens: routing.listens })
    this.#delay = new ReadinessDelay(options.clock ?? systemClock, (key) => this.#planAgain([key]))
    this.#catalog = new Catalog(options, this.#delay)
    this.#planner = new Planner({ ...options, speaksBgp: routing !== undefined })
    this.#footing = new Footing(options.node)
    this.#decisions = { layer2: new Decisions(options, 'layer2'), bgp: new Decisions(options, 'bgp') }
    this.#drainReport = new DrainReport(options, this.#decisions)
    this.#problemLog = new ProblemLog(options.log, (problem) => options.source.locate(problem))
    responder.onSuspended((pausedMs) => supervise('planning after a pause', this.#replan(pausedMs)))
    membership?.onChange(() => this.#membersChanged())
    options.permits?.onChange((key) => this.#planAgain([key]))
    options.planObserver?.onReplanNeeded(() => this.#planAgain(this.#catalog.keys()))
    routing?.onChange(() => {
      this.#worldStale = true
      this.#loop.poke()
    })
  }

  /** Registers an observer for all future announcement decisions. */
  observe(observer: Partial<SpeakerObserver>): void {
    this.#observers.push(observer)
  }

  /**
   * Syncs the objects, joins the memberlist and plans all Services. Resolves when this node announces everything that
   * it should.
   */
  async start(): Promise<void> {
    await this.#options.source.start({
      onEvents: (events) => {
        for (const event of events) if (!this.#options.permits?.apply(event)) this.#inbox.push(event)
        this.#loop.poke()
      },
      onProblems: (problems) => {
        this.#sourceProblems = problems
        this.#loop.poke()
      },
    })
    await this.#loop.idle()
    this.#dispatch({ type: 'synced' })
    const { model } = this.#configuration
    if (model) this.#sayWhetherThere(model)
    const { membership } = this.#options
    await Promise.all([this.recall(), membership?.join()])
    this.#dispatch({ type: 'joined' })
    this.#membersChanged()
    await this.#loop.idle()
    await this.#options.readinessGate?.waitUntilOpen()
    await this.#loop.idle()
    await membership?.claimed()
  }

  /** Restores the last known good configuration if an error leaves this node without a valid one. */
  async recall(): Promise<void> {
    const kept = this.obstacle === null ? null : await this.#options.recall?.()
    if (!kept) return
    this.#configuration.recall(kept)
    this.#loop.poke()
    await this.#loop.idle()
  }

  #membersChanged(): void {
    this.#membersStale = true
    this.#loop.poke()
  }

  /**
   * Recovers from a process pause, during which the fast path stopped replying. It resyncs objects and members, replans
   * all Services, and then resumes the fast path. Another pause restarts the recovery.
   */
  async #replan(pausedMs: number): Promise<void> {
    const message =
      'this process, or its main thread, did not run for a while; it is silent until it knows what it owns'
    const { log, source, membership } = this.#options
    log.warn(message, { event: 'paused', details: { pausedMs } })
    this.#dispatch({ type: 'paused' })
    const { pauseCount } = this.#lifecycle
    if (pausedMs >= BRIEF_MS) this.#rereading = source.refresh()
    await Promise.all([this.#rereading, membership?.resync(), nextTurn()])
    this.#dispatch({ type: 'resynced', pauseCount })
  }

  #planAgain(services: Iterable<string>): void {
    for (const key of services) this.#dirty.add(key)
    this.#loop.poke()
  }

  /** Resolves when all events received so far have been reconciled. */
  settled(): Promise<void> {
    return this.#loop.idle()
  }

  /** Resolves once every protocol that this node uses has a valid configuration. An empty configuration is valid. */
  get configured(): Promise<void> {
    return this.#configured.promise
  }

  /**
   * The first error that keeps `configured` from resolving. It is '' before any configuration is read, and null once a
   * configuration has been valid.
   */
  get obstacle(): string | null {
    return this.#configuration.obstacle(this.#options.node)
  }

  /** Returns the UID of a configuration object, or undefined if it has none. */
  uidOf(object: ObjectRef): string | undefined {
    return this.#configuration.uidOf(object)
  }

  /** The Services in this speaker's cache. */
  get services(): Pick<Catalog, 'get' | 'keys' | 'hasAddress'> {
    return this.#catalog
  }

  /** A read-only view of the speaker's current state, for the metrics and the admin API. */
  get view(): SpeakerView {
    return {
      ...questionsTo(() => ({ world: this.#world, footing: this.#footing, catalog: this.#catalog })),
      node: this.#options.node,
      errors: () => this.#problemLog.errors,
      configuration: this.#configuration,
      decisions: (protocol) => this.#decisions[protocol].all(),
      counters: () => this.#options.responder.counters(),
      conflicts: this.#options.conflicts ?? NO_CONFLICTS,
    }
  }

  /**
   * Hands this node's addresses over to other nodes, then withdraws all announcements. Resolves when the object source,
   * which may still have to write, has stopped too.
   */
  async stop(): Promise<void> {
    const { membership, routing, responder } = this.#options
    this.#dispatch({ type: 'stop' })
    this.#loop.close()
    this.#delay.close()
    this.#options.permits?.close()
    responder.handOver()
    const leaveRing = async () => {
      if (membership) await membership.leave(this.#decisions.layer2.announced().length)
      responder.close()
      membership?.close()
    }
    await Promise.all([leaveRing(), routing?.stop()])
    await this.#options.source.stop()
  }

  *#turn(): Generator<void> {
    for (const event of this.#inbox.splice(0)) {
      if (!this.#configuration.apply(event)) for (const key of this.#catalog.apply(event)) this.#dirty.add(key)
      yield
    }
    const isReloaded = this.#configuration.stale
    if (isReloaded) this.#reconfigure()
    if (this.#membersStale || this.#worldStale) this.#refreshWorld()
    const isDecided = this.#options.ignoreExcludeLabel !== null
    const counts = ({ code }: Problem) => !(isDecided && EXCLUDE_LABEL_CODES.has(code))
    const problems = this.#configuration.problems.filter(counts)
    this.#problemLog.report([...this.#sourceProblems, ...problems, ...this.#catalog.problems()])
    if (isReloaded) {
      const own = this.#configuration.problemsOf(this.#options.node).filter(counts)
      for (const observer of this.#observers) observer.problems?.(own)
    }
    if (!this.#world) return
    for (const key of this.#dirty) {
      this.#dirty.delete(key)
      this.#plan(key, this.#world)
      yield
    }
    if (this.#lifecycle.phase === 'running') this.#options.planObserver?.onAllPlanned(this.#world)
    if (this.#options.readinessGate?.isOpen() === false) return
    const { node, responder } = this.#options
    const isConfigured = (protocol: Protocol) => this.#configuration.obstacle(node, [protocol]) === null
    const configuredProtocols = this.#lifecycle.pendingProtocols.filter(isConfigured)
    this.#dispatch({ type: 'planned', configuredProtocols, isResponderSuspended: responder.isSuspended })
    this.#options.routing?.settled()
    const news = this.#drainReport.news(this.#world)
    if (news !== null) for (const observer of this.#observers) observer.drained?.(news.result)
  }

  /** Advances the lifecycle and runs the effects of the transition. */
  #dispatch(event: LifecycleEvent): void {
    const { membership, routing, responder } = this.#options
    const { state, effects } = advanceLifecycle(this.#lifecycle, event)
    this.#lifecycle = state
    for (const effect of effects) {
      if (effect === 'replanAll') this.#planAgain(this.#catalog.keys())
      if (effect === 'resumeResponder') responder.confirm()
      if (effect === 'startBgp') routing?.planned()
      // The responder is replying by the time the microtask runs.
      if (effect === 'startLayer2') queueMicrotask(() => membership?.announces())
    }
  }

  #reconfigure(): void {
    const model = this.#configuration.reload()
    if (!model) return
    if (this.obstacle === null) this.#configured.resolve()
    this.#catalog.setPools(model.poolIndex)
    this.#options.membership?.configured(model)
    this.#options.routing?.configured(model)
    this.#world = this.#worldOf(model)
    this.#sayWhetherThere(model)
    for (const key of this.#catalog.keys()) this.#dirty.add(key)
  }

  /** Logs a warning once if the local Node does not exist. It does nothing before the initial sync. */
  #sayWhetherThere({ nodes }: Model): void {
    const { node, log } = this.#options
    const isMissing = this.#lifecycle.phase !== 'syncing' && !nodes.has(node)
    if (isMissing && !this.#isMissing) {
      const known = list([...nodes.keys()]) || 'none'
      log.warn(`there is no Node "${node}", so nothing is announced from here; Nodes are: ${known}`)
    }
    this.#isMissing = isMissing
  }

  /**
   * Rebuilds the cluster state and requeues the affected Services after the members, their metadata or this node's
   * drain state have changed.
   */
  #refreshWorld(): void {
    const [members, before, wasStale] = [this.#members, this.#world, this.#worldStale]
    this.#membersStale = false
    this.#worldStale = false
    const { model } = this.#configuration
    if (!model) return
    this.#world = this.#worldOf(model)
    const { nodes, rules } = changedSince(members, this.#members)
    const touched =
      before && this.#world && !wasStale && !rules ? this.#footing.touched(nodes, before, this.#world) : null
    // Plan first the Services that may currently have no owner.
    const first = this.#decisions.layer2.leftTo(nodes, touched)
    const rechecked = [...(this.#options.membership?.takeRechecked() ?? []), ...this.#planner.terminating]
    for (const keys of [first, rechecked, touched ?? this.#catalog.keys()]) for (const key of keys) this.#dirty.add(key)
    if (nodes.size > 0) for (const observer of this.#observers) observer.ringChanged?.()
  }

  #worldOf(model: Model): World | null {
    const { membership, routing, permits = new Set<string>() } = this.#options
    const ignoreExcludeLabel = ignoresExcludeLabel(this.#options.ignoreExcludeLabel, model.nodes)
    const { mixedGates } = this.#catalog
    const own = { model, ignoreExcludeLabel, permits, mixedGates, draining: routing?.isDraining ?? false }
    if (!membership) return { ...own, ...assumeMembers(model, this.#options) }
    const view = membership.view()
    this.#members = view
    return view && { ...own, ...view }
  }

  #plan(key: string, world: World): void {
    const { membership, routing, planObserver, readinessGate } = this.#options
    const responder = membership?.claims ?? this.#options.responder
    const known = this.#catalog.get(key)
    this.#options.permits?.follow(key, getPermitAnnotation(known?.service))
    this.#footing.forget(key)
    if (!known) {
      responder.set(key, [])
      routing?.set(key, [])
      this.#planner.forget(key)
      planObserver?.onServiceDeleted(key)
      for (const decisions of Object.values(this.#decisions)) decisions.gone(key)
      this.#tell({ key, uid: '', l2: null, bgp: null, gate: null })
      return
    }
    const site = this.#footing.siteOf(key, world)
    const { l2, bgp } = this.#planner.plan(known, site)
    planObserver?.onServicePlanned(known, { l2, bgp }, site)
    if (readinessGate?.isOpen() === false) return
    responder.set(key, l2.announce ? l2.claims : [])
    routing?.set(key, bgp?.announce ? bgp.routes : [])
    // The sessions receive all routes. The log and the observers omit BGP peers with which this node cannot have a
    // session.
    const told = { l2, bgp: bgp && heardBgp(bgp, routing?.deaf ?? new Map()) }
    this.#decide(known, told)
    this.#tell({ key, uid: known.uid, ...told, gate: gateOf(known.service) })
  }

  #tell(planned: Planned): void {
    this.#options.membership?.planned(planned)
    this.#options.conflicts?.planned(planned)
    for (const observer of this.#observers) observer.planned?.(planned)
  }

  #decide({ service }: Known, { l2, bgp }: Plans): void {
    const { layer2, bgp: routed } = this.#decisions
    layer2.decided(service.key, l2.announce ? { announce: true, ips: l2.claims.map(({ ip }) => ip) } : l2)
    const ips = service.ingress.map(({ ip }) => ip)
    routed.decided(service.key, bgp?.announce ? { announce: true, ips } : bgp)
  }
}
