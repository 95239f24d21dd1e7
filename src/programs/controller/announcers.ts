// SPDX-License-Identifier: Apache-2.0
/**
 * Index of the Services that at least one speaker announces. Speakers write one ServiceL2Status per Service, and one
 * ServiceBGPStatus per Service and node, which lists the BGPPeers that should receive its routes. A status object is
 * active unless its node is unreachable or none of those BGPPeers has a session with the node. This is evaluated once
 * per group of objects (service-status-index.ts), so a session that goes down updates each Service once.
 */
import type { AnnouncedBy } from '../../advice/status-document.ts'
import type { KubeApi } from '../../kube/api.ts'
import { Backlog } from '../../kube/backlog.ts'
import { Follower } from '../../kube/follower.ts'
import type { Knowledge } from '../../kube/known.ts'
import { BGP_SESSION_STATES, SERVICE_BGP_STATUSES, SERVICE_L2_STATUSES } from '../../kube/resource.ts'
import { Slices } from '../../kube/slices.ts'
import type { Clock } from '../../lib/clock.ts'
import type { Log } from '../../lib/log.ts'
import { supervise } from '../../lib/supervise.ts'
import type { SessionDown } from '../../plan/unannounced.ts'
import { type SessionCount, Sessions } from './sessions.ts'
import { type Group, SpeakerStatuses, type Tally } from './speaker-statuses.ts'

export type AnnouncerHooks = Readonly<{
  /** Called when the Service (`namespace/name`) gains its first announcing speaker or loses its last one. */
  onChange(service: string): void
  /** Called when the BGP session counts may have changed. */
  onSessions(): void
}>

/** The configured BGP sessions that are not established, and their effect on one Service. */
export type SessionsDown = Readonly<{
  all: readonly SessionDown[]
  /** Whether the Service has speaker status objects and all of them are inactive. */
  isUnheard: boolean
}>

/** A running watch on the speaker status objects. It ends when `stop` is called. */
export type AnnouncementWatch = Pick<Announcers, 'has' | 'sessionsDown' | 'sessionCounts' | 'all' | 'lost'> &
  Readonly<{
    /** Resolves when the initial list of status objects has been read. */
    ready: Promise<unknown>
    stop(): void
  }>

export type AnnouncementWatchOptions = Readonly<{ api: KubeApi; namespace: string; clock: Clock; log: Log }>

/** Starts watching the ServiceL2Status, ServiceBGPStatus and BGPSessionState objects of all speakers. */
export function watchAnnouncements(
  { api, namespace, clock, log }: AnnouncementWatchOptions,
  hooks: AnnouncerHooks,
): AnnouncementWatch {
  const announcers = new Announcers(hooks)
  const slices = new Slices()
  const followed = [
    // MetalLB's CRDs do not include this kind.
    { known: announcers.sessions, resource: BGP_SESSION_STATES, optional: true },
    { known: announcers.statuses('layer2'), resource: SERVICE_L2_STATUSES },
    { known: announcers.statuses('bgp'), resource: SERVICE_BGP_STATUSES },
  ]
  const followers = followed.map(
    ({ known, ...wanted }) =>
      new Follower({
        api,
        wanted: { ...wanted, namespace },
        known,
        slices,
        backlog: new Backlog(clock),
        isKnown: () => false,
        log,
        clock,
        random: Math.random,
        told: Promise.resolve(),
        onEvents: () => {},
        onUp: () => {},
        onDown: () => {},
      }),
  )
  for (const follower of followers) supervise('following what speakers say', follower.run())
  return Object.assign(announcers, {
    ready: Promise.all(followers.map(({ ready }) => ready)),
    stop() {
      for (const follower of followers) follower.stop()
    },
  })
}

/** Tracks which Services are announced, based on the status objects and BGP session states that speakers write. */
export class Announcers {
  /** The reflector store for BGPSessionState objects. */
  readonly sessions: Knowledge
  readonly #hooks: AnnouncerHooks
  readonly #tallies = new Map<string, Tally>()
  readonly #statuses: SpeakerStatuses[] = []
  readonly #sessions: Sessions
  #lost: ReadonlySet<string> = new Set()

  constructor(hooks: AnnouncerHooks) {
    this.#hooks = hooks
    this.#sessions = new Sessions({ onChange: (node) => this.#recount(node), onCount: () => hooks.onSessions() })
    this.sessions = this.#sessions
  }

  /** Returns whether at least one speaker announces the Service (`namespace/name`). */
  has(service: string): boolean {
    return (this.#tallies.get(service)?.count ?? 0) > 0
  }

  /** Returns the announcing nodes of each Service. The map is rebuilt on every call, so use it only for diagnostics. */
  all(): ReadonlyMap<string, readonly AnnouncedBy[]> {
    const all = new Map<string, AnnouncedBy[]>()
    for (const statuses of this.#statuses) {
      for (const [service, node] of statuses.announced()) {
        const announcers = all.get(service)
        if (announcers) announcers.push({ node, protocol: statuses.protocol })
        else all.set(service, [{ node, protocol: statuses.protocol }])
      }
    }
    return all
  }

  /**
   * Returns the BGP sessions of reachable nodes that are down, and whether the Service has only inactive status
   * objects.
   */
  sessionsDown(service: string): SessionsDown {
    const all = [...this.#sessions.down()].filter(({ node }) => !this.#lost.has(node))
    return { all, isUnheard: this.#tallies.get(service)?.count === 0 }
  }

  /** Returns the number of established and configured sessions by BGPPeer name. */
  sessionCounts(): ReadonlyMap<string, SessionCount> {
    return this.#sessions.counts(this.#lost)
  }

  /** Sets the unreachable nodes. The status objects of their speakers are inactive until they leave this set. */
  lost(nodes: ReadonlySet<string>): void {
    const changed = this.#lost.symmetricDifference(nodes)
    this.#lost = nodes
    for (const node of changed) this.#recount(node)
  }

  /**
   * Creates the reflector store for the status objects of one protocol. The store updates this index and emits no
   * events.
   */
  statuses(protocol: 'layer2' | 'bgp'): Knowledge {
    const statuses = new SpeakerStatuses(protocol, {
      counts: (node, peers) => this.#counts(node, peers),
      begin: (service, group) => this.#begin(service, group),
      end: (tally, group) => this.#end(tally, group),
    })
    this.#statuses.push(statuses)
    return statuses
  }

  #counts(node: string, peers: readonly string[]): boolean {
    return !this.#lost.has(node) && (peers.length === 0 || peers.some((peer) => !this.#sessions.isDown(node, peer)))
  }

  #begin(service: string, { counts }: Group): Tally {
    const tally = this.#tallies.get(service) ?? { service, objects: 0, count: 0 }
    if (tally.objects++ === 0) this.#tallies.set(service, tally)
    if (counts) this.#add(tally, 1)
    return tally
  }

  #end(tally: Tally, { counts }: Group): void {
    if (--tally.objects === 0) this.#tallies.delete(tally.service)
    if (counts) this.#add(tally, -1)
  }

  /** Re-evaluates which status groups of the node are active, and updates the counts of their Services. */
  #recount(node: string): void {
    for (const group of this.#statuses.flatMap((statuses) => [...statuses.of(node)])) {
      const counts = this.#counts(node, group.peers)
      if (counts === group.counts) continue
      group.counts = counts
      for (const tally of group.tallies.values()) this.#add(tally, counts ? 1 : -1)
    }
  }

  #add(tally: Tally, by: number): void {
    const before = tally.count
    tally.count += by
    if (before === 0 || tally.count === 0) this.#hooks.onChange(tally.service)
  }
}
