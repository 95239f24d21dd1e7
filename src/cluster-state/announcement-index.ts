// SPDX-License-Identifier: Apache-2.0
/**
 * Index of the Services that at least one speaker announces. Speakers write one ServiceL2Status per Service, and one
 * ServiceBGPStatus per Service and node. A ServiceBGPStatus lists the BGPPeers that should receive the Service's
 * routes.
 *
 * A status object is active unless its node is unreachable or none of its BGPPeers has a session with the node. This is
 * evaluated once per group of objects (l2-bgp-status-object-index.ts), so a session that goes down updates each Service
 * once.
 */
import { isDeepStrictEqual } from 'node:util'
import type { ServiceAnnouncer } from '../diagnostics/status-response.ts'
import type { KubeApi } from '../kube/api.ts'
import { BGP_SESSION_STATES, SERVICE_BGP_STATUSES, SERVICE_L2_STATUSES } from '../kube/api-resources.ts'
import { Reflector } from '../kube/reflector.ts'
import type { ObjectStore } from '../kube/reflector-store.ts'
import { WatchEventBatcher } from '../kube/watch-event-batcher.ts'
import { runInBackground } from '../lib/background-task.ts'
import type { Clock } from '../lib/clock.ts'
import type { Log } from '../lib/log.ts'
import { TimeSlicer } from '../lib/time-slicer.ts'
import type { DownBgpSession } from '../plan/not-announced-reason.ts'
import { type BgpSessionCount, BgpSessionIndex } from './bgp-session-index.ts'
import {
  type L2BgpStatusObjectCount,
  L2BgpStatusObjectIndex,
  type StatusObjectsWithSamePeers,
} from './l2-bgp-status-object-index.ts'

export type AnnouncementIndexHooks = Readonly<{
  /** Called when the Service (`namespace/name`) gains its first announcing speaker or loses its last one. */
  onChange(service: string): void
  /** Called when the BGP session counts may have changed. */
  onSessionsChanged(): void
}>

/** The configured BGP sessions that are not established, and their effect on one Service. */
export type DownBgpSessions = Readonly<{
  all: readonly DownBgpSession[]
  /** Whether the Service has speaker status objects and all of them are inactive. */
  hasOnlyInactiveStatuses: boolean
}>

/** A running watch on the speaker status objects. It ends when `stop` is called. */
export type SpeakerStatusWatch = Pick<
  AnnouncementIndex,
  'isAnnounced' | 'getDownSessions' | 'getSessionCounts' | 'setLostNodes'
> &
  Readonly<{
    /** Resolves when the initial list of status objects has been read. */
    ready: Promise<unknown>
    stop(): void
  }>

export type SpeakerStatusWatchOptions = Readonly<{ api: KubeApi; namespace: string; clock: Clock; log: Log }>

/** Starts watching the ServiceL2Status, ServiceBGPStatus and BGPSessionState objects of all speakers. */
export function watchSpeakerStatusObjects(
  { api, namespace, clock, log }: SpeakerStatusWatchOptions,
  hooks: AnnouncementIndexHooks,
): SpeakerStatusWatch {
  const index = new AnnouncementIndex(hooks)
  const slicer = new TimeSlicer()

  const resources = [
    // MetalLB's CRDs do not include this kind.
    { store: index.sessions, resource: BGP_SESSION_STATES, optional: true },
    { store: index.createStatusStore('layer2'), resource: SERVICE_L2_STATUSES },
    { store: index.createStatusStore('bgp'), resource: SERVICE_BGP_STATUSES },
  ]

  // The stores update the index directly and emit no events, so the reflectors' callbacks have nothing to do.
  const reflectors = resources.map(
    ({ store, ...watched }) =>
      new Reflector({
        api,
        watched: { ...watched, namespace },
        store,
        slicer,
        batcher: new WatchEventBatcher(clock),
        isKnown: () => false,
        log,
        clock,
        random: Math.random,
        initialDelivery: Promise.resolve(),
        onEvents: () => {},
        onUp: () => {},
        onDown: () => {},
      }),
  )
  for (const reflector of reflectors) runInBackground('watching speaker status objects', reflector.run())

  return Object.assign(index, {
    ready: Promise.all(reflectors.map(({ ready }) => ready)),
    stop() {
      for (const reflector of reflectors) reflector.stop()
    },
  })
}

/** Tracks which Services are announced, based on the status objects and BGP session states that speakers write. */
export class AnnouncementIndex {
  /** The reflector store for BGPSessionState objects. */
  readonly sessions: ObjectStore
  readonly #hooks: AnnouncementIndexHooks
  /** The number of status objects of each Service that has any, keyed by `namespace/name`. */
  readonly #tallies = new Map<string, L2BgpStatusObjectCount>()
  readonly #statuses: L2BgpStatusObjectIndex[] = []
  readonly #sessions: BgpSessionIndex
  #downSessions: readonly DownBgpSession[] = []
  #lostNodes: ReadonlySet<string> = new Set()

  constructor(hooks: AnnouncementIndexHooks) {
    this.#hooks = hooks
    this.#sessions = new BgpSessionIndex({
      onChange: (node) => this.#recount(node),
      onCountsChanged: () => hooks.onSessionsChanged(),
    })
    this.sessions = this.#sessions
  }

  /** Returns whether at least one speaker announces the Service (`namespace/name`). */
  isAnnounced(service: string): boolean {
    return (this.#tallies.get(service)?.active ?? 0) > 0
  }

  /** Returns the announcing nodes of each Service. The map is rebuilt on every call, so use it only for diagnostics. */
  all(): ReadonlyMap<string, readonly ServiceAnnouncer[]> {
    const all = new Map<string, ServiceAnnouncer[]>()
    for (const store of this.#statuses) {
      for (const [service, node] of store.listAnnounced()) {
        const announcers = all.getOrInsertComputed(service, () => [])
        // A node has two objects for a Service while it replaces one.
        const last = announcers.at(-1)
        if (last?.node !== node || last.protocol !== store.protocol) announcers.push({ node, protocol: store.protocol })
      }
    }

    return all
  }

  /**
   * Returns the BGP sessions of reachable nodes that are down, and whether the Service has only inactive status
   * objects.
   */
  getDownSessions(service: string): DownBgpSessions {
    const all = [...this.#sessions.listDown()].filter(({ node }) => !this.#lostNodes.has(node))

    // The planner caches its index of the sessions by the identity of this list.
    if (!isDeepStrictEqual(all, this.#downSessions)) this.#downSessions = all
    return { all: this.#downSessions, hasOnlyInactiveStatuses: this.#tallies.get(service)?.active === 0 }
  }

  /** Returns the number of established and configured sessions by BGPPeer name. */
  getSessionCounts(): ReadonlyMap<string, BgpSessionCount> {
    return this.#sessions.countByPeer(this.#lostNodes)
  }

  /** Sets the unreachable nodes. The status objects of their speakers are inactive until they leave this set. */
  setLostNodes(nodes: ReadonlySet<string>): void {
    const changed = this.#lostNodes.symmetricDifference(nodes)
    this.#lostNodes = nodes
    for (const node of changed) this.#recount(node)
  }

  /**
   * Creates the reflector store for the status objects of one protocol. The store updates this index and emits no
   * events.
   */
  createStatusStore(protocol: 'layer2' | 'bgp'): ObjectStore {
    const store = new L2BgpStatusObjectIndex(protocol, {
      isActive: (node, peers) => this.#isActive(node, peers),
      onAdded: (service, group) => this.#onStatusAdded(service, group),
      onRemoved: (tally, group) => this.#onStatusRemoved(tally, group),
    })
    this.#statuses.push(store)
    return store
  }

  #isActive(node: string, peers: readonly string[]): boolean {
    if (this.#lostNodes.has(node)) return false

    const isLayer2 = peers.length === 0
    return isLayer2 || peers.some((peer) => !this.#sessions.isDown(node, peer))
  }

  #onStatusAdded(service: string, { isActive }: StatusObjectsWithSamePeers): L2BgpStatusObjectCount {
    const tally = this.#tallies.get(service) ?? { service, total: 0, active: 0 }
    if (tally.total === 0) this.#tallies.set(service, tally)
    tally.total++

    if (isActive) this.#adjustCount(tally, 1)
    return tally
  }

  #onStatusRemoved(tally: L2BgpStatusObjectCount, { isActive }: StatusObjectsWithSamePeers): void {
    tally.total--
    if (tally.total === 0) this.#tallies.delete(tally.service)

    if (isActive) this.#adjustCount(tally, -1)
  }

  /** Re-evaluates which status groups of the node are active, and updates the counts of their Services. */
  #recount(node: string): void {
    for (const group of this.#statuses.flatMap((store) => [...store.listGroups(node)])) {
      const isActive = this.#isActive(node, group.peers)
      if (isActive === group.isActive) continue

      group.isActive = isActive
      for (const tally of group.tallies.values()) this.#adjustCount(tally, isActive ? 1 : -1)
    }
  }

  #adjustCount(tally: L2BgpStatusObjectCount, delta: number): void {
    const before = tally.active
    tally.active += delta
    if (before === 0 || tally.active === 0) this.#hooks.onChange(tally.service)
  }
}
