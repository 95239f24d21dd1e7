// SPDX-License-Identifier: Apache-2.0
/**
 * Reports the Services that this node announces with BGP, through ServiceBGPStatus and Events.
 *
 * A BGP announcement starts when its routes are sent on the first session, and the Event names the BGPPeers. Whether
 * the routers use the routes is unknown. Many nodes start announcing a Service at once, so only one of them emits the
 * Event. That node emits the Event even if it has no session itself, as long as another node has one.
 */
import { isDeepStrictEqual } from 'node:util'
import type { Clock, Timer } from '../../lib/clock.ts'
import type { EventWrite } from '../../lib/kube-object.ts'
import { formatList } from '../../model/message-format.ts'
import { formatCidr } from '../../net/prefix.ts'
import type { PeerRoute } from '../../plan/bgp.ts'
import type { PlannedService } from '../announce-decision-observer.ts'
import { BGP_SESSION_DOWN_REPORT_DELAY_MS } from './bgp-session-events.ts'
import { buildNodeAssignedEvent } from './service-events.ts'
import { BGP_STATUS_KIND, type BgpStatusContent, buildBgpStatusContent } from './service-status-kinds.ts'

export type BgpAnnouncementReporterOptions = Readonly<{
  clock: Clock
  node: string
  /** Returns whether this node emits the BGP `nodeAssigned` Event for the Service (`namespace/name`). */
  reportsBgp(service: string): boolean
  /** Returns another node that is known to send the Service's routes to a router, or null. */
  otherSender(service: string): string | null
  event(event: EventWrite): void
  /** Sets the content of the Service's ServiceBGPStatus; null if this node sends no routes for it. */
  setStatus(service: string, status: BgpStatusContent | null): void
}>

type Announcement = Readonly<{ uid: string; prefixes: readonly string[]; peers: BgpStatusContent['peers'] }>

/** Derives the BGP statuses and Events from the speaker's plans. */
export class BgpAnnouncementReporter {
  readonly #options: BgpAnnouncementReporterOptions
  /** Services whose routes this node should send. */
  readonly #services = new Map<string, Announcement>()
  /** Keys of the BGP Services that this node reports on and whose routes no known session has carried yet. */
  readonly #unsent = new Set<string>()
  /** Names of the BGPPeers with an established session. */
  readonly #sessions = new Set<string>()
  /** The most recent list of BGPPeers, shared by consecutive Services with an equal list. */
  #sharedPeers: BgpStatusContent['peers'] = []
  #timer: Timer | undefined

  constructor(options: BgpAnnouncementReporterOptions) {
    this.#options = options
  }

  /** Records the routes that this node should now send for a Service, and updates its status and Event. */
  onServicePlanned({ key, uid, bgp }: PlannedService): void {
    const status = buildBgpStatusContent(bgp)

    const before = this.#services.get(key)
    if (bgp?.announce && status) {
      // Most Services have the same peers, so they share one list to save memory.
      const hasSharedPeers = BGP_STATUS_KIND.same(status, { peers: this.#sharedPeers })
      if (!hasSharedPeers) this.#sharedPeers = status.peers
      this.#services.set(key, { uid, prefixes: listPrefixes(bgp.routes), peers: this.#sharedPeers })
    } else {
      this.#services.delete(key)

      // A Service that still exists stays in `#unsent`, so that it gets its Event when it has routes again. Its status
      // object may survive until then. In that case no new status object is created, and nothing else would trigger the
      // Event.
      const isServiceGone = !bgp
      if (isServiceGone) this.#unsent.delete(key)
    }
    this.#options.setStatus(key, status)

    // A new announcement gets its Event when its status object is created. The code below handles only a Service that
    // this node was already announcing.
    const now = this.#services.get(key)
    if (!before || !now) return

    const havePrefixesChanged = !isDeepStrictEqual(before.prefixes, now.prefixes)
    if (havePrefixesChanged || this.#unsent.has(key)) this.onAnnouncementStart(key)
  }

  /** The number of Services whose routes this node should send. */
  get routedCount(): number {
    return this.#services.size
  }

  /**
   * Emits `nodeAssigned` if this node is the Service's reporter. Without an established session to one of the Service's
   * peers, the Event is postponed. It is called only for a Service that no earlier process on this node announced.
   */
  onAnnouncementStart(key: string): void {
    const { node, reportsBgp } = this.#options
    const routed = this.#services.get(key)
    if (!routed || !reportsBgp(key)) return

    const establishedPeers = routed.peers.filter((peer) => this.#sessions.has(peer))
    if (establishedPeers.length === 0) {
      // The Event waits until a local session comes up, or until another node turns out to send the routes.
      this.#unsent.add(key)
      this.onRemoteSessionsChange()
      return
    }

    this.#unsent.delete(key)
    const detail = `: routes are sent to ${formatList(establishedPeers)}`
    this.#options.event(buildNodeAssignedEvent(key, routed.uid, { node, protocol: 'bgp', detail }))
  }

  /**
   * Schedules the Events for Services whose routes only other nodes send. Must be called when another node may have
   * established its first BGP session. If this node still has no session a few seconds later, the Event names that
   * other node. The delay also gives the other nodes time to load their BGPPeers and publish whether they have a
   * session.
   */
  onRemoteSessionsChange(): void {
    if (this.#unsent.size > 0) {
      this.#timer ??= this.#options.clock.after(BGP_SESSION_DOWN_REPORT_DELAY_MS, () => this.#reportRemoteSenders())
    }
  }

  /** Cancels the pending report. */
  close(): void {
    this.#timer?.cancel()
  }

  /** Records whether the session with the BGPPeer is up. If it is, the Events that waited for it are emitted. */
  onSessionChange(peer: string, isUp: boolean): void {
    if (!isUp) {
      this.#sessions.delete(peer)
      return
    }

    this.#sessions.add(peer)
    for (const key of this.#unsent) {
      if (this.#services.get(key)?.peers.includes(peer)) this.onAnnouncementStart(key)
    }
  }

  /** Emits the pending Event of each Service whose routes another node sends, and names that node in it. */
  #reportRemoteSenders(): void {
    this.#timer = undefined
    const { reportsBgp, otherSender } = this.#options

    for (const key of this.#unsent) {
      const routed = this.#services.get(key)
      if (!routed || !reportsBgp(key)) continue
      const sender = otherSender(key)
      if (sender === null) continue

      this.#unsent.delete(key)
      this.#options.event(buildNodeAssignedEvent(key, routed.uid, { node: sender, protocol: 'bgp' }))
    }
  }
}

/** Returns the distinct prefixes of the routes in sorted order, regardless of their peers. */
function listPrefixes(routes: readonly PeerRoute[]): readonly string[] {
  return [...new Set(routes.map(({ route }) => formatCidr(route.prefix)))].toSorted()
}
