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
import { buildNodeAssignedAnnotations } from '../../diagnostics/node-assigned-event.ts'
import type { AddressClaim } from '../../l2/claimed-address-table.ts'
import type { Clock, Timer } from '../../lib/clock.ts'
import type { EventWrite } from '../../lib/kube-object.ts'
import { formatList } from '../../model/message-format.ts'
import { formatCidr } from '../../net/prefix.ts'
import type { PeerRoute } from '../../plan/bgp.ts'
import type { PlannedService } from '../announce-decision-observer.ts'
import { BGP_SESSION_DOWN_REPORT_DELAY_MS } from './bgp-session-events.ts'
import {
  BGP_STATUS_KIND,
  type BgpStatusContent,
  buildBgpStatusContent,
  type L2StatusContent,
} from './service-status-kinds.ts'

export type AnnouncementReporterOptions = Readonly<{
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
  setL2Status(service: string, status: L2StatusContent | null): void
  /** Sets the content of the Service's ServiceBGPStatus; null if this node sends no routes for it. */
  setBgpStatus(service: string, status: BgpStatusContent | null): void
}>

/** Protocol names as they appear in Events. */
type Protocol = 'layer2' | 'bgp'

/** The Layer 2 part of a Service's plan, without the potentially numerous BGP routes. */
type L2Plan = Pick<PlannedService, 'key' | 'uid' | 'l2'>
type ReportedL2 = Readonly<{ uid: string; l2: PlannedService['l2']; ips: string; failed: string }>
type ReportedBgp = Readonly<{ uid: string; prefixes: string; peers: BgpStatusContent['peers'] }>

/** Derives the per-node Service statuses and the announcement Events from the speaker's plans. */
export class AnnouncementReporter {
  readonly #options: AnnouncementReporterOptions
  /** Services that this node should announce on Layer 2. */
  readonly #l2Services = new Map<string, ReportedL2>()
  /** The last `announceFailed` message for each Service that this node would announce if it had the interface. */
  readonly #failed = new Map<string, string>()
  /** Keys of the Layer 2 Services whose advertisements name interfaces. */
  readonly #restricted = new Set<string>()
  /** Services whose routes this node should send. */
  readonly #bgpServices = new Map<string, ReportedBgp>()
  /** Keys of the BGP Services that this node reports on and whose routes no known session has carried yet. */
  readonly #unsent = new Set<string>()
  /** Names of the BGPPeers with an established session. */
  readonly #sessions = new Set<string>()
  /** The most recent list of BGPPeers, shared by consecutive Services with an equal list. */
  #sharedPeers: BgpStatusContent['peers'] = []
  #timer: Timer | undefined

  constructor(options: AnnouncementReporterOptions) {
    this.#options = options
  }

  onServicePlanned(planned: PlannedService): void {
    this.#updateL2(planned)
    this.#updateBgp(planned)
  }

  /** The number of Services whose routes this node should send. */
  get routedCount(): number {
    return this.#bgpServices.size
  }

  /** Updates the Layer 2 statuses and Events after the node's interfaces have changed. */
  onInterfacesChange(): void {
    const restricted = Array.from(this.#restricted) // Copied because #updateL2 removes and re-adds keys.
    for (const key of restricted) {
      const reported = this.#l2Services.get(key)
      if (reported) this.#updateL2({ key, uid: reported.uid, l2: reported.l2 })
    }
  }

  /** Emits `nodeAssigned` for a Service that this node announces and that no earlier process on this node announced. */
  onAnnouncementStart(key: string, protocol: Protocol): void {
    const { node, reportsBgp } = this.#options
    if (protocol === 'layer2') return this.#emitNodeAssigned(key, this.#l2Services.get(key)?.uid, { node, protocol })
    const routed = this.#bgpServices.get(key)
    if (!routed || !reportsBgp(key)) return
    const peers = routed.peers.filter((peer) => this.#sessions.has(peer))
    if (peers.length === 0) {
      this.#unsent.add(key)
      return this.onRemoteSessionsChange()
    }
    this.#unsent.delete(key)
    this.#emitNodeAssigned(key, routed.uid, { node, protocol, detail: `: routes are sent to ${formatList(peers)}` })
  }

  /**
   * Must be called when another node may have established its first BGP session. That node is named in the Event if
   * this node still has no session a few seconds later. By then the other nodes have also loaded their BGPPeers and
   * published whether they have a session.
   */
  onRemoteSessionsChange(): void {
    if (this.#unsent.size > 0)
      this.#timer ??= this.#options.clock.after(BGP_SESSION_DOWN_REPORT_DELAY_MS, () => this.#reportRemoteSenders())
  }

  /** Cancels the pending report. */
  close(): void {
    this.#timer?.cancel()
  }

  /** Records that a session with the BGPPeer came up or went down. */
  onSessionChange(peer: string, isUp: boolean): void {
    if (!isUp) return void this.#sessions.delete(peer)
    this.#sessions.add(peer)
    for (const key of this.#unsent) {
      if (this.#bgpServices.get(key)?.peers.includes(peer)) this.onAnnouncementStart(key, 'bgp')
    }
  }

  #updateL2({ key, uid, l2 }: L2Plan): void {
    this.#restricted.delete(key)
    if (!l2?.announce) {
      this.#l2Services.delete(key)
      this.#options.setL2Status(key, null)
      const reason = l2?.reason === 'announceFailed' ? l2.message : undefined
      if (reason !== undefined && this.#failed.get(key) !== reason) this.#emitAnnounceFailed(key, uid, reason)
      if (reason === undefined) this.#failed.delete(key)
      else this.#failed.set(key, reason)
      return
    }
    this.#failed.delete(key)
    const failed = l2.claims.filter((claim) => this.#hasNoLocalInterface(claim)).map(({ ip }) => ip)
    const before = this.#l2Services.get(key)
    const now = { uid, l2, ips: l2.claims.map(({ ip }) => ip).join(), failed: failed.join() }
    this.#l2Services.set(key, now)
    if (l2.claims.some(({ interfaces }) => interfaces !== 'all')) this.#restricted.add(key)
    this.#options.setL2Status(key, this.#buildL2Status(l2.claims))
    if (before && before.ips !== now.ips) this.onAnnouncementStart(key, 'layer2')
    if (before?.failed === now.failed) return
    for (const ip of failed) {
      const named = l2.claims.flatMap((claim) =>
        claim.ip === ip && claim.interfaces !== 'all' ? claim.interfaces : [],
      )
      this.#emitAnnounceFailed(key, uid, `${ip} is to be answered on interface ${formatList(named)}`)
    }
  }

  #updateBgp({ key, uid, bgp }: PlannedService): void {
    const status = buildBgpStatusContent(bgp)
    const before = this.#bgpServices.get(key)
    if (bgp?.announce && status) {
      if (!BGP_STATUS_KIND.same(status, { peers: this.#sharedPeers })) this.#sharedPeers = status.peers
      this.#bgpServices.set(key, { uid, prefixes: formatPrefixes(bgp.routes), peers: this.#sharedPeers })
    } else {
      this.#bgpServices.delete(key)
      // While the Service exists, its status object may remain until new routes are sent, and no second start is
      // signalled, so keep it pending.
      if (!bgp) this.#unsent.delete(key)
    }
    this.#options.setBgpStatus(key, status)
    const now = this.#bgpServices.get(key)
    if (before && now && (before.prefixes !== now.prefixes || this.#unsent.has(key)))
      this.onAnnouncementStart(key, 'bgp')
  }

  #reportRemoteSenders(): void {
    this.#timer = undefined
    const { reportsBgp, otherSender } = this.#options
    for (const key of this.#unsent) {
      const routed = this.#bgpServices.get(key)
      const sender = routed && reportsBgp(key) ? otherSender(key) : null
      if (sender === null) continue
      this.#unsent.delete(key)
      this.#emitNodeAssigned(key, routed?.uid, { node: sender, protocol: 'bgp' })
    }
  }

  /** Emits MetalLB's `nodeAssigned` Event. */
  #emitNodeAssigned(
    key: string,
    uid: string | undefined,
    { node, protocol, detail = '' }: Readonly<{ node: string; protocol: Protocol; detail?: string }>,
  ): void {
    const message = `announcing from node "${node}" with protocol "${protocol}"${detail}`
    const annotations = buildNodeAssignedAnnotations({ node, protocol })
    this.#emit(key, uid, { type: 'Normal', reason: 'nodeAssigned', message, annotations })
  }

  /** Emits MetalLB's `announceFailed` Event. MetalLB's own message states only that an interface does not exist. */
  #emitAnnounceFailed(key: string, uid: string, reason: string): void {
    const { node, answeringInterfaces } = this.#options
    const available = formatList(answeringInterfaces().toSorted()) || 'none'
    this.#emit(key, uid, {
      type: 'Warning',
      reason: 'announceFailed',
      message: `${reason}; node ${node} has ${available}`,
    })
  }

  /** Builds the Layer 2 status from the interfaces of the first announced address, as MetalLB does. */
  #buildL2Status(claims: readonly AddressClaim[]): L2StatusContent | null {
    const first = claims.find((claim) => !this.#hasNoLocalInterface(claim))
    if (!first) return null
    return { interfaces: first.interfaces === 'all' ? null : first.interfaces }
  }

  #hasNoLocalInterface({ interfaces }: AddressClaim): boolean {
    return interfaces !== 'all' && interfaces.every((name) => !this.#options.localInterfaces().has(name))
  }

  /**
   * Emits an Event on a Service. Does nothing if `uid` is undefined, which means that the Service is no longer
   * announced.
   */
  #emit(
    key: string,
    uid: string | undefined,
    event: Pick<EventWrite, 'type' | 'reason' | 'message' | 'annotations'>,
  ): void {
    if (uid === undefined) return
    const [namespace = '', name = ''] = key.split('/')
    this.#options.event({ object: { kind: 'Service', namespace, name }, ...event, ...(uid === '' ? {} : { uid }) })
  }
}

/** Returns the distinct prefixes of the routes as a sorted, comma-separated string, regardless of their peers. */
function formatPrefixes(routes: readonly PeerRoute[]): string {
  return [...new Set(routes.map(({ route }) => formatCidr(route.prefix)))].toSorted().join()
}
