// SPDX-License-Identifier: Apache-2.0
/**
 * BGP for a node: a session with each peer, and one Rib with the routes for all of them. Received routes are counted
 * and dropped, because this node does not route by them.
 *
 * Implemented: BGP-4 (RFC 4271, 6286, 6608, 7606, 7607), families (4760, 2545, 8950), AS numbers (6793), OPENs (5492,
 * 9072), long messages (8654), refreshes (2918), restarts (4724, 8538), communities (1997, 8642, 8092), draining
 * (8326), Cease (4486, 9003 for 8203, 9384 for BFD), peers that do not read (9687), TCP (2385, 5082), and clients of
 * route reflectors (4456).
 *
 * Not implemented:
 * - Adj-RIB-In, Loc-RIB, the decision process (4271 §3.2, §9.1) and loops of reflectors (4456 §8): received routes are
 *   not used.
 * - MinRouteAdvertisementIntervalTimer (4271 §9.2.1.1): the routes of a node that takes over must be sent at once.
 *   Changes in the same turn of the event loop are sent together.
 * - DelayOpen (4271 §8.1.1, optional), Idle after a dial that failed or was rejected, four minutes for an OPEN: see
 *   fsm.ts.
 * - A new connection replaces an established session (4724 §4.2) only if its OPEN has the R bit. Without it, the
 *   connection may be the late half of a collision (4271 §6.8). A peer that restarted without the R bit gets in once
 *   its kernel has reset our KEEPALIVE, or the hold time is over; with hold time 0, once we have something to send.
 * - Forwarding during our restart (4724 §4.1): the kernel does that. Waiting for the peers' End-of-RIB before sending:
 *   only speakers that choose routes by it need that.
 * - Enhanced refresh (7313, optional): a refresh is sent without marks. TCP-AO (5925): peers use MD5.
 */
import type { Clock } from '../lib/clock.ts'
import { Loop } from '../lib/loop.ts'
import type { PeerSockets, PeerStream } from '../lib/peer-sockets.ts'
import type { SocketAddress } from '../lib/sockets.ts'
import { supervise } from '../lib/supervise.ts'
import type { StopReason } from './fsm.ts'
import type { OwnAddressesOf, PeerEvent, PeerSetup, PeerView } from './peer-setup.ts'
import { type HeldRoute, Rib, type SentRoute } from './rib.ts'
import { bgpPeerOf, RibKeys } from './rib-keys.ts'
import type { PeerRoute } from './rib-offers.ts'
import { deviceOf, placeOf, SpeakerListener } from './speaker-listener.ts'
import { type Around, SpeakerPeer } from './speaker-peer.ts'

export type BgpSpeakerOptions = Readonly<{
  sockets: PeerSockets
  clock: Clock
  /** From 0 to below 1. */
  random: () => number
  /** This process has restarted, and the previous one may have announced routes (R bit, RFC 4724). */
  restarting: boolean
  ownAddresses: OwnAddressesOf
  onEvent(event: PeerEvent): void
  /** Faults of the listener, for the log. */
  onFault(fault: Error): void
  tookBareOpen?: Around['tookBareOpen']
  /** Called with each message of each peer, for observers. */
  onMessage?: Around['onMessage']
}>

const REMOVED: StopReason = { kind: 'removed', text: '' }

export class BgpSpeaker {
  readonly #rib = new Rib()
  readonly #peers = new Map<string, SpeakerPeer>()
  readonly #keys = new RibKeys()
  /** By key of a removed peer: resolves when its session is closed. */
  readonly #leaving = new Map<string, Promise<void>>()
  readonly #listener: SpeakerListener
  readonly #around: Around
  readonly #loop = new Loop(() => this.#sendAll())
  #draining = false
  #isClosed = false

  constructor(options: BgpSpeakerOptions) {
    const { sockets, clock, random, restarting, ownAddresses, onEvent, onFault, onMessage } = options
    const beganMs = clock.monotonicMs()
    this.#around = {
      sockets,
      clock,
      random,
      rib: this.#rib,
      ownAddresses,
      onEvent,
      tookBareOpen: options.tookBareOpen,
      poke: () => this.#loop.poke(),
      isDraining: () => this.#draining,
      ...(onMessage && { onMessage }),
      isRestarting: (seconds) => restarting && clock.monotonicMs() - beganMs < 1000 * seconds,
    }
    const onStream = (stream: PeerStream, device: string): void => this.#accept(stream, device)
    this.#listener = new SpeakerListener({ sockets, clock, onStream, onFault })
  }

  /**
   * Sets the peers. Sessions with an unchanged setup, or with other intervals only, go on. Sessions with removed peers
   * end with the reason `farewell`.
   */
  configure(peers: readonly PeerSetup[], farewell: StopReason = REMOVED): void {
    if (this.#isClosed) return
    const names = new Set(peers.map(({ name }) => name))
    for (const [name, peer] of this.#peers) if (!names.has(name)) this.#remove(name, peer, farewell)
    this.#keys.keep(names)
    this.#listener.setPeers(peers)
    for (const setup of peers) {
      const known = this.#peers.get(setup.name)
      if (known) known.configure(setup)
      else {
        const key = this.#keys.of(setup.name)
        const before = this.#leaving.get(key) ?? null
        this.#peers.set(setup.name, new SpeakerPeer(setup, this.#around, { key, before }))
      }
    }
  }

  /**
   * Gives the sessions of the BGPPeer `from` to the BGPPeer `to`, which has none. They go on, with the routes that were
   * set for `from`, until these are set again.
   */
  rename(from: string, to: string): void {
    this.#keys.rename(from, to)
    for (const peer of [...this.#peers.values()].filter(({ name }) => bgpPeerOf(name) === from)) {
      this.#peers.delete(peer.name)
      peer.rename(to + peer.name.slice(from.length))
      this.#peers.set(peer.name, peer)
    }
  }

  /** Opens the listener; rejects with Fault. It also listens on the devices of the configured peers. */
  listen(local: SocketAddress): Promise<void> {
    return this.#listener.listen(local)
  }

  /** Replaces the routes that a Service wants announced; none: it is gone. Calls in one turn are sent together. */
  set(service: string, routes: readonly PeerRoute[]): void {
    this.#rib.set(service, this.#keys.routes(routes))
    this.#loop.poke()
  }

  /** Whether any Service wants a route announced, with or without sessions. */
  get hasRoutes(): boolean {
    return this.#rib.hasRoutes
  }

  /** All Services have been planned once: End-of-RIB may be sent. */
  planned(): void {
    this.#rib.setPlanned()
    this.#loop.poke()
  }

  /** Asks all peers, or one during its current session, to prefer other routes (RFC 8326), or stops asking. */
  drain(isDraining: boolean, peer?: string): void {
    if (peer !== undefined) {
      this.#rib.change(this.#keys.of(peer), { draining: isDraining })
      return this.#loop.poke()
    }
    if (this.#draining === isDraining) return
    this.#draining = isDraining
    for (const { key } of this.#peers.values()) this.#rib.change(key, { draining: isDraining })
    this.#loop.poke()
  }

  /** Our addresses may have changed: ends the connections from those that are `lost`, and checks all next hops. */
  addressesChanged(lost: ReadonlySet<string> = new Set()): void {
    for (const peer of this.#peers.values()) peer.lookAtAddresses(lost)
  }

  /**
   * BFD reports that the peer cannot be reached. Its session ends at once and starts again, unless the peer is
   * restarting and BFD there is not `independent` of the restart (its C bit).
   */
  peerDown(name: string, why: string, independent = false): void {
    this.#peers.get(name)?.peerDown(why, independent)
  }

  /** BFD reports that the peer can be reached: a waiting attempt starts now. */
  peerUp(name: string): void {
    this.#peers.get(name)?.peerUp()
  }

  /** Checks the path to the peer by the TCP connection of its session. Calls back within a second if it is broken. */
  probe(name: string, onBroken: () => void): void {
    this.#peers.get(name)?.probe(onBroken)
  }

  /** The current state of all peers. */
  *peers(): Generator<PeerView> {
    for (const peer of this.#peers.values()) yield peer.view()
  }

  /** The routes that this peer was sent. */
  sent(name: string): Iterable<SentRoute> {
    return this.#rib.sent(this.#keys.of(name))
  }

  /** The routes that this peer should have and cannot be sent. */
  held(name: string): Iterable<HeldRoute> {
    return this.#rib.held(this.#keys.of(name))
  }

  /** Resolves when everything was handed to the sockets of all established sessions. */
  async settled(): Promise<void> {
    for (;;) {
      const busy = [...this.#peers.values()].flatMap(({ outlet }) => (outlet?.isSettled === false ? [outlet] : []))
      if (busy.length === 0) return
      await Promise.all(busy.map((outlet) => outlet.settled()))
    }
  }

  /** Ends all sessions, each for its own reason. Resolves when their connections are closed, after at most 2 s. */
  async close(reason: (name: string) => StopReason): Promise<void> {
    this.#isClosed = true
    this.#listener.close()
    const endings = [...this.#peers.values()].map((peer) => peer.stop(reason(peer.name)))
    await Promise.all([...endings, ...this.#leaving.values()])
    this.#loop.close()
  }

  #remove(name: string, peer: SpeakerPeer, farewell: StopReason): void {
    this.#peers.delete(name)
    const ending = peer.stop(farewell) // also waits for an earlier peer with this key
    const { key } = peer
    this.#leaving.set(key, ending)
    const forget = (): unknown => this.#leaving.get(key) === ending && this.#leaving.delete(key)
    supervise('ending a BGP session', ending.then(forget))
  }

  /** Several peers may have the same address: prefers one without a session. */
  #accept(stream: PeerStream, device: string): void {
    const here = [...this.#peers.values()].filter(({ setup: { reach } }) => {
      const { dial } = reach
      const isThere = dial !== null && deviceOf(dial) === device && placeOf(dial) === stream.remote.address
      return isThere && this.#listener.admits(dial)
    })
    const inOrder = here.toSorted((a, b) => (a.name < b.name ? -1 : 1))
    const peer = inOrder.find(({ isUp }) => !isUp) ?? inOrder[0]
    if (peer) peer.accept(stream)
    else stream.destroy()
  }

  *#sendAll(): Generator<void> {
    for (const peer of this.#peers.values()) yield* peer.outlet?.run() ?? []
  }
}
