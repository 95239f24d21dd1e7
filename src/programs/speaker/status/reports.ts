// SPDX-License-Identifier: Apache-2.0
/**
 * Performs all of a speaker's writes to the API server: ServiceL2Status, ServiceBGPStatus and BGPSessionState objects,
 * its ConfigurationState, and Events. All speakers share one rate limit, and announcements never wait for these writes.
 */

import type { Finding } from '../../../advice/finding.ts'
import { buildNotAnnounced } from '../../../advice/silence-report.ts'
import type { KubeApi } from '../../../kube/api.ts'
import {
  BGP_SESSION_STATES,
  CONFIGURATION_STATES,
  SERVICE_BGP_STATUSES,
  SERVICE_L2_STATUSES,
} from '../../../kube/resource.ts'
import { type Owner, openSink } from '../../../kube/sink.ts'
import { openSource } from '../../../kube/source.ts'
import { Versions } from '../../../kube/versions.ts'
import type { NamePattern } from '../../../l2/scan.ts'
import { answersArp, answersNdp, localLinks } from '../../../l2/scan.ts'
import type { Clock } from '../../../lib/clock.ts'
import type { Log } from '../../../lib/log.ts'
import type { Links } from '../../../lib/net.ts'
import type { EventWrite, ObjectSource } from '../../../lib/object.ts'
import type { Problem } from '../../../lib/problem.ts'
import type { Fields } from '../../../lib/unchecked.ts'
import type { Surrounding } from '../../../model/network.ts'
import { namesOf } from '../../../model/wording.ts'
import { Writer } from '../../daemon/writer.ts'
import type { SpeakerObserver } from '../planned.ts'
import type { PeerReadings } from '../routers/peers-readings.ts'
import type { SessionNews } from '../routers/routing.ts'
import type { SpeakerView } from '../speaker-view.ts'
import { AnnouncementReports } from './announcement-reports.ts'
import { ConfigurationState } from './configuration-state.ts'
import { DeferredUpdates } from './deferred-updates.ts'
import { Pace } from './pace.ts'
import { Sampling } from './sampling.ts'
import { NODE_LABEL } from './service-status.ts'
import { openStatusApi } from './service-status-api.ts'
import { ServiceStatuses } from './service-statuses.ts'
import { SessionEvents } from './session-events.ts'
import { sessionStates } from './session-state.ts'
import { openSessionStateApi } from './session-state-api.ts'
import { SessionStates } from './session-states.ts'
import { Silences } from './silences.ts'
import { StateWriter } from './state-writer.ts'
import { BGP_STATUS, type BgpAnswer, L2_STATUS, type L2Answer } from './status-forms.ts'
import { WriteHoldOff } from './write-hold-off.ts'

export type ReportsOptions = Readonly<{
  api: KubeApi
  namespace: string
  node: string
  links: Links
  excludeInterfaces: readonly NamePattern[]
  /** Returns the nodes with a live speaker, which share the write rate limit. */
  ring(): ReadonlySet<string>
  /**
   * Returns whether this node reports the BGP announcement of the Service (`namespace/name`) on behalf of all nodes.
   */
  reportsBgp(service: string): boolean
  /** Returns another node that is known to send the Service's routes to a router, or null. */
  otherSender(service: string): string | null
  whySilent: SpeakerView['whySilent']
  /** Resolves when the API server is reachable. Writes wait for this instead of retrying. */
  reachable(): Promise<void>
  /**
   * Resolves when all Services are planned. Status writes, and the watch events that they cause, have lower priority.
   */
  decided(): Promise<void>
  /** The current state of the BGP sessions. */
  peers: PeerReadings
  /** Returns the UID of a BGPPeer, if known. */
  uidOfPeer?(name: string): string | undefined
  clock: Clock
  log: Log
}>

/** Writes the speaker's status objects and Events to the API server. */
export class Reports {
  /** Receives the speaker's plans and state changes. */
  readonly observer: SpeakerObserver
  readonly #writer: Writer
  /** Writer for Events that a user is waiting for. It bypasses the rate limit, whose next slot may be minutes away. */
  readonly #urgent: Writer
  readonly #stateWriter: StateWriter
  readonly #answers: ServiceStatuses<L2Answer>
  readonly #routed: ServiceStatuses<BgpAnswer>
  readonly #announcements: AnnouncementReports
  readonly #sampling: Sampling<BgpAnswer>
  /** Electing the reporter of a Service needs the plans of other nodes, which must not delay this node's routes. */
  readonly #bgpUpdates: DeferredUpdates<BgpAnswer | null>
  readonly #sessions: SessionEvents
  readonly #sessionStates: SessionStates
  readonly #silences: Silences
  readonly #state: ConfigurationState
  readonly #own: ObjectSource
  readonly #node: string
  #owner: Owner | null = null
  #torn: readonly Finding[] = []
  #hasToldOfLabels = false

  constructor(options: ReportsOptions) {
    const { api, namespace, node, ring, reportsBgp, reachable, decided, clock, log } = options
    const holdOff = new WriteHoldOff(clock)
    const waitUntilIdle = () => decided().then(() => holdOff.wait())
    const apply = (service: string, answer: BgpAnswer | null) => this.#sampling.set(service, answer)
    this.#bgpUpdates = new DeferredUpdates({ clock, waitUntilIdle, apply })
    const free = () => waitUntilIdle().then(() => this.#bgpUpdates.flushed())
    const pace = new Pace(clock, { node, ring, reachable, free })
    this.#node = node
    const versions = new Versions()
    const owner = () => this.#owner
    const writerTo = (to: KubeApi) => {
      const about = { component: 'speaker', nodeName: node, owner } as const // The owner Pod is looked up later.
      return new Writer(openSink({ api: to, versions, mayWrite: () => true, clock, ...about }), log, clock)
    }
    this.#writer = writerTo(paced(api, pace))
    this.#urgent = writerTo(api)
    this.#stateWriter = new StateWriter(pace, (rateLimit) => writerTo(paced(api, rateLimit)))
    const place = { api, namespace, node, owner }
    const common = { node, pace, clock, log }
    this.#answers = new ServiceStatuses({
      ...common,
      form: L2_STATUS,
      api: openStatusApi(L2_STATUS, place),
      onBegin: (service) => this.#announcements.begins(service, 'layer2'),
    })
    this.#routed = new ServiceStatuses({
      ...common,
      form: BGP_STATUS,
      api: openStatusApi(BGP_STATUS, place),
      onBegin: (service) => this.#announcements.begins(service, 'bgp'),
    })
    this.#sessionStates = new SessionStates({
      api: openSessionStateApi({ ...place, versions, pace }),
      read: () => sessionStates(options.peers),
      pace,
      clock,
      log,
    })
    this.#sampling = new Sampling({
      form: BGP_STATUS,
      clock,
      ring,
      countServices: () => this.#announcements.routedCount,
      reports: reportsBgp,
      isWritten: (service) => this.#routed.has(service),
      tell: (service, answer) => this.#routed.set(service, answer),
    })
    this.#state = new ConfigurationState({
      clock,
      namespace,
      node,
      write: (write, isUrgent) => this.#stateWriter.write(write, isUrgent),
    })
    this.#sessions = new SessionEvents({
      clock,
      namespace,
      node,
      event: (event) => this.#writer.event(event),
      uidOf: (peer) => options.uidOfPeer?.(peer),
    })
    const local = ofLinks(
      options,
      (links) => new Set(namesOf(links.values().filter((link) => answersArp(link) || answersNdp(link)))),
    )
    const answering = ofLinks(options, (links) => namesOf(links.values().filter(answersArp)).toSorted())
    this.#silences = new Silences({
      clock,
      whySilent: (service) => options.whySilent(service, { interfaces: local(), cards: answering() }),
      tell: (sentences) => this.#state.found([], 'notAnnounced', { notAnnounced: buildNotAnnounced(sentences) }),
    })
    this.#announcements = new AnnouncementReports({
      clock,
      node,
      localInterfaces: local,
      answeringInterfaces: answering,
      reportsBgp,
      otherSender: (service) => options.otherSender(service),
      event: (event) => this.#writer.event(event),
      answer: (service, answer) => this.#answers.set(service, answer),
      routed: (service, answer) => this.#bgpUpdates.set(service, answer),
    })
    options.links.onChange(() => this.#announcements.interfacesChanged())
    this.observer = {
      planned: (planned) => {
        holdOff.recordPlan()
        this.#announcements.planned(planned)
        this.#silences.planned(planned.key)
      },
      ringChanged: () => this.#sampling.review(),
      problems: (problems) => {
        this.#state.report(problems)
        this.#tellOfLabels(problems, node)
      },
      drained: (result) => {
        this.#state.drained(result)
        if (!result) return
        const object = { kind: 'Node', namespace: '', name: node }
        this.#urgent.event({ object, uid: node, type: 'Normal', reason: 'nodeDrained', message: result.message })
      },
    }
    const labelSelector = `${NODE_LABEL}=${node}`
    const fieldSelector = `metadata.name=speaker-${node}`
    this.#own = openSource({
      api,
      versions,
      log,
      clock,
      random: Math.random,
      wanted: [
        { resource: SERVICE_L2_STATUSES, namespace, labelSelector, optional: true },
        { resource: SERVICE_BGP_STATUSES, namespace, labelSelector, optional: true },
        { resource: BGP_SESSION_STATES, namespace, labelSelector, optional: true },
        { resource: CONFIGURATION_STATES, namespace, fieldSelector, optional: true },
      ],
    })
  }

  /** Lists the existing status objects and starts reconciling them. `owner` is the speaker's Pod. */
  async begin(owner: Owner | null): Promise<void> {
    this.#owner = owner
    await this.#own.start({
      onEvents: (events) => {
        for (const event of events) {
          const isTaken = [this.#answers, this.#routed, this.#sessionStates].some((one) => one.take(event))
          if (!isTaken) this.#state.take(event)
        }
      },
      onProblems: () => {},
    })
    this.#answers.begin()
    this.#routed.begin()
    this.#bgpUpdates.start()
    this.#sessionStates.begin()
    this.#state.begin()
  }

  /**
   * Replaces the findings (at most one per code) of a topic in the ConfigurationState. The node checks use the default
   * topic, and each other component has a separate one.
   */
  found(findings: readonly Finding[], topic?: string, fields?: Fields): void {
    this.#state.found(findings, topic, fields)
  }

  /** Sets the networks that this speaker reports and the external hosts found in them. */
  surrounded(surrounding: Surrounding): void {
    this.#state.surrounded(surrounding)
  }

  /**
   * Sets the number of connections that still pass through this drained node; null if it is not drained or the number
   * is unknown.
   */
  setOpenConnections(count: number | null): void {
    this.#state.setOpenConnections(count)
  }

  /** Sets the findings about blocked gossip paths to other speakers, and emits a Node Event for each new one. */
  torn(findings: readonly Finding[]): void {
    const fresh = findings.filter(({ message }) => !this.#torn.some((told) => told.message === message))
    if (fresh.length === 0 && findings.length === this.#torn.length) return
    this.#torn = findings
    this.#state.found(findings, 'ring')
    const object = { kind: 'Node', namespace: '', name: this.#node }
    for (const { code: reason, message } of fresh) {
      this.#writer.event({ object, uid: this.#node, type: 'Warning', reason, message })
    }
  }

  /** Emits a Kubernetes Event, subject to the rate limit. */
  event(event: EventWrite): void {
    this.#writer.event(event)
  }

  /** Emits the `excludeLabelIgnored` Event once, and only on the Node that the problem names. */
  #tellOfLabels(problems: readonly Problem[], node: string): void {
    const problem = problems.find(({ code, object }) => code === 'excludeLabelIgnored' && object.name === node)
    if (problem && !this.#hasToldOfLabels) {
      const { object, message } = problem
      // The kubelet's Node Events use the node name as UID, and kubectl looks Events up by it.
      this.#writer.event({ object, uid: node, type: 'Normal', reason: 'excludeLabelIgnored', message })
    }
    this.#hasToldOfLabels = problem !== undefined
  }

  /**
   * Emits the Events for a BGP session change: on the BGPPeer, and on the Services for which it is the first session.
   */
  session(news: SessionNews): void {
    if (news.type === 'conflictsChanged') return
    this.#announcements.session(news.peer, news.type === 'up')
    if (news.type === 'up') this.#sessions.up(news.peer, news.warning)
    else if (news.type !== 'renamed') this.#sessions[news.type](news.peer, news.why)
  }

  /** Must be called when the other speakers or their published metadata change. */
  othersChanged(): void {
    this.#announcements.othersChanged()
  }

  /** Must be called when the state or configuration of a BGP session may have changed. */
  sessionsChanged(): void {
    this.#sessionStates.changed()
  }

  /** Stops all status writes and watches. */
  async stop(): Promise<void> {
    this.#announcements.close()
    this.#bgpUpdates.close()
    this.#sampling.close()
    this.#silences.close()
    this.#answers.close()
    this.#routed.close()
    this.#sessions.close()
    this.#sessionStates.close()
    this.#writer.close()
    this.#urgent.close()
    this.#stateWriter.close()
    await this.#own.stop()
  }
}

/** Wraps an API client so that each request waits for a rate limit slot. */
function paced(api: KubeApi, pace: Pick<Pace, 'turn'>): KubeApi {
  return {
    async request(request) {
      await pace.turn()
      return await api.request(request)
    },
    stream: (request) => api.stream(request),
    close: () => api.close(),
  }
}

/**
 * Returns a getter that recomputes `read` only when the list of links changes, because it is called for every Service.
 */
function ofLinks<T>(
  { links, excludeInterfaces }: ReportsOptions,
  read: (local: ReturnType<typeof localLinks>) => T,
): () => T {
  let last: Readonly<{ list: unknown; value: T }> | undefined
  return () => {
    const list = links.list()
    if (last?.list !== list) last = { list, value: read(localLinks(list, excludeInterfaces)) }
    return last.value
  }
}
