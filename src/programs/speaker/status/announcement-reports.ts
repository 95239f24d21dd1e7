// SPDX-License-Identifier: Apache-2.0
/**
 * Reports the Services that this node announces, through ServiceL2Status, ServiceBGPStatus and Events with MetalLB's
 * reasons.
 *
 * `nodeAssigned` means that this node starts announcing a Service by one protocol. `announceFailed` means that it would
 * announce if it, or any other node, had the interfaces that the advertisements name. Both are emitted only on changes,
 * whereas MetalLB emits `nodeAssigned` on every reconcile.
 *
 * A BGP announcement starts when its routes are sent on the first session, and the Event names the BGPPeers. Whether
 * the routers use the routes is unknown. Many nodes start at once, so one of them emits the Event, even if only other
 * nodes have a session.
 */
import type { Claim } from '../../../l2/claims.ts'
import type { Clock, Timer } from '../../../lib/clock.ts'
import type { EventWrite } from '../../../lib/object.ts'
import { formatCidr } from '../../../lib/prefix.ts'
import { list } from '../../../model/wording.ts'
import type { PeerRoute } from '../../../plan/bgp.ts'
import type { Planned } from '../planned.ts'
import { PATIENCE_MS } from './session-events.ts'
import { BGP_STATUS, type BgpAnswer, bgpAnswerOf, type L2Answer } from './status-forms.ts'

export type AnnouncementReportsOptions = Readonly<{
  clock: Clock
  node: string
  /** Returns the local interfaces that an advertisement may name, whether up or down. */
  localInterfaces(): ReadonlySet<string>
  /** Returns the local interfaces that can currently answer ARP requests. */
  answeringInterfaces(): readonly string[]
  /** Returns whether this node emits the BGP `nodeAssigned` Event for the Service (`namespace/name`). */
  reportsBgp(service: string): boolean
  /** Returns another node that is known to send the Service's routes to a router, or null. */
  otherSender(service: string): string | null
  event(event: EventWrite): void
  /** Sets the content of the Service's ServiceL2Status; null if this node does not announce it on Layer 2. */
  answer(service: string, answer: L2Answer | null): void
  /** Sets the content of the Service's ServiceBGPStatus; null if this node sends no routes for it. */
  routed(service: string, answer: BgpAnswer | null): void
}>

/** Protocol names as they appear in Events. */
type Protocol = 'layer2' | 'bgp'

/** The Layer 2 part of a Service's plan, without the potentially numerous BGP routes. */
type Answered = Pick<Planned, 'key' | 'uid' | 'l2'>
type Told = Readonly<{ uid: string; l2: Planned['l2']; ips: string; failed: string }>
type Routed = Readonly<{ uid: string; prefixes: string; peers: BgpAnswer['peers'] }>

/** Derives the per-node Service statuses and the announcement Events from the speaker's plans. */
export class AnnouncementReports {
  readonly #options: AnnouncementReportsOptions
  /** Services that this node should announce on Layer 2. */
  readonly #told = new Map<string, Told>()
  /** The last `announceFailed` message for each Service that this node would announce if it had the interface. */
  readonly #failed = new Map<string, string>()
  /** Keys of the Layer 2 Services whose advertisements name interfaces. */
  readonly #restricted = new Set<string>()
  /** Services whose routes this node should send. */
  readonly #routed = new Map<string, Routed>()
  /** Keys of the BGP Services that this node reports on and whose routes no known session has carried yet. */
  readonly #unsent = new Set<string>()
  /** Names of the BGPPeers with an established session. */
  readonly #sessions = new Set<string>()
  /** The most recent list of BGPPeers, shared by consecutive Services with an equal list. */
  #usualPeers: BgpAnswer['peers'] = []
  #timer: Timer | undefined

  constructor(options: AnnouncementReportsOptions) {
    this.#options = options
  }

  planned(planned: Planned): void {
    this.#answered(planned)
    this.#sent(planned)
  }

  /** The number of Services whose routes this node should send. */
  get routedCount(): number {
    return this.#routed.size
  }

  /** Updates the Layer 2 statuses and Events after the node's interfaces have changed. */
  interfacesChanged(): void {
    const restricted = Array.from(this.#restricted) // Copied because #updateL2 removes and re-adds keys.
    for (const key of restricted) {
      const told = this.#told.get(key)
      if (told) this.#answered({ key, uid: told.uid, l2: told.l2 })
    }
  }

  /** Emits `nodeAssigned` for a Service that this node announces and that no earlier process on this node announced. */
  begins(key: string, protocol: Protocol): void {
    const { node, reportsBgp } = this.#options
    if (protocol === 'layer2') return this.#assigned(key, this.#told.get(key)?.uid, `"${node}" with protocol "layer2"`)
    const routed = this.#routed.get(key)
    if (!routed || !reportsBgp(key)) return
    const peers = routed.peers.filter((peer) => this.#sessions.has(peer))
    if (peers.length === 0) {
      this.#unsent.add(key)
      return this.othersChanged()
    }
    this.#unsent.delete(key)
    this.#assigned(key, routed.uid, `"${node}" with protocol "bgp": routes are sent to ${list(peers)}`)
  }

  /**
   * Must be called when another node may have established its first BGP session. That node is named in the Event if
   * this node still has no session a few seconds later. By then the other nodes have also loaded their BGPPeers and
   * published whether they have a session.
   */
  othersChanged(): void {
    if (this.#unsent.size > 0) this.#timer ??= this.#options.clock.after(PATIENCE_MS, () => this.#sentByOthers())
  }

  /** Cancels the pending report. */
  close(): void {
    this.#timer?.cancel()
  }

  /** Records that a session with the BGPPeer came up or went down. */
  session(peer: string, isUp: boolean): void {
    if (!isUp) return void this.#sessions.delete(peer)
    this.#sessions.add(peer)
    for (const key of this.#unsent) {
      if (this.#routed.get(key)?.peers.includes(peer)) this.begins(key, 'bgp')
    }
  }

  #answered({ key, uid, l2 }: Answered): void {
    this.#restricted.delete(key)
    if (!l2?.announce) {
      this.#told.delete(key)
      this.#options.answer(key, null)
      const why = l2?.reason === 'announceFailed' ? l2.message : undefined
      if (why !== undefined && this.#failed.get(key) !== why) this.#fails(key, uid, why)
      if (why === undefined) this.#failed.delete(key)
      else this.#failed.set(key, why)
      return
    }
    this.#failed.delete(key)
    const failed = l2.claims.filter((claim) => this.#isNowhere(claim)).map(({ ip }) => ip)
    const before = this.#told.get(key)
    const now = { uid, l2, ips: l2.claims.map(({ ip }) => ip).join(), failed: failed.join() }
    this.#told.set(key, now)
    if (l2.claims.some(({ interfaces }) => interfaces !== 'all')) this.#restricted.add(key)
    this.#options.answer(key, this.#answerFor(l2.claims))
    if (before && before.ips !== now.ips) this.begins(key, 'layer2')
    if (before?.failed === now.failed) return
    for (const ip of failed) {
      const named = l2.claims.flatMap((claim) =>
        claim.ip === ip && claim.interfaces !== 'all' ? claim.interfaces : [],
      )
      this.#fails(key, uid, `${ip} is to be answered on interface ${list(named)}`)
    }
  }

  #sent({ key, uid, bgp }: Planned): void {
    const answer = bgpAnswerOf(bgp)
    const before = this.#routed.get(key)
    if (bgp?.announce && answer) {
      if (!BGP_STATUS.same(answer, { peers: this.#usualPeers })) this.#usualPeers = answer.peers
      this.#routed.set(key, { uid, prefixes: prefixesOf(bgp.routes), peers: this.#usualPeers })
    } else {
      this.#routed.delete(key)
      // While the Service exists, its status object may remain until new routes are sent, and no second start is
      // signalled, so keep it pending.
      if (!bgp) this.#unsent.delete(key)
    }
    this.#options.routed(key, answer)
    const now = this.#routed.get(key)
    if (before && now && (before.prefixes !== now.prefixes || this.#unsent.has(key))) this.begins(key, 'bgp')
  }

  #sentByOthers(): void {
    this.#timer = undefined
    const { reportsBgp, otherSender } = this.#options
    for (const key of this.#unsent) {
      const routed = this.#routed.get(key)
      const sender = routed && reportsBgp(key) ? otherSender(key) : null
      if (sender === null) continue
      this.#unsent.delete(key)
      this.#assigned(key, routed?.uid, `"${sender}" with protocol "bgp"`)
    }
  }

  /** Emits MetalLB's `nodeAssigned` Event. */
  #assigned(key: string, uid: string | undefined, by: string): void {
    this.#say(key, uid, { type: 'Normal', reason: 'nodeAssigned', message: `announcing from node ${by}` })
  }

  /** Emits MetalLB's `announceFailed` Event. MetalLB's own message states only that an interface does not exist. */
  #fails(key: string, uid: string, why: string): void {
    const { node, answeringInterfaces } = this.#options
    const there = list(answeringInterfaces().toSorted()) || 'none'
    this.#say(key, uid, { type: 'Warning', reason: 'announceFailed', message: `${why}; node ${node} has ${there}` })
  }

  /** Builds the Layer 2 status from the interfaces of the first announced address, as MetalLB does. */
  #answerFor(claims: readonly Claim[]): L2Answer | null {
    const first = claims.find((claim) => !this.#isNowhere(claim))
    if (!first) return null
    return { interfaces: first.interfaces === 'all' ? null : first.interfaces }
  }

  #isNowhere({ interfaces }: Claim): boolean {
    return interfaces !== 'all' && interfaces.every((name) => !this.#options.localInterfaces().has(name))
  }

  /**
   * Emits an Event on a Service. Does nothing if `uid` is undefined, which means that the Service is no longer
   * announced.
   */
  #say(key: string, uid: string | undefined, said: Pick<EventWrite, 'type' | 'reason' | 'message'>): void {
    if (uid === undefined) return
    const [namespace = '', name = ''] = key.split('/')
    this.#options.event({ object: { kind: 'Service', namespace, name }, ...said, ...(uid === '' ? {} : { uid }) })
  }
}

/** Returns the distinct prefixes of the routes as a sorted, comma-separated string, regardless of their peers. */
function prefixesOf(routes: readonly PeerRoute[]): string {
  return [...new Set(routes.map(({ route }) => formatCidr(route.prefix)))].toSorted().join()
}
