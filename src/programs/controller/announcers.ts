// SPDX-License-Identifier: Apache-2.0
/**
 * Knows which Services are announced by at least one speaker. Speakers write a ServiceL2Status for each Service, and a
 * ServiceBGPStatus for each Service and node, which names the BGPPeers that should get its routes. Such an object counts
 * unless its node is lost, or none of these BGPPeers has a session with the node. That is decided for all objects of a
 * group at once (speaker-statuses.ts), so a session that goes down touches each Service once.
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
  /** The first speaker now announces the Service (`namespace/name`), or the last one no longer does. */
  onChange(service: string): void
  /** `sessionCounts` may have changed. */
  onSessions(): void
}>

/** The sessions that nodes should have and do not have. */
export type SessionsDown = Readonly<{
  all: readonly SessionDown[]
  /** The Service has status objects, and none of them counts. */
  isUnheard: boolean
}>

/** A running watch on the status objects, until `stop`. */
export type AnnouncementWatch = Pick<Announcers, 'has' | 'sessionsDown' | 'sessionCounts' | 'all' | 'lost'> &
  Readonly<{
    /** Resolves when all existing status objects have been read. */
    ready: Promise<unknown>
    stop(): void
  }>

export type AnnouncementWatchOptions = Readonly<{ api: KubeApi; namespace: string; clock: Clock; log: Log }>

/** Starts following the status objects of all speakers. */
export function watchAnnouncements(
  { api, namespace, clock, log }: AnnouncementWatchOptions,
  hooks: AnnouncerHooks,
): AnnouncementWatch {
  const announcers = new Announcers(hooks)
  const slices = new Slices()
  const followed = [
    { known: announcers.sessions, resource: BGP_SESSION_STATES, optional: true }, // MetalLB's CRDs do not have it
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

export class Announcers {
  /** The store for the BGPSessionStates. */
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

  /** Whether a speaker announces the Service. */
  has(service: string): boolean {
    return (this.#tallies.get(service)?.count ?? 0) > 0
  }

  /** By Service: the nodes whose speakers say that they announce it. Computed anew, for people who ask. */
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

  sessionsDown(service: string): SessionsDown {
    const all = [...this.#sessions.down()].filter(({ node }) => !this.#lost.has(node))
    return { all, isUnheard: this.#tallies.get(service)?.count === 0 }
  }

  /** The numbers of sessions, by BGPPeer. */
  sessionCounts(): ReadonlyMap<string, SessionCount> {
    return this.#sessions.counts(this.#lost)
  }

  /** Sets the nodes that are lost. What their speakers wrote does not count until they leave this set. */
  lost(nodes: ReadonlySet<string>): void {
    const changed = this.#lost.symmetricDifference(nodes)
    this.#lost = nodes
    for (const node of changed) this.#recount(node)
  }

  /** Returns the store for the status objects of one protocol. It counts them and passes no events on. */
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

  /** Finds the groups of this node that begin or cease to count. */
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
