// SPDX-License-Identifier: Apache-2.0
/**
 * Records each Layer 2 address that moves to this node, and the BGP routes that vanish with another speaker. The
 * reconciler only queues these records. Their causes take further plans, which run after the addresses are announced.
 */
import { describeCauseAndGap } from '../findings/address-move-text.ts'
import type { Clock, Timer } from '../lib/clock.ts'
import { CoalescingTaskRunner } from '../lib/coalescing-task-runner.ts'
import type { Log } from '../lib/log.ts'
import { planBgp } from '../plan/bgp.ts'
import type { L2Plan } from '../plan/l2.ts'
import {
  explainDeparture,
  explainTakeover,
  findPreviousOwner,
  type LostElection,
  type MoveCause,
  type Takeover,
} from '../plan/move-cause.ts'
import { MAX_SPEAKERS_FOR_FULL_ELECTION } from '../plan/plan-node-dependencies.ts'
import type { ClusterState } from '../plan/planner-input.ts'
import type { AnnounceDecisionObserver } from './announce-decision-observer.ts'
import type { SpeakerMembership } from './membership/membership.ts'
import type { MoveStats } from './move-stats.ts'
import type { CachedService, ServiceCache } from './service-cache.ts'
import { computeShutdownOverlapMs, DRAIN_OVERLAP_MS } from './standing/drain.ts'

/** A node that was cut off has claimed the addresses of its peers too. It needs this time to give them back. */
const RETURN_SETTLE_MS = 2000
/** With more Services, a lost speaker gets one record for all its routes, so that its cost does not grow with them. */
const MAX_SERVICES_PER_DEPARTURE = 500

type MoveRecorderOptions = Readonly<{
  node: string
  log: Log
  clock: Clock
  membership?: SpeakerMembership | null
  services: Pick<ServiceCache, 'get' | 'keys'>
  stats: MoveStats
  onMoved: NonNullable<AnnounceDecisionObserver['onMoved']>
}>

/** `atMs` is monotonic. `planningMs` is how long after this node began to plan for the new state it took over. */
type TimedTakeover = Takeover & Readonly<{ atMs: number; planningMs?: number }>

/** Reports whether a move follows from the Service or its Pods, and not from a node or the configuration. */
function isServiceChange({ lost, clusterState, previousState }: Takeover, cause: MoveCause): boolean {
  if (cause === 'podMoved' || cause === 'sharedAddress') return true
  if (cause === 'failback' && lost?.code === 'healthCheckFailing') return true
  return lost !== undefined && clusterState === previousState
}

/** Derives the moves from the reconciler's plans, and passes them to the log, the metrics and `onMoved`. */
export class MoveRecorder {
  readonly #options: MoveRecorderOptions
  /** This node's latest election for each Service, and the address for which it was held. */
  readonly #elections = new Map<string, LostElection & Readonly<{ ip: string | undefined; isWon?: true }>>()
  readonly #takeovers: TimedTakeover[] = []
  /** The speakers that are gone, each with the last state in which it was a member. */
  readonly #departures: (readonly [node: string, clusterState: ClusterState])[] = []
  readonly #runner = new CoalescingTaskRunner(() => this.#record())
  /** The input of the last complete pass of the reconciler. */
  #previousState: ClusterState | undefined
  /** The input of the latest plan, and the monotonic time of the first plan with that input. */
  #planning: Readonly<{ state: ClusterState; sinceMs: number }> | undefined
  #returnedMs = -Infinity
  #returnTimer: Timer | undefined

  constructor(options: MoveRecorderOptions) {
    this.#options = options
    options.membership?.onReturned((atMs) => this.#onReturned(atMs))
  }

  /** Notes a Service's Layer 2 plan, after the responder has received it. */
  onPlanned(cached: CachedService, plan: L2Plan, clusterState: ClusterState): void {
    const { node, clock, membership } = this.#options

    // Plans made without a carrier are ignored, because the peers may have lost theirs too. `onReturned` reports later
    // whether they took over.
    if (membership?.isUnplugged) return

    if (this.#planning?.state !== clusterState) this.#planning = { state: clusterState, sinceMs: clock.monotonicMs() }

    const { key, ingress, externalTrafficPolicy } = cached.service
    const ip = ingress[0]?.ip

    // The election for another address says nothing about this one.
    const latest = this.#elections.get(key)
    const before = latest?.ip === ip ? latest : undefined

    if (plan.announce) {
      if (before?.isWon) return
      this.#elections.set(key, { ip, isWon: true })

      // In its first pass, a speaker takes addresses from its peers, unless they consider its predecessor alive.
      const hasJoined = !this.#previousState && membership?.hasPredecessor === false
      if (!before && !hasJoined) return

      const previousState = this.#previousState ?? clusterState
      const atMs = clock.monotonicMs()
      const planningMs = atMs - this.#planning.sinceMs
      this.#takeovers.push({ node, cached, clusterState, previousState, lost: before, atMs, planningMs })
    } else if (plan.outrankedBy !== undefined || plan.reason === 'noMatchingAdvertisement') {
      const { outrankedBy, rankReason } = plan
      const maxCandidates = externalTrafficPolicy === 'Local' ? cached.endpoints.length : clusterState.speakers.size
      const isFullElection = Math.min(maxCandidates, clusterState.speakers.size) <= MAX_SPEAKERS_FOR_FULL_ELECTION
      const isOwner = isFullElection && outrankedBy !== undefined
      this.#elections.set(key, { ip, outrankedBy, isOwner, code: rankReason?.code })
    } else if (before?.isOwner) {
      // No node announces the Service. Its owner is remembered, because its only Pod may come up on another node.
      this.#elections.set(key, { ...before, wasUnannounced: true })
    } else {
      this.#elections.delete(key)
    }
  }

  forget(key: string): void {
    this.#elections.delete(key)
  }

  /** Starts recording what has changed in a pass of the reconciler. Call it when all Services are planned. */
  onAllPlanned(clusterState: ClusterState): void {
    const previousState = this.#previousState ?? clusterState
    this.#previousState = clusterState

    // The speakers are sorted, so all agree on the one that records the routes of the others.
    const [recorder] = clusterState.speakers
    if (recorder === this.#options.node && previousState !== clusterState) {
      for (const node of previousState.speakers.difference(clusterState.speakers)) {
        this.#departures.push([node, previousState])
      }
    }

    if (this.#takeovers.length + this.#departures.length > 0) this.#runner.trigger()
  }

  /** Resolves when everything that is queued has been recorded. */
  idle(): Promise<void> {
    return this.#runner.idle()
  }

  close(): void {
    this.#runner.close()
    this.#returnTimer?.cancel()
  }

  /** Records a failback for each address that this node has announced throughout an outage, and so never took back. */
  #onReturned(atMs: number): void {
    const { node, clock, services } = this.#options

    // Several signs can report one return.
    if (atMs < this.#returnedMs + RETURN_SETTLE_MS) return
    this.#returnedMs = atMs

    this.#returnTimer = clock.after(RETURN_SETTLE_MS, () => {
      const clusterState = this.#previousState
      if (!clusterState) return

      for (const [key, { isWon }] of this.#elections) {
        const cached = isWon && services.get(key)
        if (!cached) continue
        this.#takeovers.push({ node, cached, clusterState, previousState: clusterState, atMs })
      }
      this.#runner.trigger()
    })
  }

  *#record(): Generator<void> {
    for (const takeover of this.#takeovers.splice(0)) {
      const from = findPreviousOwner(takeover)
      if (from !== undefined) this.#recordMove(takeover, from)
      yield
    }

    for (const [node, clusterState] of this.#departures.splice(0)) yield* this.#recordLostRoutes(node, clusterState)
  }

  #recordMove(takeover: TimedTakeover, from: string): void {
    const { node, clock, log, stats, onMoved } = this.#options
    const { key: service, ingress } = takeover.cached.service

    const isGone = !takeover.clusterState.speakers.has(from)
    const { code: cause, phrase: message } = isGone ? this.#explainDeparture(from) : explainTakeover(takeover, from)
    const gapMilliseconds = this.#measureGapMs(takeover, from, cause)
    const time = new Date(clock.wallMs() - (clock.monotonicMs() - takeover.atMs)).toISOString()
    const move = { time, from, cause, message, ...(gapMilliseconds !== undefined && { gapMilliseconds }) }

    const ips = ingress.map(({ ip }) => ip)
    const fields = { event: 'serviceMoved', service, ips, node, cause, details: { from, gapMilliseconds } }
    log.info(`moved from ${from} to ${node}, because ${describeCauseAndGap(move)}`, fields)
    stats.count('layer2', cause, gapMilliseconds)
    onMoved(service, move, { isServiceChange: isServiceChange(takeover, cause) })
  }

  #explainDeparture(node: string) {
    return explainDeparture(node, this.#options.membership?.getDeparture(node)?.isDead)
  }

  /** Returns for how long no node announced the address, or undefined if this node cannot know that. */
  #measureGapMs(takeover: TimedTakeover, from: string, cause: MoveCause): number | undefined {
    const { membership } = this.#options
    const { atMs, previousState, lost, planningMs } = takeover
    if (!membership || planningMs === undefined || previousState.metadata.get(from)?.isUpstream) return undefined

    const silentMs = atMs - (membership.getDeparture(from)?.lastHeardMs ?? Number.NaN)
    if (cause === 'speakerDied' && silentMs > 0) return Math.round(silentMs)
    if (lost?.wasUnannounced) return undefined

    // A drained node keeps replying for a fixed time. In a failback, nothing tells when the previous node stopped.
    if (cause === 'drained') return planningMs <= DRAIN_OVERLAP_MS ? 0 : undefined

    // A speaker keeps replying after it has left, for longer the more Services it hands over.
    const overlapMs = computeShutdownOverlapMs(1)
    return cause === 'speakerStopped' && silentMs <= overlapMs ? 0 : undefined
  }

  /** Records the routes of a speaker that is gone, which it could not record itself. */
  *#recordLostRoutes(node: string, clusterState: ClusterState): Generator<void> {
    const { services, membership, log, stats } = this.#options
    const { model, metadata } = clusterState
    if (model.peers.length === 0 || metadata.get(node)?.noBgpSession) return

    // A node that is cut off loses all its peers, whose routes are fine. Of two nodes, neither can tell which it is.
    if (membership?.getDeparture(node)?.wasCutOff && model.nodes.size > 2) return

    const { code: cause, phrase } = this.#explainDeparture(node)
    const keys = Iterator.from(services.keys())
      .take(MAX_SERVICES_PER_DEPARTURE + 1)
      .toArray()
    if (keys.length > MAX_SERVICES_PER_DEPARTURE) {
      const fields = { event: 'routesWithdrawn', node, cause }
      log.info(`${node} no longer advertises any BGP routes, because ${phrase} (${cause})`, fields)
      stats.count('bgp', cause)
      return
    }

    for (const service of keys) {
      const cached = services.get(service)
      if (cached && planBgp(cached.service, cached.endpoints, { clusterState, node }).announce) {
        const ips = cached.service.ingress.map(({ ip }) => ip)
        const fields = { event: 'routesWithdrawn', service, ips, node, cause }
        log.info(`${node} no longer advertises its BGP routes, because ${phrase} (${cause})`, fields)
        stats.count('bgp', cause)
      }
      yield
    }
  }
}
