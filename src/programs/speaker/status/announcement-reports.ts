// SPDX-License-Identifier: Apache-2.0
/**
 * Reports the Services that this node announces: the content of their ServiceL2Status and ServiceBGPStatus, and Events
 * with MetalLB's names. `nodeAssigned` means that this node begins to announce a Service by one of the protocols,
 * `announceFailed` that it would answer if it, or any other node, had the interfaces that the advertisements name. Both
 * are written on changes only; MetalLB writes the first one each time that it looks at a Service. By BGP, a Service
 * begins when its routes are sent on the first session, and the Event names the BGPPeers. Whether routers use the routes
 * is not known. Many nodes begin at the same moment, and one of them says so, even if only others have a session.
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
  /** Interfaces that an advertisement may name on this node, up or down. */
  localInterfaces(): ReadonlySet<string>
  /** Those of them that can answer ARP requests now. */
  answeringInterfaces(): readonly string[]
  /** Whether this node is the one that reports that the Service (`namespace/name`) is announced by BGP. */
  reportsBgp(service: string): boolean
  /** Another node that certainly sends the routes of the Service to a router; null if none is known. */
  otherSender(service: string): string | null
  event(event: EventWrite): void
  /** Sets the content of the ServiceL2Status; null: this node does not answer. */
  answer(service: string, answer: L2Answer | null): void
  /** Sets the content of the ServiceBGPStatus; null: this node sends no routes. */
  routed(service: string, answer: BgpAnswer | null): void
}>

/** The names in Events. */
type Protocol = 'layer2' | 'bgp'

/** Without the routes of the plan, which are many. */
type Answered = Pick<Planned, 'key' | 'uid' | 'l2'>
type Told = Readonly<{ uid: string; l2: Planned['l2']; ips: string; failed: string }>
type Routed = Readonly<{ uid: string; prefixes: string; peers: BgpAnswer['peers'] }>

export class AnnouncementReports {
  readonly #options: AnnouncementReportsOptions
  /** Services that this node should announce on Layer 2. */
  readonly #told = new Map<string, Told>()
  /** Why this node does not announce Services that it would if it had an interface. */
  readonly #failed = new Map<string, string>()
  /** Those of `#told` whose advertisements name interfaces. */
  readonly #restricted = new Set<string>()
  /** Services whose routes this node should send. */
  readonly #routed = new Map<string, Routed>()
  /** Those of them that this node reports, and that no known session has carried since they began. */
  readonly #unsent = new Set<string>()
  /** BGPPeers with a session. */
  readonly #sessions = new Set<string>()
  /** The last list of BGPPeers, shared by successive Services with an equal one. */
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

  /** Call this when the interfaces of this node have changed. */
  interfacesChanged(): void {
    const restricted = Array.from(this.#restricted) // a copy, since #answered removes and adds them
    for (const key of restricted) {
      const told = this.#told.get(key)
      if (told) this.#answered({ key, uid: told.uid, l2: told.l2 })
    }
  }

  /** This node announces the Service, and no earlier process on this node did. */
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
   * Call this when another node may have its first session with a router. That node is reported if this one still has no
   * session some seconds later. By then the others have also heard of their BGPPeers, and say if they have none.
   */
  othersChanged(): void {
    if (this.#unsent.size > 0) this.#timer ??= this.#options.clock.after(PATIENCE_MS, () => this.#sentByOthers())
  }

  /** Reports nothing more. */
  close(): void {
    this.#timer?.cancel()
  }

  /** A session with this BGPPeer came up, or is over. */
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
      // While the Service exists, its status object may stay until other routes begin; then it does not begin again.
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

  /** MetalLB's event. */
  #assigned(key: string, uid: string | undefined, by: string): void {
    this.#say(key, uid, { type: 'Normal', reason: 'nodeAssigned', message: `announcing from node ${by}` })
  }

  /** MetalLB's event, whose text only says that an interface does not exist. */
  #fails(key: string, uid: string, why: string): void {
    const { node, answeringInterfaces } = this.#options
    const there = list(answeringInterfaces().toSorted()) || 'none'
    this.#say(key, uid, { type: 'Warning', reason: 'announceFailed', message: `${why}; node ${node} has ${there}` })
  }

  /** The interfaces of the first address that is answered, as in MetalLB. */
  #answerFor(claims: readonly Claim[]): L2Answer | null {
    const first = claims.find((claim) => !this.#isNowhere(claim))
    if (!first) return null
    return { interfaces: first.interfaces === 'all' ? null : first.interfaces }
  }

  #isNowhere({ interfaces }: Claim): boolean {
    return interfaces !== 'all' && interfaces.every((name) => !this.#options.localInterfaces().has(name))
  }

  /** `uid` is undefined if the Service is not announced any more; then there is nothing to report. */
  #say(key: string, uid: string | undefined, said: Pick<EventWrite, 'type' | 'reason' | 'message'>): void {
    if (uid === undefined) return
    const [namespace = '', name = ''] = key.split('/')
    this.#options.event({ object: { kind: 'Service', namespace, name }, ...said, ...(uid === '' ? {} : { uid }) })
  }
}

/** The addresses in these routes, whichever routers get them. */
function prefixesOf(routes: readonly PeerRoute[]): string {
  return [...new Set(routes.map(({ route }) => formatCidr(route.prefix)))].toSorted().join()
}
