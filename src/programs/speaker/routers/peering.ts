// SPDX-License-Identifier: Apache-2.0
/**
 * Reconciles the BGP and BFD sessions with the configuration. The desired sessions follow from the BGPPeers that select
 * this node, its links, the routers discovered on them, and the BFD state. Any change recomputes them without
 * disturbing unchanged sessions. The BFD and BGP implementations are independent and are coupled only by `#onBfdDown`.
 */
import { isDeepStrictEqual } from 'node:util'
import type { StopReason } from '../../../bgp/fsm.ts'
import { type PeerEvent, type PeerSetup, whyDeaf } from '../../../bgp/peer-setup.ts'
import { bgpPeerOf } from '../../../bgp/rib-keys.ts'
import type { PeerRoute } from '../../../bgp/rib-offers.ts'
import { BgpSpeaker } from '../../../bgp/speaker.ts'
import { warningOf } from '../../../bgp/view.ts'
import { sleep, within } from '../../../lib/clock.ts'
import { createLog } from '../../../lib/log.ts'
import type { SocketAddress } from '../../../lib/sockets.ts'
import { supervise } from '../../../lib/supervise.ts'
import type { Model } from '../../../model/model.ts'
import { ignoresExcludeLabel, type Node } from '../../../model/node.ts'
import type { Peer } from '../../../model/peer.ts'
import type { Orders } from '../../listeners/orders.ts'
import { bfdNeed } from './bfd-needs.ts'
import { BgpDebug } from './bgp-debug.ts'
import { ConflictDetector } from './conflict-detector.ts'
import { farewellFor, leaveFor } from './farewell.ts'
import { firstSessionsLack } from './first-sessions.ts'
import { Drain, type DrainState, type Leaving, leavingOf } from './leaving.ts'
import { NearRouters } from './near-routers.ts'
import { lostAddresses, ownAddresses } from './own-side.ts'
import { PeerBfd } from './peer-bfd.ts'
import { addressOf, isMoved, renamedPeers } from './peer-places.ts'
import { PeerRoutes } from './peer-routes.ts'
import { peerSetup, withhold } from './peer-setups.ts'
import type { PeeringOptions } from './peering-options.ts'
import { isEstablished, type PeerReadings, perBgpPeer } from './peers-readings.ts'
import { RouterIdCache } from './router-ids.ts'
import { type Routing, type SessionNews, WITHHELD_EVENTS } from './routing.ts'
import { SessionLog } from './session-log.ts'

/** Maximum time to wait at shutdown for routers to accept the pending UPDATEs. */
const TELLING_MS = 2000

/** Keeps this node's BGP and BFD sessions in sync with its BGPPeers, and announces routes over them. */
export class Peering implements Routing {
  readonly #options: PeeringOptions
  readonly #bgp: BgpSpeaker
  readonly #bfd: PeerBfd
  readonly #routers: NearRouters
  readonly #drain: Drain
  readonly #said: SessionLog
  readonly #debug: BgpDebug
  readonly #detector: ConflictDetector
  readonly #routes: PeerRoutes
  readonly #routerIds = new RouterIdCache()
  #model: Model | null = null
  #peers: readonly Peer[] = []
  /** The peers of the previous configuration, whose final events may still arrive. */
  #peersBefore: readonly Peer[] = []
  /** Whether the speaker is shutting down, so that its sessions are no longer reconciled. */
  #isFrozen = false
  /**
   * Set once this node has withdrawn its routes. It then has no sessions until the drain is cancelled or it is the only
   * node that can announce a Service.
   */
  #left: Leaving | null = null
  #stopping: Promise<void> | null = null
  #deaf: ReadonlyMap<string, string> = new Map()
  #configuredAtMs: number | null = null
  /** How each session ends at shutdown, by session name. */
  readonly #farewells = new Map<string, StopReason>()
  #tellChange: () => void = () => {}
  #tellSession: (news: SessionNews) => void = () => {}
  readonly #readers: (() => void)[] = []

  constructor(options: PeeringOptions) {
    const { links, sockets, clock, random, log, drainMs } = options
    this.#options = options
    this.#said = new SessionLog(log)
    // An operator enables these messages explicitly, so they are logged at any log level. They are not recorded in the
    // history.
    this.#debug = new BgpDebug(createLog('info'), this.readings)
    const onChange = () => {
      this.#apply()
      this.#tellSession({ type: 'conflictsChanged' })
    }
    this.#detector = new ConflictDetector({ ...options, peers: () => this.#bgp.peers(), onChange })
    this.#routes = new PeerRoutes(options, () => {
      this.#apply()
      this.#bgp.addressesChanged()
    })
    this.#bgp = new BgpSpeaker({
      sockets: this.#detector.guard(sockets),
      clock,
      random,
      restarting: true,
      ownAddresses: (name, local) => this.#ownAddresses(name, local),
      onEvent: (event) => this.#told(event),
      tookBareOpen: async (name) => {
        const peer = this.#peerOf(name)
        return peer !== undefined && (await options.tookBareOpen?.(peer)) === true
      },
      onFault: (fault) => log.warn(fault.message, { event: 'bgpListening' }),
      onMessage: (...message) => this.#debug.message(...message),
    })
    this.#bfd = new PeerBfd(options, {
      onUp: (names) => this.#bfdUp(names),
      onDown: (names, why, { peerIndependent }) => this.#bfdDown(names, why, peerIndependent),
      onDoubt: (name, onBroken) => this.#bgp.probe(name, onBroken),
    })
    this.#routers = new NearRouters(
      () => options.openRouters(),
      log,
      () => this.#apply(),
    )
    this.#drain = new Drain({ clock, drainMs, onChange: (state) => this.#drainChanged(state) })
    let known = links.list()
    links.onChange(() => {
      this.#apply()
      this.#bgp.addressesChanged(lostAddresses(known, links.list()))
      known = links.list()
    })
  }

  /** Opens the --bgp-listen port, if set. Rejects with an OperationalError on failure. */
  async start(): Promise<void> {
    if (this.#options.listen) await this.#bgp.listen(this.#options.listen)
  }

  onChange(listener: () => void): void {
    this.#tellChange = listener
  }

  /** Sets the listener for BGP sessions that come up, go down or cannot be attempted. */
  onSession(listener: (news: SessionNews) => void): void {
    this.#tellSession = listener
  }

  /** Registers a listener that is called when the state of a session in `stats` may have changed. */
  onReadings(listener: () => void): void {
    this.#readers.push(listener)
  }

  get isDraining(): boolean {
    return this.#drain.state.phase === 'draining'
  }

  get listens(): boolean {
    return this.#options.listen !== null
  }

  get deaf(): ReadonlyMap<string, string> {
    return this.#deaf
  }

  /** A message naming the BGP sessions that a starting speaker waits for before it is ready; null if there are none. */
  get lack(): string | null {
    if (this.#configuredAtMs === null) return null
    return firstSessionsLack(perBgpPeer(this.#bgp.peers()), this.#options.clock.monotonicMs() - this.#configuredAtMs)
  }

  configured(model: Model): void {
    const { node, clock, drainOnCordon } = this.#options
    this.#configuredAtMs ??= clock.monotonicMs()
    const ignoreExcludeLabel = ignoresExcludeLabel(this.#options.ignoreExcludeLabel, model.nodes)
    const announced = this.#model?.nodes.has(node) ?? false
    const before = this.#peers
    this.#peersBefore = before
    this.#model = model
    this.#peers = model.peers.filter(({ nodes }) => nodes.has(node))
    for (const { from, to } of renamedPeers(before, this.#peers)) this.#rename(from, to)
    const leaving = leavingOf(model.nodes.get(node), { ignoreExcludeLabel, drainOnCordon, daemonSetDeleted: false })
    this.#drain.update(leaving, { announced })
    this.#apply(new Set(this.#peers.filter((peer) => before.some((one) => isMoved(one, peer))).map(({ name }) => name)))
  }

  /**
   * Keeps a peer's sessions running under its new name. If more than the name changed, `#reconcile` resets them as for
   * any other change.
   */
  #rename(from: string, to: string): void {
    this.#bgp.rename(from, to)
    this.#routerIds.rename(from, to)
    this.#options.log.info(`BGPPeer ${to} takes over from BGPPeer ${from}`, { event: 'sessionRenamed', bgpPeer: to })
    this.#tellSession({ type: 'renamed', peer: from })
    const up = perBgpPeer(this.#bgp.peers()).find((view) => view.name === to && isEstablished(view))
    if (up) this.#tellSession({ type: 'up', peer: to, local: null, ...warningOf(up.session) })
  }

  set(service: string, routes: readonly PeerRoute[]): void {
    this.#bgp.set(service, routes)
  }

  planned(): void {
    this.#bgp.planned()
  }

  /**
   * Closes the sessions of a drained node. By now it has withdrawn all routes that other nodes can announce, and its
   * sessions end once those withdrawals are sent, unless it still has routes. A node that was excluded from the start
   * keeps its sessions, as kubeadm control plane nodes do with MetalLB.
   */
  settled(): void {
    const { state } = this.#drain
    if (state.phase !== 'left' || !state.announced || this.#isFrozen) return
    if (this.#bgp.hasRoutes) return this.#comeBack()
    if (this.#left) return
    this.#left = state.leaving
    supervise('taking leave of routers', this.#cease(state.leaving))
  }

  /** The current state of the BGP and BFD sessions, for metrics and admin API responses. */
  get readings(): PeerReadings {
    return {
      node: this.#options.node,
      peers: () => this.#bgp.peers(),
      configured: (name) => this.#peerOf(name),
      sent: (name) => this.#bgp.sent(name),
      held: (name) => this.#bgp.held(name),
      conflicts: () => this.#detector.conflicts,
      conflictCheckFailure: () => this.#detector.failure,
      bfd: () => this.#bfd.views(),
      bfdDropped: () => this.#bfd.drops(),
    }
  }

  /** The BGP commands that the admin API accepts at run time. */
  get orders(): Orders {
    return this.#debug
  }

  stop(): Promise<void> {
    this.#stopping ??= this.#leave()
    return this.#stopping
  }

  async #leave(): Promise<void> {
    const { node, isRemoved, drainOnCordon } = this.#options
    const nodes = this.#model?.nodes ?? new Map<string, Node>()
    const ignoreExcludeLabel = ignoresExcludeLabel(this.#options.ignoreExcludeLabel, nodes)
    // Whether another speaker will start matters only if a peer retains the routes through graceful restart.
    const mayReturn = this.#peers.some(({ gracefulRestart }) => gracefulRestart !== null)
    const daemonSetDeleted = mayReturn && isRemoved !== undefined && (await isRemoved())
    this.#isFrozen = true
    this.#drain.stop()
    this.#routes.close()
    this.#detector.close()
    const leaving = leavingOf(nodes.get(node), { ignoreExcludeLabel, drainOnCordon, daemonSetDeleted })
    const views = [...this.#bgp.peers()]
    for (const { name, session } of views) {
      const peer = this.#peerOf(name) ?? { gracefulRestart: null }
      this.#farewells.set(name, farewellFor(peer, leaving, session))
    }
    const reason = (name: string) => this.#farewells.get(name) ?? { kind: 'drain' as const, text: '' }
    const drained = views.filter(
      ({ name, session, routes }) =>
        session.state === 'Established' && routes.sent > 0 && reason(name).kind === 'drain',
    )
    if (drained.length > 0) await this.#leadElsewhere(drained.map(({ name }) => name))
    this.#bfd.stopReporting()
    await this.#bgp.close(reason)
    this.#bfd.close()
    this.#routers.close()
  }

  /** Drains the routes of these peers. The drain time starts when the UPDATEs have been sent to all of them. */
  async #leadElsewhere(names: readonly string[]): Promise<void> {
    const { clock, drainMs } = this.#options
    if (drainMs === 0) return
    for (const name of names) this.#bgp.drain(true, name)
    await this.#heard()
    const leftMs = this.#drain.remainingMs ?? drainMs
    if (leftMs > 0) await sleep(clock, leftMs)
  }

  async #cease(leaving: Leaving): Promise<void> {
    await this.#heard()
    if (this.#isFrozen || this.#left !== leaving) return
    this.#bgp.configure([], leaveFor(leaving.message))
    this.#apply()
  }

  /** Resolves when all pending UPDATEs have been sent, or after a timeout for slow routers. */
  async #heard(): Promise<void> {
    await within(this.#options.clock, TELLING_MS, this.#bgp.settled())
  }

  /**
   * Computes and applies the desired BGP and BFD sessions. `moved` holds the peers whose configured endpoints changed.
   */
  #apply(moved: ReadonlySet<string> = new Set()): void {
    if (this.#isFrozen || !this.#model) return
    const links = this.#options.links.list()
    this.#routers.watch(this.#peers.flatMap((peer) => peer.interface ?? []))
    const up = new Set([...this.#bgp.peers()].filter(isEstablished).map(({ to }) => to?.address))
    const sessions = this.#peers.flatMap((peer) => this.#routers.sessionsOf(peer, up))
    // A conflict also blocks BFD, because the router would attribute the packets to the other daemon's BFD session.
    const blocked = this.#detector.configure(sessions.map((one) => this.#planSetup(one.peer, one.neighbour, false)))
    const needs = (this.#left ? [] : sessions).flatMap(({ peer, neighbour }) => {
      if (!peer.bfd || blocked.has(peer.name)) return []
      const near = { links, neighbour, route: this.#routes.lookUp(peer), live: this.#bfd.live(peer.name) }
      return bfdNeed(peer, peer.bfd, near) ?? []
    })
    this.#routes.watch(this.#peers)
    this.#bfd.configure(needs, (device) => links.find(({ name }) => name === device)?.index ?? null)
    const setups = sessions.map(({ peer, neighbour }) => withhold(this.#planSetup(peer, neighbour), blocked))
    // A session survives the loss of its path, but not a reconfiguration to a path that does not exist yet.
    const ended = setups.filter(({ name, reach }) => reach.withheld && moved.has(bgpPeerOf(name)))
    if (ended.length > 0) this.#bgp.configure(setups.filter((setup) => !ended.includes(setup)))
    this.#bgp.configure(setups)
    this.#sayWithheld(setups)
    this.#findDeaf()
    for (const reader of this.#readers) reader()
  }

  #planSetup(peer: Peer, neighbour: string | null, strictStart = peer.bfd?.strictStart ?? false): PeerSetup {
    const { node } = this.#options
    const links = this.#options.links.list()
    // While the peer's address is unknown there is no BFD session, which is treated as BFD being down.
    const bfdUp = peer.bfd ? (this.#bfd.isUp(peer.name) ?? false) : null
    const routerId = this.#routerIds.get(peer, { name: node, known: this.#model?.nodes.get(node) }, links)
    const { listens } = this
    return peerSetup(peer, { links, neighbour, node, bfdUp, strictStart, leaving: this.#left, listens, routerId })
  }

  /**
   * Updates the peers with which this node currently cannot have a session. The result is cached because planning needs
   * it for every Service.
   */
  #findDeaf(): void {
    const whys = perBgpPeer(this.#bgp.peers()).map((view) => [view.name, whyDeaf(view)] as const)
    const deaf = new Map(whys.flatMap(([name, why]) => (why === null ? [] : [[name, why]])))
    if (isDeepStrictEqual(deaf, this.#deaf)) return
    this.#deaf = deaf
    this.#tellChange()
  }

  #sayWithheld(setups: readonly PeerSetup[]): void {
    const names = new Set(setups.map(({ name }) => name))
    this.#said.forget((name) => names.has(name))
    this.#routerIds.keep(names)
    for (const { name, reach } of setups) {
      const isNews = reach.withheld && this.#said.withheld(name, reach.withheld)
      const type = isNews && WITHHELD_EVENTS[reach.withheld.reason]
      if (type) this.#tellSession({ type, peer: bgpPeerOf(name), why: reach.withheld.message })
    }
  }

  #peerOf(session: string): Peer | undefined {
    return this.#peers.find(({ name }) => name === bgpPeerOf(session))
  }

  #ownAddresses(name: string, local: SocketAddress): ReturnType<typeof ownAddresses> {
    const peer = this.#peerOf(name)
    if (!peer) return { ipv4: null, ipv6: null, linkLocal: null }
    return ownAddresses(peer, local.address, { links: this.#options.links.list(), route: this.#routes.lookUp(peer) })
  }

  #told(event: PeerEvent): void {
    const bgpPeer = bgpPeerOf(event.peer)
    const peer = [...this.#peers, ...this.#peersBefore].find(({ name }) => name === bgpPeer)
    this.#said.told(event, peer ? addressOf(peer) : bgpPeer)
    const others = [...this.#bgp.peers()].filter(({ name }) => name !== event.peer && bgpPeerOf(name) === bgpPeer)
    if (!others.some(isEstablished)) this.#tellSession({ ...event, peer: bgpPeer })
    if (event.type === 'up') this.#bfd.bgpIsUp(event.peer)
    if (event.type !== 'failed') this.#findDeaf()
    for (const reader of this.#readers) reader()
    const isLate = event.type === 'up' && this.#farewells.get(event.peer)?.kind === 'drain'
    if (isLate) this.#bgp.drain(true, event.peer)
  }

  #bfdUp(names: readonly string[]): void {
    this.#apply()
    for (const name of names) this.#bgp.peerUp(name)
  }

  /** Ends the BGP sessions of peers whose BFD session went down, without waiting for the hold timer. */
  #bfdDown(names: readonly string[], why: string, isIndependent: boolean): void {
    for (const name of names) this.#bgp.peerDown(name, why, isIndependent)
    this.#apply()
  }

  #drainChanged(state: DrainState): void {
    this.#said.drain(state)
    // Routes keep the GRACEFUL_SHUTDOWN marking until they are withdrawn.
    this.#bgp.drain(state.phase !== 'stays')
    if (state.phase === 'stays') this.#comeBack()
    this.#tellChange()
  }

  #comeBack(): void {
    if (!this.#left) return
    this.#left = null
    this.#apply()
  }
}
