// SPDX-License-Identifier: Apache-2.0
/**
 * Records incidents in this speaker's journal. Every speaker reports the addresses that move to it. The first few
 * speakers by name are also *witnesses*: they compare each cluster state with the one before, to find the nodes that are
 * gone or drained and the Services that nobody announces. Only the first witness reports these. The others stand by, in
 * case it is among the nodes that fail.
 */
import { isDeepStrictEqual } from 'node:util'
import type { AddressMove } from '../../findings/address-move.ts'
import type { Clock, Timer } from '../../lib/clock.ts'
import { CoalescingTaskRunner } from '../../lib/coalescing-task-runner.ts'
import { isNodeDrained } from '../../model/node/node.ts'
import type { Endpoint } from '../../model/service/endpoint-slice.ts'
import { resolveAssignedAddresses } from '../../plan/eligibility.ts'
import { omitHiddenFields } from '../../plan/members/node-meta.ts'
import { findOutageCause, isAnnounced, listServingNodes, NO_READY_PODS, sendsRoute } from '../../plan/outage-cause.ts'
import type { ClusterState } from '../../plan/planner-input.ts'
import type { AnnounceDecisionObserver, PlannedService } from '../announce-decision-observer.ts'
import type { CachedService, ServiceCache } from '../service-cache.ts'
import type { MembershipCoordinator } from '../standing/coordinator.ts'
import { computeShutdownOverlapMs } from '../standing/drain.ts'
import { FollowedIncident } from './followed-incident.ts'
import {
  describeBlackout,
  describeDeparture,
  describeIncident,
  describeMoveCause,
  formatMonotonicTime,
  type IncidentCause,
  identifyIncident,
} from './incident-causes.ts'
import { type IncidentFacts, Journal, type JournalOptions } from './journal.ts'

const WITNESS_COUNT = 3
/** The election version of the first release whose speakers keep a journal. */
const JOURNAL_SINCE = 2
/** The comparison waits for the announcements that follow from a change. */
const COMPARE_DELAY_MS = 100
/** Speakers learn of a change at different times, so anything shorter may be only a disagreement among them. */
const MIN_INCIDENT_MS = 1000
/** If the first witness is still alive this long after an incident has begun, it has reported that incident. */
const MAX_TAKEOVER_MS = 15_000
/** If new Pods follow this soon after the last one was deleted, the workload was replaced and not scaled to zero. */
const MAX_REPLACEMENT_MS = 10_000
/** Pods that turn unready this soon after the speaker of their node is gone have gone down with that node. */
const MAX_POD_LAG_MS = 300_000

export type IncidentRecorderOptions = JournalOptions &
  Readonly<{
    node: string
    clock: Clock
    hasTakenOver: boolean
    membership: Pick<MembershipCoordinator, 'getDeparture' | 'mayBeCutOff'>
    services: Pick<ServiceCache, 'get' | 'keys'>
  }>

/** A Service as it was last announced. `lostMs` is set once it has no Pods at all. */
type AnnouncedService = Readonly<{ endpoints: readonly Endpoint[]; lostMs?: number }>

/** One comparison. `before` is undefined in the first, and `begun` are the incidents of nodes that it has found. */
type Comparison = Readonly<{ before: ClusterState | undefined; now: ClusterState; begun: readonly FollowedIncident[] }>

export class IncidentRecorder implements Partial<AnnounceDecisionObserver> {
  readonly #options: IncidentRecorderOptions
  readonly #journal: Journal
  readonly #runner = new CoalescingTaskRunner(() => this.#compare())
  /** The Services for which this node's own plan names a Layer 2 announcer. They need no further plan. */
  readonly #onLayer2 = new Set<string>()
  readonly #announced = new Map<string, AnnouncedService>()
  readonly #incidentByOutage = new Map<string, FollowedIncident>()
  /** All incidents that are followed, each with its key in `#incidentByCause` if it has one. */
  readonly #incidents = new Map<FollowedIncident, string>()
  /** The incidents of gone and drained nodes whose cause still lasts. */
  readonly #nodeIncidents = new Set<FollowedIncident>()
  /** The latest incident of each other cause, by `identifyIncident`. */
  readonly #incidentByCause = new Map<string, FollowedIncident>()
  /** The Services that were planned since the last comparison, each with the time. */
  #planned = new Map<string, number>()
  #latest: Readonly<{ state: ClusterState; sinceMs: number }> | undefined
  #compared: ClusterState | undefined
  #timer: Timer | undefined
  #isClosed = false

  constructor(options: IncidentRecorderOptions) {
    this.#options = options
    this.#journal = new Journal(options)
  }

  onPlanned({ key, l2 }: PlannedService): void {
    if (l2 && (l2.announce || l2.outrankedBy !== undefined)) this.#onLayer2.add(key)
    else this.#onLayer2.delete(key)

    this.#planned.set(key, this.#options.clock.monotonicMs())
  }

  onAllPlanned(state: ClusterState): void {
    const startsAlone = !this.#latest && state.speakers.size === 1 && !this.#options.hasTakenOver
    if (startsAlone) this.#reportBlackout(state)

    if (state !== this.#latest?.state) this.#latest = { state, sinceMs: this.#options.clock.monotonicMs() }
    if (state !== this.#compared || this.#planned.size > 0) this.#scheduleComparison()
  }

  onMoved(name: string, move: AddressMove, { isServiceChange = false } = {}): void {
    const { node, clock, membership } = this.#options
    if (isServiceChange || membership.mayBeCutOff) return

    const { from, cause, gapMilliseconds } = move
    const isGone = cause === 'speakerDied' || cause === 'speakerStopped'
    const departure = isGone ? membership.getDeparture(from) : undefined
    const start = departure?.lastHeardMs === undefined ? move.time : formatMonotonicTime(clock, departure.lastHeardMs)
    const facts = departure?.id ? describeDeparture(from, departure, start) : describeMoveCause(name, node, move)

    const gap = gapMilliseconds !== undefined && { gapMilliseconds }
    this.#journal.add(facts, [{ name, effect: 'moved', to: node, ...gap }])
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
    this.#runner.close()
    this.#journal.close()
  }

  /** Reports that no speaker announced until now. Services without Pods count too, because a reboot may have removed those Pods. */
  #reportBlackout({ model }: ClusterState): void {
    const { node, clock, services } = this.#options
    const names = [...services.keys()].filter((key) => {
      const cached = services.get(key)
      return cached && resolveAssignedAddresses(cached.service, model).ok
    })
    if (names.length === 0) return

    const affected = names.map((name) => ({ name, effect: 'unannounced' as const }))
    this.#journal.add(describeBlackout(node, formatMonotonicTime(clock, clock.monotonicMs())), affected)
  }

  #scheduleComparison(): void {
    if (this.#isClosed) return

    this.#timer ??= this.#options.clock.after(COMPARE_DELAY_MS, () => {
      this.#timer = undefined
      this.#runner.trigger()
    })
  }

  *#compare(): Generator<void> {
    const { node, membership, services } = this.#options
    if (!this.#latest) return

    const { state: now, sinceMs } = this.#latest
    const planned = this.#planned
    this.#planned = new Map()

    // To a node that is cut off, all others seem to have failed.
    const rank = listWitnesses(now).indexOf(node)
    const isNeeded = rank >= 0 || this.#incidents.keys().some(({ isReported }) => isReported)
    if (!isNeeded || membership.mayBeCutOff) {
      this.#lookAway()
      if (isNeeded) this.#scheduleComparison()
      return
    }

    const before = this.#compared
    this.#compared = now
    const comparison = { before, now, begun: before ? this.#beginNodeIncidents(before, now, sinceMs) : [] }

    const keys = new Set(planned.keys())
    if (!before || mayAffectAnyService(before, now)) {
      for (const key of [...services.keys(), ...this.#incidentByOutage.keys()]) keys.add(key)
    }
    for (const key of keys) {
      this.#compareService(key, planned.get(key) ?? sinceMs, comparison)
      yield
    }

    this.#endNodeIncidents(now, sinceMs)
    this.#report({ isFirstWitness: rank === 0 })
  }

  /** Forgets what was announced, and all incidents but those whose end this speaker owes to the controller. */
  #lookAway(): void {
    this.#compared = undefined
    this.#announced.clear()

    for (const incident of this.#incidents.keys()) {
      if (incident.isReported) incident.stopMeasuring()
      else this.#forget(incident)
    }
    for (const [key, { isReported }] of this.#incidentByOutage) {
      if (!isReported) this.#incidentByOutage.delete(key)
    }
  }

  #beginNodeIncidents(before: ClusterState, now: ClusterState, atMs: number): readonly FollowedIncident[] {
    const { clock, membership } = this.#options
    const begun: FollowedIncident[] = []

    for (const node of before.speakers) {
      // A node whose next speaker has replaced the previous one in the memberlist has no departure.
      const departure = now.speakers.has(node) ? undefined : membership.getDeparture(node)
      if (departure) {
        const startMs = departure.lastHeardMs ?? atMs
        const facts = describeDeparture(node, departure, formatMonotonicTime(clock, startMs))
        begun.push(this.#follow(mayBeSwitchedOff(node, before) ? { ...facts, kind: 'planned' } : facts, startMs))
      } else if (now.metadata.get(node)?.drained && !before.metadata.get(node)?.drained) {
        const cause = { cause: 'drained', message: `${node} was drained`, node }
        const facts = describeIncident(cause, formatMonotonicTime(clock, atMs))
        begun.push(this.#follow(facts, atMs))
      }
    }

    for (const incident of begun) this.#nodeIncidents.add(incident)
    return begun
  }

  #endNodeIncidents({ speakers, metadata, model }: ClusterState, atMs: number): void {
    for (const incident of this.#nodeIncidents) {
      const { cause, node = '' } = incident.facts
      const isBack = speakers.has(node) && !(cause === 'drained' && metadata.get(node)?.drained)
      if (!isBack && model.nodes.has(node)) continue

      incident.end(atMs)
      this.#nodeIncidents.delete(incident)
    }
  }

  #compareService(key: string, atMs: number, comparison: Comparison): void {
    const { now } = comparison
    const found = this.#options.services.get(key)
    const hasAddress = found && (this.#onLayer2.has(key) || resolveAssignedAddresses(found.service, now.model).ok)
    const cached = hasAddress ? found : undefined
    const isUp = cached !== undefined && (this.#onLayer2.has(key) || isAnnounced(cached, now))

    const last = this.#announced.get(key)
    if (isUp) this.#announced.set(key, { endpoints: cached.endpoints })
    else this.#announced.delete(key)

    if (cached && last) this.#addToNodeIncidents(cached, { last, isUp }, comparison)
    for (const incident of this.#nodeIncidents) {
      const hasLeft = incident.servicesWithPods.has(key) && !hasPodsOn(incident.facts.node, cached?.endpoints)
      if (hasLeft) incident.removePods(key, atMs)
    }

    const incident = this.#incidentByOutage.get(key)
    const isScaledToZero = incident?.facts.kind === 'workload' && !hasPods(cached?.endpoints)
    if (incident && (isUp || !cached || isScaledToZero)) {
      incident.endOutage(key, atMs)
      this.#incidentByOutage.delete(key)
    }

    if (cached && last && !isUp) this.#beginOutage(cached, { last, atMs }, comparison)
  }

  /** Adds a Service to the incidents that have just begun, if it had Pods on their node or routes from it. */
  #addToNodeIncidents(
    cached: CachedService,
    { last, isUp }: Readonly<{ last: AnnouncedService; isUp: boolean }>,
    { before, now, begun }: Comparison,
  ): void {
    const { key } = cached.service
    for (const incident of begun) {
      const { cause, node = '' } = incident.facts
      if (cause === 'speakerDied' && hasPodsOn(node, last.endpoints)) incident.servicesWithPods.add(key)

      const hadRoute = isUp && before && before.model.peers.length > 0 && sendsRoute(cached, node, before)
      if (hadRoute && !sendsRoute(cached, node, now)) incident.addRerouted(key)
    }
  }

  /** Begins the outage of a Service that has been announced, unless its owner has taken it down on purpose. */
  #beginOutage(
    cached: CachedService,
    { last, atMs }: Readonly<{ last: AnnouncedService; atMs: number }>,
    { before, now }: Comparison,
  ): void {
    const { key } = cached.service
    const { endpoints, lostMs = atMs } = last
    if (!before || atMs - lostMs > MAX_REPLACEMENT_MS) return

    const found = last.lostMs === undefined ? findOutageCause(cached, { state: before, endpoints }, now) : NO_READY_PODS
    if (!found) return

    if (found.cause === 'speakerGone') {
      this.#beginOutageOfSpeaker(key, found, now)
      return
    }

    if (found === NO_READY_PODS && !hasPods(cached.endpoints)) {
      this.#announced.set(key, { endpoints, lostMs })
      return
    }

    const ofNode = found === NO_READY_PODS ? this.#findIncidentOfPods(endpoints, atMs) : undefined
    const incident = ofNode ?? this.#followCause(found, key, lostMs)
    // In a handover, the other speakers do not see when the old speaker closes its sessions.
    incident.beginOutage(key, lostMs, { isMeasured: found.cause !== 'speakerStopped' })
    this.#incidentByOutage.set(key, incident)
  }

  #beginOutageOfSpeaker(
    key: string,
    { node, isLayer2 }: Readonly<{ node: string; isLayer2: boolean }>,
    { model }: ClusterState,
  ): void {
    const incident = this.#findDepartureIncident(node)
    const departure = this.#options.membership.getDeparture(node)
    if (!incident || !departure) return

    // A speaker that has left still answers for a moment, and a router may keep its routes for a graceful restart.
    const overlapMs = !departure.isDead && isLayer2 ? computeShutdownOverlapMs(1) : 0
    const mayKeepRoutes = !departure.isDead && !isLayer2 && model.peers.some(({ gracefulRestart }) => gracefulRestart)
    const isMeasured = departure.lastHeardMs !== undefined && !mayKeepRoutes

    incident.beginOutage(key, incident.startMs + overlapMs, { isMeasured })
    this.#incidentByOutage.set(key, incident)
  }

  #findDepartureIncident(node: string): FollowedIncident | undefined {
    return this.#nodeIncidents.values().find(({ facts }) => facts.node === node && facts.cause !== 'drained')
  }

  /** Returns the incident of a node if all these endpoints ran on nodes that have recently gone. */
  #findIncidentOfPods(endpoints: readonly Endpoint[], atMs: number): FollowedIncident | undefined {
    const incidents = [...listServingNodes(endpoints)].map((node) => this.#findDepartureIncident(node))
    const areAllRecent = incidents.every((incident) => incident && atMs - incident.startMs < MAX_POD_LAG_MS)
    return areAllRecent ? incidents[0] : undefined
  }

  /** Returns the incident of a cause that lasts for as long as it keeps a Service unannounced. */
  #followCause(cause: IncidentCause, service: string, startMs: number): FollowedIncident {
    const identity = identifyIncident(cause, service)
    const latest = this.#incidentByCause.get(identity)
    if (latest && !latest.isOver) return latest

    const facts = describeIncident(cause, formatMonotonicTime(this.#options.clock, startMs), service)
    const incident = this.#follow(facts, startMs, identity)
    this.#incidentByCause.set(identity, incident)
    return incident
  }

  /** Begins to follow an incident. One without an `identity` is that of a gone or drained node. */
  #follow(facts: IncidentFacts, startMs: number, identity = ''): FollowedIncident {
    const incident = new FollowedIncident(facts, { clock: this.#options.clock, startMs, hasOwnEnd: identity === '' })
    this.#incidents.set(incident, identity)
    return incident
  }

  #forget(incident: FollowedIncident): void {
    const identity = this.#incidents.get(incident) ?? ''
    if (this.#incidentByCause.get(identity) === incident) this.#incidentByCause.delete(identity)

    this.#incidents.delete(incident)
    this.#nodeIncidents.delete(incident)
  }

  #report({ isFirstWitness }: Readonly<{ isFirstWitness: boolean }>): void {
    const nowMs = this.#options.clock.monotonicMs()

    for (const incident of this.#incidents.keys()) {
      if (!incident.isReported && nowMs - incident.noticedMs > MAX_TAKEOVER_MS) incident.dropPastNews()

      const isBrief = nowMs - incident.startMs < MIN_INCIDENT_MS
      if (incident.isReported || (isFirstWitness && !isBrief)) incident.report(this.#journal)

      if (incident.isOver) this.#forget(incident)
      else if (isBrief) this.#scheduleComparison()
    }
  }
}

/** Returns the witnesses in their order. A speaker of an earlier release keeps no journal, and so is none. */
function listWitnesses({ speakers, metadata }: ClusterState): readonly string[] {
  const keepsJournal = (node: string) => {
    const known = metadata.get(node) ?? {}
    return 'electionVersion' in known && Number(known.electionVersion) >= JOURNAL_SINCE
  }
  return speakers.values().filter(keepsJournal).take(WITNESS_COUNT).toArray()
}

/** Reports whether a node is drained, shutting down or being deleted. Its speaker then often gets no time to leave. */
function mayBeSwitchedOff(name: string, { model }: ClusterState): boolean {
  const node = model.nodes.get(name)
  return !node || node.leaving !== null || isNodeDrained(node, { onCordon: true })
}

/** Most changes of the metadata, such as the MAC address of a new Pod, affect no plan. */
function mayAffectAnyService(before: ClusterState, now: ClusterState): boolean {
  if (before.model !== now.model || before.metadata.size !== now.metadata.size) return true

  return now.metadata.entries().some(([node, known]) => {
    const previous = before.metadata.get(node)
    return previous !== known && !(previous && isDeepStrictEqual(omitHiddenFields(previous), omitHiddenFields(known)))
  })
}

function hasPods(endpoints: readonly Endpoint[] = []): boolean {
  return endpoints.some(({ isDeleted }) => !isDeleted)
}

function hasPodsOn(node: string | undefined, endpoints: readonly Endpoint[] = []): boolean {
  return endpoints.some(({ canServe, nodeName }) => canServe && nodeName === node)
}
