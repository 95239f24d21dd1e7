// SPDX-License-Identifier: Apache-2.0
/**
 * Monitors the link that carries the memberlist address, drives the state machine in link-state.ts, and rejoins the
 * memberlist after an outage.
 */
import { isDeepStrictEqual } from 'node:util'
import type { Gossip } from '../../../gossip/session.ts'
import { answersArp, answersNdp, localLinks, type NamePattern } from '../../../l2/scan.ts'
import { type Clock, sleep, within } from '../../../lib/clock.ts'
import type { Log } from '../../../lib/log.ts'
import { type Link, type Links, networksOf } from '../../../lib/net.ts'
import { sameCidr } from '../../../lib/prefix.ts'
import type { SocketAddress } from '../../../lib/sockets.ts'
import { supervise } from '../../../lib/supervise.ts'
import type { Node } from '../../../model/node.ts'
import type { LinkOutage } from '../../../plan/world.ts'
import {
  CONNECTED,
  type LinkEvent,
  type LinkState,
  nextLinkState,
  REJOIN_TIMEOUT_MS,
  suspendsFailureDetection,
} from './link-state.ts'
import type { Ring } from './ring.ts'
import { decodeMetadata } from './ring-metadata.ts'

export type LinkMonitorOptions = Readonly<{
  node: string
  /** The address and port of this node in the memberlist. */
  bind: SocketAddress
  ring: Pick<Ring, 'onChange' | 'members' | 'others' | 'absent' | 'watchOf'>
  gossip(): Pick<Gossip, 'join' | 'resync' | 'answers' | 'declareDead' | 'revokeRecentDeaths'>
  links: Pick<Links, 'list' | 'onChange'>
  excludeInterfaces: readonly NamePattern[]
  /** Resolves when the changes to Kubernetes objects that were missed during an outage have been delivered. */
  refreshObjects(): Promise<void>
  /** Called when the carrier returns, before this node contacts any peer. */
  onCarrierReturn(outageMs: number): void
  /** Called after a rejoin, when the peers have had time to give up this node's addresses. */
  onRejoined(): void
  clock: Clock
  log: Log
}>

/**
 * Maximum delay until a lost carrier is reported. The driver and the kernel each take up to a second, which is longer
 * than BFD needs to detect the loss.
 */
const MAX_CARRIER_DELAY_MS = 2000
/**
 * Interval between rejoin attempts. TCP retransmits a lost SYN only after a second, so each attempt opens new
 * connections.
 */
const REJOIN_INTERVAL_MS = 250
const MAX_JOINS_PER_INTERVAL = 8
/**
 * Timeout for refreshing objects after a rejoin. Peers rely on this node once it has rejoined, so an unavailable API
 * server must not delay it for long.
 */
const REFRESH_TIMEOUT_MS = 1000
/** Timeout for a TCP ping to a peer, which allows for one SYN retransmission. */
const PING_TIMEOUT_MS = 1200
/** For this long after a rejoin, an expired BFD session or a changed object may still stem from the outage. */
const RECOVERY_MS = 2000
/** Time for the peers to give up the addresses of a node that has rejoined. */
const HANDBACK_MS = 1000

/**
 * Suspends failure detection while the memberlist's link has no carrier, and rejoins the memberlist when the carrier
 * returns.
 */
export class LinkMonitor {
  readonly #options: LinkMonitorOptions
  #state: LinkState = CONNECTED
  #outage: LinkOutage | undefined
  /**
   * The links that most recently had the memberlist address. DHCP clients and network managers remove the address when
   * the carrier is lost.
   */
  #linkNames: readonly string[] = []
  #published: LinkOutage['published']
  #hasJoined = false
  readonly #listeners: (() => void)[] = []
  #rejoin = new AbortController()
  #recoveredAtMs = -Infinity
  /** Resolves when the speaker's first join is over. */
  readonly #firstJoin = Promise.withResolvers<void>()
  readonly #closing = new AbortController()

  constructor(options: LinkMonitorOptions) {
    this.#options = options
    options.links.onChange(() => this.#observe())
    options.ring.onChange(() => this.#observe())
    this.#observe()
  }

  /** Registers a listener that is called when `outage` changes. */
  onChange(listener: () => void): void {
    this.#listeners.push(listener)
  }

  /**
   * The restrictions that a link outage puts on this node's announcements, or undefined if there are none. The object
   * is replaced only when its content changes.
   */
  get outage(): LinkOutage | undefined {
    return this.#outage
  }

  /** Whether failure detection is suspended, so that an unresponsive peer must not be declared dead. */
  get isDetectionSuspended(): boolean {
    return suspendsFailureDetection(this.#state)
  }

  /**
   * Whether a link outage is in progress or has just ended, so that peers have been announcing this node's addresses.
   */
  get isRecovering(): boolean {
    return this.#state.phase !== 'connected' || this.#options.clock.monotonicMs() < this.#recoveredAtMs
  }

  /** Records that the speaker's first memberlist join has completed, with or without peers. */
  markJoined(): void {
    this.#hasJoined = true
    this.#firstJoin.resolve()
  }

  /** Records that peers have taken over addresses that this node still announces. */
  reportTakeover(): void {
    this.#dispatch({ type: 'takeover' })
  }

  /**
   * Declares peers dead whose Nodes are lost while this node has no carrier, when only Kubernetes can detect their
   * failure. This matters for two nodes with a direct memberlist cable, where the failure of one removes the carrier of
   * the other.
   */
  updateNodes(nodes: ReadonlyMap<string, Node>): void {
    if (this.#state.phase !== 'noCarrier') return
    const { ring, gossip } = this.#options
    for (const { name } of ring.others()) if (nodes.get(name)?.isLost) gossip().declareDead(name)
  }

  /** Returns whether an expired BFD session proves that the peer is dead. Just after a rejoin, a ping decides instead. */
  confirmPeerLoss(name: string): boolean {
    if (this.isDetectionSuspended) return false
    if (this.#options.clock.monotonicMs() >= this.#recoveredAtMs) return true
    supervise('verifying a peer', this.#verifyPeer(name))
    return false
  }

  close(): void {
    this.#closing.abort()
    this.#rejoin.abort()
  }

  #observe(): void {
    const { node, bind, ring, gossip, links, clock } = this.#options
    const nowMs = clock.monotonicMs()
    const holders = links.list().filter(({ addresses }) => addresses.some(({ address }) => address === bind.address))
    if (holders.length > 0) this.#linkNames = holders.map(({ name }) => name)
    // Nothing is known about the carrier of an address that was never seen on a link, such as 127.0.0.2.
    const hasCarrier = this.#linkNames.length === 0 || this.#listOwnLinks().some(({ carrier }) => carrier)
    if (hasCarrier && this.#state.phase === 'connected') return
    if (!hasCarrier && !this.isDetectionSuspended) gossip().revokeRecentDeaths(MAX_CARRIER_DELAY_MS)
    const self = ring.members().find(({ name }) => name === node)
    const metadata = self && decodeMetadata(self.meta)
    if (!this.isDetectionSuspended) {
      this.#published = metadata ? { node, isDrained: metadata.drained, seniority: metadata.seniority } : undefined
    }
    this.#dispatch({
      type: 'observed',
      nowMs,
      hasCarrier,
      otherLinks: this.#listOtherLinks().map(({ name }) => name),
      hasJoined: this.#hasJoined,
      hasLivePeer: ring.others().length > 0,
      lacksBgpSession: metadata?.unheard ?? false,
    })
  }

  #listOwnLinks(): readonly Link[] {
    return this.#options.links.list().filter(({ name }) => this.#linkNames.includes(name))
  }

  #listOtherLinks(): readonly Link[] {
    const { links, excludeInterfaces } = this.#options
    const local = [...localLinks(links.list(), excludeInterfaces).values()]
    return local.filter(
      (link) => link.carrier && (answersArp(link) || answersNdp(link)) && !this.#linkNames.includes(link.name),
    )
  }

  #dispatch(event: LinkEvent): void {
    if (this.#closing.signal.aborted) return
    const before = this.#state
    this.#state = nextLinkState(before, event)
    if (this.#state.phase !== before.phase) this.#enterPhase(this.#state)
    const outage = this.#buildOutage(this.#state)
    if (isDeepStrictEqual(outage, this.#outage)) return
    this.#outage = outage
    for (const listener of this.#listeners) listener()
  }

  #enterPhase(state: LinkState): void {
    const { clock, log, onCarrierReturn } = this.#options
    const link = this.#linkNames.join(', ')
    this.#rejoin.abort()
    if (state.phase === 'noCarrier') {
      const message = `${link}, the interface of the memberlist, has no carrier; failure detection is suspended until this node has rejoined`
      log.warn(message, { event: 'carrierLost', interface: link })
    } else if (state.phase === 'rejoining') {
      log.info(`${link} has a carrier again; rejoining the memberlist`, { event: 'carrierReturned', interface: link })
      onCarrierReturn(clock.monotonicMs() - state.startMs)
      this.#rejoin = new AbortController()
      supervise('rejoining the memberlist', this.#runRejoin(this.#rejoin.signal))
    }
  }

  #buildOutage(state: LinkState): LinkOutage | undefined {
    if (state.phase === 'connected') return undefined
    const link = this.#linkNames.join(', ')
    if (state.phase === 'isolated') {
      return { link, peers: 'unreachable', intactLinks: 'all', lostNetworks: [], withholdsRoutes: false }
    }
    const { peers, intactLinks, restoredLinks, withholdsRoutes } = state
    const intact = networksOf(this.#listOtherLinks().filter(({ name }) => intactLinks.includes(name)))
    const lost = networksOf(this.#options.links.list().filter(({ name }) => !intactLinks.includes(name)))
    const lostNetworks = lost.filter((network) => !intact.some((other) => sameCidr(network, other)))
    return { link, peers, intactLinks, restoredLinks, lostNetworks, withholdsRoutes, published: this.#published }
  }

  async #runRejoin(signal: AbortSignal): Promise<void> {
    const { ring, gossip, refreshObjects, clock, log } = this.#options
    const deadlineMs = clock.monotonicMs() + REJOIN_TIMEOUT_MS
    const hasRejoined = await within(clock, REJOIN_TIMEOUT_MS, this.#reachPeer(signal))
    // The node may have been drained during the outage.
    const refreshMs = Math.min(REFRESH_TIMEOUT_MS, deadlineMs - clock.monotonicMs())
    if (hasRejoined && !signal.aborted) await within(clock, Math.max(0, refreshMs), refreshObjects())
    if (signal.aborted) return
    const silent = ring.others().filter(({ name }) => ring.watchOf(name) !== 'Up')
    if (hasRejoined) {
      log.info('rejoined the memberlist', { event: 'rejoined' })
      this.#recoveredAtMs = clock.monotonicMs() + RECOVERY_MS
      this.#dispatch({ type: 'rejoined' })
      // Peers may have died during the outage. The state exchange turns such a death into a suspicion only.
      const unverified = silent.filter(({ name, state }) => state === 'suspect' || ring.watchOf(name) !== null)
      for (const { name } of unverified) supervise('verifying a peer', this.#verifyPeer(name))
      await sleep(clock, HANDBACK_MS, this.#closing.signal)
      if (this.#state.phase === 'connected') this.#options.onRejoined()
    } else {
      const message = `no other speaker has answered for ${REJOIN_TIMEOUT_MS / 1000} s since the carrier returned; this node announces without them unless it is drained`
      log.warn(message, { event: 'rejoinTimedOut' })
      for (const { name } of silent) gossip().declareDead(name)
      this.#dispatch({ type: 'rejoinTimedOut' })
      this.#observe()
    }
  }

  /** Resolves to true after a push/pull with a live peer, or at once if no other speaker is expected. */
  async #reachPeer(signal: AbortSignal): Promise<boolean> {
    const { bind, ring, gossip, clock } = this.#options
    await this.#firstJoin.promise
    const synced = Promise.withResolvers<true>()
    const resync = async () => void ((await gossip().resync()) && synced.resolve(true))
    for (let attempt = 0; !signal.aborted; attempt++) {
      const absent = ring.absent()
      if (absent.length === 0 && ring.others().length === 0) return true
      const first = (attempt * MAX_JOINS_PER_INTERVAL) % Math.max(1, absent.length)
      const batch = absent.slice(first, first + MAX_JOINS_PER_INTERVAL).map((address) => ({ ...bind, address }))
      supervise('rejoining the memberlist', gossip().join(batch))
      supervise('rejoining the memberlist', resync())
      if (await within(clock, REJOIN_INTERVAL_MS, synced.promise)) return true
    }
    return false
  }

  async #verifyPeer(name: string): Promise<void> {
    const { ring, gossip, log } = this.#options
    if (await gossip().answers(name, PING_TIMEOUT_MS)) return
    if (this.#closing.signal.aborted || this.isDetectionSuspended || ring.watchOf(name) === 'Up') return
    const message = `the speaker of node ${name} does not answer after this node's link outage; its addresses go to others`
    log.warn(message, { event: 'speakerLost', node: name })
    gossip().declareDead(name)
  }
}
