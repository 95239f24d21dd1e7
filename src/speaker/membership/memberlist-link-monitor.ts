// SPDX-License-Identifier: Apache-2.0
/**
 * Monitors the link that carries the memberlist address, drives the state machine in memberlist-link-fsm.ts, and rejoins the
 * memberlist after an outage.
 */
import { isDeepStrictEqual } from 'node:util'
import type { Memberlist } from '../../gossip/memberlist.ts'
import { filterExcludedLinks, type InterfaceNamePattern, supportsArp, supportsNdp } from '../../l2/interface-filter.ts'
import { runInBackground } from '../../lib/background-task.ts'
import { awaitWithTimeout, type Clock, sleep } from '../../lib/clock.ts'
import type { Log } from '../../lib/log.ts'
import type { Node } from '../../model/node/node.ts'
import { type Link, type LinkMonitor as Links, listAttachedNetworks } from '../../net/links.ts'
import { isSameCidr } from '../../net/prefix.ts'
import type { SocketAddress } from '../../net/socket-interfaces.ts'
import type { CarrierLossRestrictions } from '../../plan/planner-input.ts'
import {
  advanceMemberlistLinkState,
  CONNECTED_LINK_STATE,
  isFailureDetectionSuspended,
  type LinkEvent,
  type LinkState,
  REJOIN_TIMEOUT_MS,
} from './memberlist-link-fsm.ts'
import { decodeSpeakerMetadata } from './node-meta.ts'
import type { SpeakerList } from './speaker-list.ts'

export type MemberlistLinkMonitorOptions = Readonly<{
  node: string
  /** The address and port of this node in the memberlist. */
  bind: SocketAddress
  speakerList: Pick<SpeakerList, 'onChange' | 'members' | 'listLivePeers' | 'listMissing' | 'getBfdState'>
  getGossip(): Pick<Memberlist, 'join' | 'resync' | 'pingOverTcp' | 'declareDead' | 'revokeRecentDeaths'>
  links: Pick<Links, 'list' | 'onChange'>
  excludeInterfaces: readonly InterfaceNamePattern[]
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
export class MemberlistLinkMonitor {
  readonly #options: MemberlistLinkMonitorOptions
  #state: LinkState = CONNECTED_LINK_STATE
  #outage: CarrierLossRestrictions | undefined
  /**
   * The links that most recently had the memberlist address. DHCP clients and network managers remove the address when
   * the carrier is lost.
   */
  #linkNames: readonly string[] = []
  #published: CarrierLossRestrictions['published']
  #hasJoined = false
  readonly #listeners: (() => void)[] = []
  #rejoin = new AbortController()
  #recoveredAtMs = -Infinity
  /** Resolves when the speaker's first join is over. */
  readonly #firstJoin = Promise.withResolvers<void>()
  readonly #closing = new AbortController()

  constructor(options: MemberlistLinkMonitorOptions) {
    this.#options = options
    options.links.onChange(() => this.#observe())
    options.speakerList.onChange(() => this.#observe())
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
  get outage(): CarrierLossRestrictions | undefined {
    return this.#outage
  }

  /** Whether failure detection is suspended, so that an unresponsive peer must not be declared dead. */
  get isDetectionSuspended(): boolean {
    return isFailureDetectionSuspended(this.#state)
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
    const { speakerList, getGossip } = this.#options
    for (const { name } of speakerList.listLivePeers())
      if (nodes.get(name)?.isUnreachable) getGossip().declareDead(name)
  }

  /** Returns whether an expired BFD session proves that the peer is dead. Just after a rejoin, a ping decides instead. */
  confirmPeerLoss(name: string): boolean {
    if (this.isDetectionSuspended) return false
    if (this.#options.clock.monotonicMs() >= this.#recoveredAtMs) return true
    runInBackground('verifying a peer', this.#verifyPeer(name))
    return false
  }

  close(): void {
    this.#closing.abort()
    this.#rejoin.abort()
  }

  #observe(): void {
    const { node, bind, speakerList, getGossip, links, clock } = this.#options
    const nowMs = clock.monotonicMs()
    const holders = links.list().filter(({ addresses }) => addresses.some(({ address }) => address === bind.address))
    if (holders.length > 0) this.#linkNames = holders.map(({ name }) => name)
    // Nothing is known about the carrier of an address that was never seen on a link, such as 127.0.0.2.
    const hasCarrier = this.#linkNames.length === 0 || this.#listMemberlistLinks().some(({ carrier }) => carrier)
    if (hasCarrier && this.#state.phase === 'connected') return
    if (!hasCarrier && !this.isDetectionSuspended) getGossip().revokeRecentDeaths(MAX_CARRIER_DELAY_MS)
    const self = speakerList.members().find(({ name }) => name === node)
    const metadata = self && decodeSpeakerMetadata(self.meta)
    if (!this.isDetectionSuspended) {
      this.#published = metadata
        ? { node, isDrained: metadata.drained, failback: metadata.failback, lastResort: metadata.lastResort }
        : undefined
    }
    this.#dispatch({
      type: 'observed',
      nowMs,
      hasCarrier,
      otherLinks: this.#listOtherLinks().map(({ name }) => name),
      hasJoined: this.#hasJoined,
      hasLivePeer: speakerList.listLivePeers().length > 0,
      lacksBgpSession: metadata?.noBgpSession ?? false,
    })
  }

  #listMemberlistLinks(): readonly Link[] {
    return this.#options.links.list().filter(({ name }) => this.#linkNames.includes(name))
  }

  #listOtherLinks(): readonly Link[] {
    const { links, excludeInterfaces } = this.#options
    const local = [...filterExcludedLinks(links.list(), excludeInterfaces).values()]
    return local.filter(
      (link) => link.carrier && (supportsArp(link) || supportsNdp(link)) && !this.#linkNames.includes(link.name),
    )
  }

  #dispatch(event: LinkEvent): void {
    if (this.#closing.signal.aborted) return
    const before = this.#state
    this.#state = advanceMemberlistLinkState(before, event)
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
      runInBackground('rejoining the memberlist', this.#runRejoin(this.#rejoin.signal))
    }
  }

  #buildOutage(state: LinkState): CarrierLossRestrictions | undefined {
    if (state.phase === 'connected') return undefined
    const link = this.#linkNames.join(', ')
    if (state.phase === 'isolated') {
      return { link, peers: 'unreachable', intactLinks: 'all', lostNetworks: [], withholdsRoutes: false }
    }
    const { peers, intactLinks, restoredLinks, withholdsRoutes } = state
    const intact = listAttachedNetworks(this.#listOtherLinks().filter(({ name }) => intactLinks.includes(name)))
    const lost = listAttachedNetworks(this.#options.links.list().filter(({ name }) => !intactLinks.includes(name)))
    const lostNetworks = lost.filter((network) => !intact.some((other) => isSameCidr(network, other)))
    return { link, peers, intactLinks, restoredLinks, lostNetworks, withholdsRoutes, published: this.#published }
  }

  async #runRejoin(signal: AbortSignal): Promise<void> {
    const { speakerList, getGossip, refreshObjects, clock, log } = this.#options
    const deadlineMs = clock.monotonicMs() + REJOIN_TIMEOUT_MS
    const hasRejoined = await awaitWithTimeout(clock, REJOIN_TIMEOUT_MS, this.#reachPeer(signal))
    // The node may have been drained during the outage.
    const refreshMs = Math.min(REFRESH_TIMEOUT_MS, deadlineMs - clock.monotonicMs())
    if (hasRejoined && !signal.aborted) await awaitWithTimeout(clock, Math.max(0, refreshMs), refreshObjects())
    if (signal.aborted) return
    const withoutBfd = speakerList.listLivePeers().filter(({ name }) => speakerList.getBfdState(name) !== 'Up')
    if (hasRejoined) {
      log.info('rejoined the memberlist', { event: 'rejoined' })
      this.#recoveredAtMs = clock.monotonicMs() + RECOVERY_MS
      this.#dispatch({ type: 'rejoined' })
      // Peers may have died during the outage. The state exchange turns such a death into a suspicion only.
      const unverified = withoutBfd.filter(
        ({ name, state }) => state === 'suspect' || speakerList.getBfdState(name) !== null,
      )
      for (const { name } of unverified) runInBackground('verifying a peer', this.#verifyPeer(name))
      await sleep(clock, HANDBACK_MS, this.#closing.signal)
      if (this.#state.phase === 'connected') this.#options.onRejoined()
    } else {
      const message = `no peer speaker responded within ${REJOIN_TIMEOUT_MS / 1000} s after the carrier returned; this node announces without them unless it is drained`
      log.warn(message, { event: 'rejoinTimedOut' })
      for (const { name } of withoutBfd) getGossip().declareDead(name)
      this.#dispatch({ type: 'rejoinTimedOut' })
      this.#observe()
    }
  }

  /** Resolves to true after a push/pull with a live peer, or at once if no other speaker is expected. */
  async #reachPeer(signal: AbortSignal): Promise<boolean> {
    const { bind, speakerList, getGossip, clock } = this.#options
    await this.#firstJoin.promise
    const synced = Promise.withResolvers<true>()
    const resync = async () => void ((await getGossip().resync()) && synced.resolve(true))
    for (let attempt = 0; !signal.aborted; attempt++) {
      const missing = speakerList.listMissing()
      if (missing.length === 0 && speakerList.listLivePeers().length === 0) return true
      const first = (attempt * MAX_JOINS_PER_INTERVAL) % Math.max(1, missing.length)
      const batch = missing.slice(first, first + MAX_JOINS_PER_INTERVAL).map((address) => ({ ...bind, address }))
      runInBackground('rejoining the memberlist', getGossip().join(batch))
      runInBackground('rejoining the memberlist', resync())
      if (await awaitWithTimeout(clock, REJOIN_INTERVAL_MS, synced.promise)) return true
    }
    return false
  }

  async #verifyPeer(name: string): Promise<void> {
    const { speakerList, getGossip, log } = this.#options
    if (await getGossip().pingOverTcp(name, PING_TIMEOUT_MS)) return
    if (this.#closing.signal.aborted || this.isDetectionSuspended || speakerList.getBfdState(name) === 'Up') return
    const message = `the speaker on node ${name} is unresponsive after this node's link outage; its addresses fail over to other nodes`
    log.warn(message, { event: 'speakerLost', node: name })
    getGossip().declareDead(name)
  }
}
