// SPDX-License-Identifier: Apache-2.0
/**
 * Performs all of a speaker's writes to the API server: ServiceL2Status, ServiceBGPStatus and BGPSessionState objects,
 * its ConfigurationState, and Events. All speakers share one rate limit, and announcements never wait for these writes.
 */

import { StatusWriteQueue } from '../../daemon/status-write-queue.ts'
import type { AccessProblem } from '../../findings/access-problems.ts'
import type { Finding } from '../../findings/finding.ts'
import { buildNotAnnouncedStatus } from '../../findings/not-announced-report.ts'
import type { KubeApi } from '../../kube/api.ts'
import {
  BGP_SESSION_STATES,
  CONFIGURATION_STATES,
  SERVICE_BGP_STATUSES,
  SERVICE_L2_STATUSES,
} from '../../kube/api-resources.ts'
import { createInformerSet } from '../../kube/informer-set.ts'
import { ResourceVersionTracker } from '../../kube/resource-versions.ts'
import { createStatusWriter, type OwnerReference } from '../../kube/status-writer.ts'
import type { AnswerTable } from '../../l2/answer-table.ts'
import { filterExcludedLinks, type InterfaceNamePattern, supportsArp, supportsNdp } from '../../l2/interface-filter.ts'
import { runInBackground } from '../../lib/background-task.ts'
import { awaitWithTimeout, type Clock } from '../../lib/clock.ts'
import type { EventWrite, ObjectSource, StatusAndEventSink } from '../../lib/kube-object.ts'
import type { Log } from '../../lib/log.ts'
import { ShutdownStack } from '../../lib/shutdown-stack.ts'
import { getNestedField } from '../../lib/unstructured.ts'
import { getNames } from '../../model/message-format.ts'
import { formatIp, parseIp } from '../../net/ip.ts'
import type { LinkMonitor } from '../../net/links.ts'
import type { AnnounceDecisionObserver } from '../announce-decision-observer.ts'
import type { BgpSessionEvent } from '../bgp/bgp-announcer.ts'
import type { BgpPeerStats } from '../bgp/peer-stats.ts'
import type { SpeakerStateView } from '../read-only-state-view.ts'
import { BfdDownEventRecorder } from './bfd-down-events.ts'
import { BgpAnnouncementReporter } from './bgp-announcement-reporter.ts'
import { BgpSessionEventRecorder } from './bgp-session-events.ts'
import { createSessionStateClient } from './bgp-session-state-client.ts'
import { buildSessionStates } from './bgp-session-state-content.ts'
import { SessionStateReconciler } from './bgp-session-state-reconciler.ts'
import { BulkChangeStatusWriteDelay } from './bulk-change-write-delay.ts'
import { ClusterRateLimiter } from './cluster-rate-limiter.ts'
import { ConfigurationStateReporter } from './configuration-state-reporter.ts'
import { ConfigurationStateWriter } from './configuration-state-writer.ts'
import { DeferredStatusUpdates } from './deferred-updates.ts'
import { L2AnnouncementReporter, type L2AnnouncementReporterOptions } from './l2-announcement-reporter.ts'
import { NotAnnouncedReporter } from './not-announced-reporter.ts'
import { createServiceStatusClient } from './service-status-client.ts'
import { parseL2OrBgpStatusObject, STATUS_OBJECT_NODE_LABEL } from './service-status-diff.ts'
import {
  BGP_STATUS_KIND,
  type BgpStatusContent,
  L2_STATUS_KIND,
  type L2StatusContent,
  type ServiceStatusKind,
} from './service-status-kinds.ts'
import { ServiceStatusReconciler, type ServiceStatusReconcilerOptions } from './service-status-reconciler.ts'
import { StatusObjectCountLimiter } from './status-object-count-limiter.ts'

export type SpeakerStatusReporterOptions = Readonly<{
  api: KubeApi
  namespace: string
  node: string
  links: LinkMonitor
  excludeInterfaces: readonly InterfaceNamePattern[]
  /** Says which Layer 2 addresses this node has yielded. */
  answers?: Pick<AnswerTable, 'isYielded' | 'onYieldChange'>
  /** Returns the nodes with a live speaker, which share the write rate limit. */
  liveSpeakers(): ReadonlySet<string>
  /**
   * Returns whether this node reports the BGP announcement of the Service (`namespace/name`) on behalf of all nodes.
   */
  reportsBgp(service: string): boolean
  /** Returns another node that is known to send the Service's routes to a router, or null. */
  otherSender(service: string): string | null
  explainNotAnnounced: SpeakerStateView['findNotAnnouncedReason']
  /** Resolves when the API server is reachable. Writes wait for this instead of retrying. */
  waitUntilReachable(): Promise<void>
  /**
   * Resolves when all Services are planned. Status writes, and the watch events that they cause, have lower priority.
   */
  waitUntilPlanned(): Promise<void>
  /** The current state of the BGP sessions. */
  peers: BgpPeerStats
  /** Returns the UID of a BGPPeer, if known. */
  getPeerUid?(name: string): string | undefined
  clock: Clock
  log: Log
}>

/** The longest time for which a slow API server may delay the exit of a speaker. */
const STOP_REPORT_TIMEOUT_MS = 1000

/** Writes the speaker's status objects and Events to the API server. */
export class SpeakerStatusReporter {
  /** Receives the speaker's plans and state changes. */
  readonly observer: AnnounceDecisionObserver
  /** The speaker's ConfigurationState. */
  readonly state: ConfigurationStateReporter
  readonly #writer: StatusWriteQueue
  /** Writer for Events that a user is waiting for. It bypasses the rate limit, whose next slot may be minutes away. */
  readonly #urgentWriter: StatusWriteQueue
  readonly #stateWriter: ConfigurationStateWriter
  readonly #l2Statuses: ServiceStatusReconciler<L2StatusContent>
  readonly #bgpStatuses: ServiceStatusReconciler<BgpStatusContent>
  readonly #l2Announcements: L2AnnouncementReporter
  readonly #bgpAnnouncements: BgpAnnouncementReporter
  readonly #sampler: StatusObjectCountLimiter<BgpStatusContent>
  /** Electing the reporter of a Service needs the plans of other nodes, which must not delay this node's routes. */
  readonly #bgpUpdates: DeferredStatusUpdates<BgpStatusContent | null>
  readonly #sessions: BgpSessionEventRecorder
  readonly #bfdEvents: BfdDownEventRecorder
  readonly #sessionStates: SessionStateReconciler
  readonly #notAnnounced: NotAnnouncedReporter
  readonly #informers: ObjectSource
  readonly #options: SpeakerStatusReporterOptions
  readonly #shutdown = new ShutdownStack()
  readonly #versions = new ResourceVersionTracker()
  readonly #holdOff: BulkChangeStatusWriteDelay
  readonly #rateLimiter: ClusterRateLimiter
  /** The speaker's Pod, which is looked up after construction. */
  #owner: OwnerReference | null = null
  #gossipFindings: readonly Finding[] = []

  constructor(options: SpeakerStatusReporterOptions) {
    const { api, namespace, node, liveSpeakers, waitUntilReachable, clock } = options
    this.#options = options

    // Writes have the lowest priority. They wait for planning, then for the pause after a bulk change, then for the
    // deferred BGP status updates, and finally for a slot of the rate limit.
    this.#holdOff = new BulkChangeStatusWriteDelay(clock)
    const waitUntilIdle = () => options.waitUntilPlanned().then(() => this.#holdOff.wait())

    this.#bgpUpdates = new DeferredStatusUpdates({
      clock,
      waitUntilIdle,
      apply: (service, content) => this.#sampler.set(service, content),
    })
    this.#shutdown.add(this.#bgpUpdates)

    this.#rateLimiter = new ClusterRateLimiter(clock, {
      node,
      liveSpeakers,
      waitUntilReachable,
      waitUntilIdle: () => waitUntilIdle().then(() => this.#bgpUpdates.flushed()),
    })

    this.#writer = this.#shutdown.add(this.#createWriter(withRateLimit(api, this.#rateLimiter)))
    this.#urgentWriter = this.#shutdown.add(this.#createWriter(api))
    this.#stateWriter = new ConfigurationStateWriter(this.#rateLimiter, (rateLimit) =>
      this.#createWriter(withRateLimit(api, rateLimit)),
    )
    this.#shutdown.add(this.#stateWriter)

    this.#l2Statuses = this.#createServiceStatusReconciler(
      L2_STATUS_KIND,
      (service, postpone) => this.#l2Announcements.onAnnouncementStart(service, postpone),
      // The empty object tells readers that the Service has not moved, and that the CRD has the field.
      (service) => ({ lastMove: this.#l2Announcements.getLastMove(service) ?? {} }),
    )
    this.#bgpStatuses = this.#createServiceStatusReconciler(BGP_STATUS_KIND, (service) =>
      this.#bgpAnnouncements.onAnnouncementStart(service),
    )
    this.#sessionStates = this.#shutdown.add(this.#createSessionStateReconciler())
    this.#sampler = this.#shutdown.add(this.#createSampler())

    this.state = new ConfigurationStateReporter({
      clock,
      namespace,
      node,
      write: (write, isUrgent) => this.#stateWriter.write(write, isUrgent),
    })

    const peerEventOptions = {
      clock,
      namespace,
      node,
      event: (event: EventWrite) => this.event(event),
      getPeerUid: (peer: string) => options.getPeerUid?.(peer),
    }
    this.#sessions = this.#shutdown.add(new BgpSessionEventRecorder(peerEventOptions))
    this.#bfdEvents = this.#shutdown.add(new BfdDownEventRecorder(peerEventOptions))

    const interfaces = createInterfaceGetters(options)
    this.#notAnnounced = this.#shutdown.add(this.#createNotAnnouncedReporter(interfaces))
    this.#l2Announcements = new L2AnnouncementReporter({
      ...interfaces,
      node,
      isYielded: (text) => {
        const ip = parseIp(text)
        return Boolean(ip && options.answers?.isYielded(formatIp(ip)))
      },
      event: (event) => this.event(event),
      setStatus: (service, content) => this.#l2Statuses.set(service, content),
    })
    this.#bgpAnnouncements = this.#shutdown.add(this.#createBgpAnnouncementReporter())
    options.links.onChange(() => this.#l2Announcements.onInterfacesChange())
    options.answers?.onYieldChange(() => this.#l2Announcements.onYieldChange())

    this.observer = this.#createObserver()
    this.#informers = createStatusInformers(options, this.#versions)
  }

  /** Lists the existing status objects and starts reconciling them. `owner` is the speaker's Pod. */
  async start(owner: OwnerReference | null): Promise<void> {
    this.#owner = owner

    const reconcilers = [this.#l2Statuses, this.#bgpStatuses, this.#sessionStates]
    await this.#informers.start({
      onEvents: (events) => {
        for (const event of events) {
          const isHandled = reconcilers.some((reconciler) => reconciler.onEvent(event))
          if (!isHandled) this.state.onEvent(event)

          const lastMove = getNestedField(event.object, 'status', 'lastMove')
          const parsed = lastMove ? parseL2OrBgpStatusObject(L2_STATUS_KIND, event.object) : null
          if (parsed) this.#l2Announcements.adoptMove(parsed.service, lastMove)
        }
      },
      onProblems: () => {},
    })

    this.#l2Statuses.start()
    this.#bgpStatuses.start()
    this.#bgpUpdates.start()
    this.#sessionStates.start()
    this.state.start()
  }

  /**
   * Replaces the access problems in the ConfigurationState. It may be called before `start`, when the owner of the
   * object is not known yet, so it also stores `owner`.
   */
  setAccessProblems(problems: readonly AccessProblem[], owner: OwnerReference | null): void {
    this.#owner ??= owner
    this.state.setAccessProblems(problems)
  }

  /** Sets the findings about blocked gossip paths to other speakers, and emits a Node Event for each new one. */
  setGossipFindings(findings: readonly Finding[]): void {
    const added = findings.filter(
      ({ message }) => !this.#gossipFindings.some((previous) => previous.message === message),
    )
    if (added.length === 0 && findings.length === this.#gossipFindings.length) return

    this.#gossipFindings = findings
    this.state.setFindings(findings, 'memberlist')

    for (const { code: reason, message } of added) {
      this.event(buildNodeEvent(this.#options.node, { type: 'Warning', reason, message }))
    }
  }

  /** Emits a Kubernetes Event, subject to the rate limit. */
  event(event: EventWrite): void {
    this.#writer.enqueueEvent(event)
  }

  /**
   * Emits the Events for a BGP session change: on the BGPPeer, and on the Services for which it is the first session.
   */
  onSessionEvent(event: BgpSessionEvent): void {
    if (event.type === 'conflictsChanged') return

    this.#bgpAnnouncements.onSessionChange(event.peer, event.type === 'up')
    if (event.type === 'up') this.#sessions.up(event.peer, event.warning)
    else if (event.type !== 'renamed') this.#sessions[event.type](event.peer, event.reason)
  }

  /** Must be called when the other speakers or their published metadata change. */
  onMembersChange(): void {
    this.#bgpAnnouncements.onRemoteSessionsChange()
  }

  /** Must be called when the state or configuration of a BGP session may have changed. */
  onSessionsChange(): void {
    this.#sessionStates.requestSync()
    this.#bfdEvents.update(buildSessionStates(this.#options.peers).values())
  }

  /** Catches up after a link outage, during which other nodes have deleted this node's ServiceL2Status objects. */
  refresh(): void {
    runInBackground('catching up with the status objects', this.#informers.refresh())
  }

  /** Stops all status writes and watches. */
  async stop(): Promise<void> {
    this.#shutdown.dispose()
    await this.#informers.stop()
  }

  /** Tells the readers of this speaker's status objects that they no longer count. Call it after `stop`. */
  async reportStop(): Promise<void> {
    const write = this.state.buildStopWrite()
    if (!write) return

    const writer = this.#createWriter(this.#options.api)
    writer.enqueueStatus(write)
    await awaitWithTimeout(this.#options.clock, STOP_REPORT_TIMEOUT_MS, writer.waitForFlush())
    writer.close()
  }

  #createWriter(api: KubeApi): StatusWriteQueue {
    return new StatusWriteQueue(this.#createSink(api), this.#options.log, this.#options.clock)
  }

  #createSink(api: KubeApi): StatusAndEventSink {
    const { node, clock } = this.#options
    const identity = { component: 'speaker', nodeName: node, getOwner: () => this.#owner } as const
    return createStatusWriter({ api, versions: this.#versions, mayWrite: () => true, clock, ...identity })
  }

  #createServiceStatusReconciler<Content>(
    statusKind: ServiceStatusKind<Content>,
    onBegin: ServiceStatusReconcilerOptions<Content>['onBegin'],
    getExtraFields?: (service: string) => object,
  ): ServiceStatusReconciler<Content> {
    const { api, namespace, node, clock, log } = this.#options
    const sink = this.#createSink(api)
    const reconciler = new ServiceStatusReconciler({
      node,
      rateLimiter: this.#rateLimiter,
      clock,
      log,
      statusKind,
      api: createServiceStatusClient(statusKind, { api, namespace, node, owner: () => this.#owner, getExtraFields }),
      onBegin,
      writeEvent: (event) => sink.writeEvent(event),
    })

    return this.#shutdown.add(reconciler)
  }

  #createSessionStateReconciler(): SessionStateReconciler {
    const { api, namespace, peers, clock, log } = this.#options
    const rateLimiter = this.#rateLimiter
    const owner = () => this.#owner
    return new SessionStateReconciler({
      api: createSessionStateClient({ api, namespace, owner, versions: this.#versions, rateLimiter }),
      read: () => buildSessionStates(peers),
      rateLimiter,
      clock,
      log,
    })
  }

  #createSampler(): StatusObjectCountLimiter<BgpStatusContent> {
    const { clock, liveSpeakers, reportsBgp } = this.#options
    return new StatusObjectCountLimiter({
      statusKind: BGP_STATUS_KIND,
      clock,
      liveSpeakers,
      countServices: () => this.#bgpAnnouncements.routedCount,
      isReporter: reportsBgp,
      isWritten: (service) => this.#bgpStatuses.has(service),
      publish: (service, content) => this.#bgpStatuses.set(service, content),
    })
  }

  #createNotAnnouncedReporter({ localInterfaces, answeringInterfaces }: InterfaceGetters): NotAnnouncedReporter {
    const { clock, explainNotAnnounced } = this.#options
    return new NotAnnouncedReporter({
      clock,
      explainNotAnnounced: (service) =>
        explainNotAnnounced(service, { interfaces: localInterfaces(), arpInterfaces: answeringInterfaces() }),
      publish: (entries) => {
        // This topic contributes only a status field.
        const noFindings: readonly Finding[] = []
        this.state.setFindings(noFindings, 'notAnnounced', { notAnnounced: buildNotAnnouncedStatus(entries) })
      },
    })
  }

  #createBgpAnnouncementReporter(): BgpAnnouncementReporter {
    const { clock, node, reportsBgp, otherSender } = this.#options
    return new BgpAnnouncementReporter({
      clock,
      node,
      reportsBgp,
      otherSender,
      event: (event) => this.event(event),
      setStatus: (service, content) => this.#bgpUpdates.set(service, content),
    })
  }

  #createObserver(): AnnounceDecisionObserver {
    return {
      onPlanned: (planned) => {
        this.#holdOff.recordPlan()
        this.#l2Announcements.onServicePlanned(planned)
        this.#bgpAnnouncements.onServicePlanned(planned)
        this.#notAnnounced.onServicePlanned(planned.key)
      },
      onMoved: (key, move) => {
        this.#l2Announcements.onMoved(key, move)
        this.#l2Statuses.recreate(key)
      },
      onMembersChanged: () => this.#sampler.updateMode(),
      onLocalNode: (localNode) => this.state.setNode(localNode),
      onConfigProblems: (problems) => this.state.setProblems(problems),
      onDrainChanged: (result) => {
        this.state.setDrainResult(result)
        if (!result) return

        const event = { type: 'Normal', reason: 'nodeDrained', message: result.message } as const
        this.#urgentWriter.enqueueEvent(buildNodeEvent(this.#options.node, event))
      },
    }
  }
}

/** Creates the informers for the status objects of this node. */
function createStatusInformers(
  { api, namespace, node, clock, log }: SpeakerStatusReporterOptions,
  versions: ResourceVersionTracker,
): ObjectSource {
  const labelSelector = `${STATUS_OBJECT_NODE_LABEL}=${node}`
  const fieldSelector = `metadata.name=speaker-${node}`
  return createInformerSet({
    api,
    versions,
    log,
    clock,
    random: Math.random,
    resources: [
      { resource: SERVICE_L2_STATUSES, namespace, labelSelector, optional: true },
      { resource: SERVICE_BGP_STATUSES, namespace, labelSelector, optional: true },
      { resource: BGP_SESSION_STATES, namespace, labelSelector, optional: true },
      { resource: CONFIGURATION_STATES, namespace, fieldSelector, optional: true },
    ],
  })
}

/** Builds an Event about a Node. Its UID is the node's name, as in the kubelet's Events. */
function buildNodeEvent(node: string, event: Pick<EventWrite, 'type' | 'reason' | 'message'>): EventWrite {
  return { object: { kind: 'Node', namespace: '', name: node }, uid: node, ...event }
}

type InterfaceGetters = Pick<L2AnnouncementReporterOptions, 'localInterfaces' | 'answeringInterfaces'>

function createInterfaceGetters(options: SpeakerStatusReporterOptions): InterfaceGetters {
  return {
    localInterfaces: memoizeByLinks(options, (links) => {
      const usableLinks = links.values().filter((link) => supportsArp(link) || supportsNdp(link))
      return new Set(getNames(usableLinks))
    }),
    answeringInterfaces: memoizeByLinks(options, (links) => getNames(links.values().filter(supportsArp)).toSorted()),
  }
}

/** Wraps an API client so that each request waits for a rate limit slot. */
function withRateLimit(api: KubeApi, rateLimiter: Pick<ClusterRateLimiter, 'waitForSlot'>): KubeApi {
  return {
    async request(request) {
      await rateLimiter.waitForSlot()
      return await api.request(request)
    },
    stream: (request) => api.stream(request),
    close: () => api.close(),
  }
}

/**
 * Returns a getter that recomputes `read` only when the list of links changes, because it is called for every Service.
 */
function memoizeByLinks<T>(
  { links, excludeInterfaces }: SpeakerStatusReporterOptions,
  read: (local: ReturnType<typeof filterExcludedLinks>) => T,
): () => T {
  let last: Readonly<{ list: unknown; value: T }> | undefined
  return () => {
    const list = links.list()
    if (last?.list !== list) last = { list, value: read(filterExcludedLinks(list, excludeInterfaces)) }
    return last.value
  }
}
