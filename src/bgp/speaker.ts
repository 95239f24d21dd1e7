// SPDX-License-Identifier: Apache-2.0
/**
 * Implements the BGP speaker of a node: one session per peer, and one RIB with the routes for all of them. Received
 * routes are counted and dropped, because this node does not use them for routing.
 *
 * Implemented: BGP-4 (RFC 4271, 6286, 6608, 7606, 7607), multiprotocol extensions (4760, 2545, 8950), 4-octet AS
 * numbers (6793), capabilities (5492, 9072), extended messages (8654), route refresh (2918), graceful restart (4724,
 * 8538), communities (1997, 8642, 8092), graceful shutdown (8326), Cease (4486, 9003 which obsoletes 8203, 9384 for
 * BFD), the send hold timer (9687), TCP MD5 and GTSM (2385, 5082), and route reflector clients (4456).
 *
 * Not implemented:
 * - Adj-RIB-In, Loc-RIB, the decision process (4271 §3.2, §9.1) and route reflector loop detection (4456 §8), because
 *   received routes are not used.
 * - MinRouteAdvertisementIntervalTimer (4271 §9.2.1.1), because a node that takes over must advertise its routes
 *   immediately. Changes within one event loop iteration are sent together.
 * - DelayOpen (4271 §8.1.1, optional), Idle after a failed or rejected dial, and the four-minute OPEN timeout: see
 *   fsm.ts.
 * - Replacing an established session with any new connection (4724 §4.2). The new OPEN must have the Restart bit,
 *   because otherwise the connection may be the late half of a collision (4271 §6.8). A peer that restarted without the
 *   bit can reconnect once its kernel resets our KEEPALIVE or the hold time expires; with hold time 0, once we have
 *   something to send.
 * - Preserving forwarding state during our restart (4724 §4.1), which the kernel does, and waiting for the peers'
 *   End-of-RIB before advertising, which only speakers that select routes need.
 * - Enhanced route refresh (7313, optional): a refresh is sent without markers.
 * - TCP-AO (5925): peers use TCP MD5.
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
  /** Returns a random number in [0, 1), used for timer jitter. */
  random: () => number
  /** True if this process has restarted and its predecessor may have advertised routes (Restart bit, RFC 4724). */
  restarting: boolean
  ownAddresses: OwnAddressesOf
  onEvent(event: PeerEvent): void
  /** Called with errors of the BGP listener, for logging. */
  onFault(fault: Error): void
  tookBareOpen?: Around['tookBareOpen']
  /** Optional observer that is called with every message of every peer. */
  onMessage?: Around['onMessage']
}>

const REMOVED: StopReason = { kind: 'removed', text: '' }

/** BGP speaker of one node. Maintains the sessions with all peers and advertises the routes of Services to them. */
export class BgpSpeaker {
  readonly #rib = new Rib()
  readonly #peers = new Map<string, SpeakerPeer>()
  readonly #keys = new RibKeys()
  /** Promises that resolve when the session of a removed peer is closed, by RIB key. */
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
   * Reconciles the BGP sessions with the given peers. A session continues if its configuration is unchanged or differs
   * only in runtime settings. Sessions with removed peers end with `stopReason`.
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
   * Moves the sessions of the BGPPeer `from` to the BGPPeer `to`, which must have none. The sessions continue, and keep
   * the routes set for `from` until those are set again.
   */
  rename(from: string, to: string): void {
    this.#keys.rename(from, to)
    for (const peer of [...this.#peers.values()].filter(({ name }) => bgpPeerOf(name) === from)) {
      this.#peers.delete(peer.name)
      peer.rename(to + peer.name.slice(from.length))
      this.#peers.set(peer.name, peer)
    }
  }

  /**
   * Starts accepting BGP connections, also on the VRF devices of the configured peers. Rejects with an OperationalError
   * if the default socket cannot be opened.
   */
  listen(local: SocketAddress): Promise<void> {
    return this.#listener.listen(local)
  }

  /**
   * Replaces the routes that a Service originates; an empty list removes the Service. Changes within one event loop
   * iteration are sent together.
   */
  set(service: string, routes: readonly PeerRoute[]): void {
    this.#rib.set(service, this.#keys.routes(routes))
    this.#loop.poke()
  }

  /** True if any Service originates a route, whether or not a session is established. */
  get hasRoutes(): boolean {
    return this.#rib.hasRoutes
  }

  /** Records that all Services have been planned once, which allows End-of-RIB to be sent. */
  planned(): void {
    this.#rib.setPlanned()
    this.#loop.poke()
  }

  /**
   * Starts or stops BGP graceful shutdown (RFC 8326), which makes peers prefer other routes. Applies to all peers, or
   * to the current session of `peer` if given.
   */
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

  /**
   * Handles a possible change of this node's addresses: closes connections that use a `lost` address and re-evaluates
   * all next hops.
   */
  addressesChanged(lost: ReadonlySet<string> = new Set()): void {
    for (const peer of this.#peers.values()) peer.lookAtAddresses(lost)
  }

  /**
   * Handles BFD reporting a peer as unreachable. Its session closes immediately and reconnects, unless the peer is in
   * graceful restart and its BFD is not control plane `independent` (C bit).
   */
  peerDown(name: string, why: string, independent = false): void {
    this.#peers.get(name)?.peerDown(why, independent)
  }

  /** Handles BFD reporting a peer as reachable: a session in backoff dials immediately. */
  peerUp(name: string): void {
    this.#peers.get(name)?.peerUp()
  }

  /**
   * Probes the path to a peer over the TCP connection of its BGP session. Calls `onBroken` within a second if the path
   * has failed.
   */
  probe(name: string, onBroken: () => void): void {
    this.#peers.get(name)?.probe(onBroken)
  }

  /** Yields the current status of every BGP peer. */
  *peers(): Generator<PeerView> {
    for (const peer of this.#peers.values()) yield peer.view()
  }

  /** Returns the routes that are currently advertised to the named peer. */
  sent(name: string): Iterable<SentRoute> {
    return this.#rib.sent(this.#keys.of(name))
  }

  /** Returns the routes that are intended for the named peer but cannot be advertised. */
  held(name: string): Iterable<HeldRoute> {
    return this.#rib.held(this.#keys.of(name))
  }

  /** Waits until the pending UPDATEs of all established sessions have been written to their sockets. */
  async settled(): Promise<void> {
    for (;;) {
      const busy = [...this.#peers.values()].flatMap(({ outlet }) => (outlet?.isSettled === false ? [outlet] : []))
      if (busy.length === 0) return
      await Promise.all(busy.map((outlet) => outlet.settled()))
    }
  }

  /**
   * Stops all BGP sessions, each with the reason that `reason` returns for it. Resolves when their connections are
   * closed, after at most 2 s.
   */
  async close(reason: (name: string) => StopReason): Promise<void> {
    this.#isClosed = true
    this.#listener.close()
    const endings = [...this.#peers.values()].map((peer) => peer.stop(reason(peer.name)))
    await Promise.all([...endings, ...this.#leaving.values()])
    this.#loop.close()
  }

  #remove(name: string, peer: SpeakerPeer, farewell: StopReason): void {
    this.#peers.delete(name)
    const ending = peer.stop(farewell) // This also waits for an earlier peer with the same key.
    const { key } = peer
    this.#leaving.set(key, ending)
    const forget = (): unknown => this.#leaving.get(key) === ending && this.#leaving.delete(key)
    supervise('ending a BGP session', ending.then(forget))
  }

  /**
   * Hands an inbound connection to the matching peer, or closes it if there is none. If several peers share the
   * address, prefers one without an established session.
   */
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
