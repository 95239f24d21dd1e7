// SPDX-License-Identifier: Apache-2.0
/**
 * BFD with BGP peers: RFC 5881 over one hop (UDP 3784, TTL 255), RFC 5883 over several (UDP 4784). fsm.ts runs a
 * session; the reflex sends, receives and checks deadlines. This file decides which sessions exist, and reports their
 * changes.
 */
import type { BfdArrival, BfdReflex, ReflexId } from '../lib/bfd-reflex.ts'
import type { Clock, Timer } from '../lib/clock.ts'
import { Fault } from '../lib/fault.ts'
import type { Log } from '../lib/log.ts'
import { type ControlPacket, type Diag, decode, MALFORMATIONS, type Malformation } from './codec.ts'
import { isProven } from './fsm.ts'
import { type BfdNeed, describeNeed, type SharedNeed, shareNeeds, sideOf } from './need.ts'
import { PeerSession, type PeerTurn } from './peer-session.ts'
import { PortMismatchDetector } from './port-mismatch.ts'
import { BfdPorts } from './ports.ts'
import { newDiscriminator } from './session.ts'
import { type BfdView, viewOf } from './session-view.ts'

export type { BfdNeed, BfdProfileTimers } from './need.ts'
export type { BfdView } from './session-view.ts'

export type BfdSessionsOptions = Readonly<{
  /** Belongs to this object, which listens to it and closes it. */
  reflex: BfdReflex
  clock: Clock
  /** In [0, 1), hard to guess: the discriminators that distinguish the packets of a session are random. */
  random: () => number
  log: Log
  onUp(names: readonly string[]): void
  /**
   * Called once for each time that the session was Up, unless the peer has switched BFD off or no BGPPeer needs the
   * session any more. `peerIndependent`: the peer's forwarding goes on when its BFD and BGP speaker ends (RFC 5882
   * §4.3).
   */
  onDown(names: readonly string[], why: string, how: Readonly<{ diag: Diag; peerIndependent: boolean }>): void
  /** The peer may only have restarted BFD. Whoever finds by other means that the path is broken calls `onBroken`. */
  onDoubt?(name: string, onBroken: () => void): void
}>

/** Why a packet was ignored: malformed, for none of our sessions, or possibly from a stranger. */
export type BfdDrop = Malformation | 'unknownSession' | 'unproven'

const RETRY_MS = 5000
/**
 * The time for a restarted session to come Up again before it counts as down. FRR replaces its session when BGP comes
 * up, and any speaker does so when it restarts. A side that is Down sends once a second (RFC 5880 §6.8.3), so a working
 * path is Up again after two packets from each side.
 */
const RESTART_MS = 3000
/** Pauses of this process are reported together, at most this often. */
const PAUSES_EVERY_MS = 60_000
/** RFC 5880 §6.8.16: the peer should hear AdminDown, so it is sent at least three times, at the slow rate. */
const LEAVING_MS = 2500

export class BfdSessions {
  readonly #options: BfdSessionsOptions
  readonly #ports: BfdPorts
  readonly #mismatches: PortMismatchDetector
  readonly #places = new Map<string, PeerSession>()
  readonly #names = new Map<string, PeerSession>()
  readonly #drops = new Map<BfdDrop, number>()
  /** Sessions that still send AdminDown, with the timer that closes them. */
  readonly #leaving = new Map<PeerSession, Timer>()
  /** BGPPeers whose peer has restarted BFD, until they count as down. By name, as their session may change. */
  readonly #doubts = new Map<string, Readonly<{ timer: Timer; need: BfdNeed }>>()
  #retry: Timer | null = null
  #closed = false
  /** The unreported time of pauses, and when it may be reported. */
  #pausedMs = 0
  #nextPauseMs = Number.NEGATIVE_INFINITY

  constructor(options: BfdSessionsOptions) {
    this.#options = options
    this.#ports = new BfdPorts(options.reflex)
    this.#mismatches = new PortMismatchDetector(this.#ports, options)
    options.reflex.listen({
      onPacket: (arrival) => this.#onPacket(arrival),
      onSilence: (id) => this.#with(id, (peer) => this.#tell(peer, peer.onSilence())),
      onEchoSilence: (id) => this.#with(id, (peer) => this.#tell(peer, peer.onEchoSilence())),
      onPaused: (pausedMs) => this.#onPaused(pausedMs),
    })
  }

  /**
   * Sets the sessions. Unchanged ones are not disturbed, and other intervals are negotiated while the session stays Up.
   * A BGPPeer that joins a session in state Up causes no `onUp`: see `isUp`.
   */
  configure(needs: readonly BfdNeed[]): void {
    if (this.#closed) return
    const wanted = shareNeeds(needs)
    for (const [place, peer] of this.#places) {
      if (wanted.has(place)) continue
      this.#places.delete(place)
      this.#leave(peer)
    }
    for (const [place, shared] of wanted) {
      const known = this.#places.get(place)
      if (known) this.#change(known, shared)
      else this.#places.set(place, this.#begin(shared))
    }
    this.#names.clear()
    for (const peer of this.#places.values()) for (const name of peer.shared.names) this.#names.set(name, peer)
    this.#settle([...this.#doubts.keys()].filter((name) => !this.#isStillInDoubt(name)))
    this.#openMissing()
    this.#closeUnneeded()
  }

  /** Whether the session of this BGPPeer is Up; null: it has none. */
  isUp(name: string): boolean | null {
    return this.#names.get(name)?.isUp ?? null
  }

  /** Whether the peer has restarted BFD and may still count as down because of that. */
  isInDoubt(name: string): boolean {
    return this.#doubts.has(name)
  }

  /** Tells that BGP with this peer is up: see `PeerSession.onSign`. */
  bgpIsUp(name: string): void {
    this.#names.get(name)?.onSign()
  }

  *views(): Iterable<BfdView> {
    for (const peer of this.#places.values()) yield viewOf(peer, this.#mismatches.describe(peer))
  }

  /** Ignored packets since the start, by reason, including the reflex's reasons. */
  drops(): Readonly<Record<string, number>> {
    const reasons: readonly BfdDrop[] = [...MALFORMATIONS, 'unknownSession', 'unproven']
    const here = Object.fromEntries(reasons.map((drop) => [drop, this.#drops.get(drop) ?? 0]))
    return { ...here, ...this.#options.reflex.counters().dropped }
  }

  /** Ends all sessions with AdminDown, so that no peer sees a failure, and closes the reflex. May be repeated. */
  close(): void {
    if (this.#closed) return
    this.#closed = true
    this.#retry?.cancel()
    for (const timer of this.#leaving.values()) timer.cancel()
    this.#settle([...this.#doubts.keys()])
    for (const peer of this.#places.values()) peer.end()
    this.#places.clear()
    this.#names.clear()
    this.#options.reflex.close()
  }

  #begin(shared: SharedNeed): PeerSession {
    // The reflex would give packets of the new session to the one that still sends AdminDown.
    for (const leaving of this.#leaving.keys()) {
      if (sideOf(leaving.shared.need) === sideOf(shared.need)) this.#gone(leaving)
    }
    const { reflex, clock, log, random } = this.#options
    const taken = new Set([...this.#places.values(), ...this.#leaving.keys()].map(({ localId }) => localId))
    const localId = newDiscriminator(random(), taken)
    const onNoEcho = (why: string) => {
      const message = `BFD with ${describeNeed(shared.need)} does without echoes: ${why}; control packets are watched`
      log.warn(message, { event: 'bfdNoEcho', bgpPeers: shared.names })
    }
    return new PeerSession({ reflex, clock, localId, shared, onNoEcho })
  }

  #change(peer: PeerSession, shared: SharedNeed): void {
    try {
      peer.configure(shared)
      if (peer.id !== null) peer.fault = null
    } catch (thrown) {
      if (!(thrown instanceof Fault)) throw thrown
      const { message } = thrown
      const words = `the BFD session with ${describeNeed(shared.need)} keeps its minimum TTL: ${message}`
      if (message !== peer.fault) this.#options.log.warn(words, { event: 'bfdNotChanged' })
      peer.fault = message
    }
  }

  /** Opens sessions that could not be opened, and reopens those that have lost their interface. */
  #openMissing(): void {
    this.#retry?.cancel()
    this.#retry = null
    const peers = [...this.#places.values()]
    this.#closeCutOff(peers.filter(({ isCutOff }) => isCutOff))
    for (const peer of peers) if (peer.id === null) this.#open(peer)
    if (!peers.every(({ isUp }) => isUp)) this.#tryLater()
  }

  #tryLater(): void {
    this.#retry ??= this.#options.clock.after(RETRY_MS, () => {
      this.#openMissing()
      this.#mismatches.listen([...this.#places.values()])
      this.#closeUnneeded()
    })
  }

  /** Closes their sockets, too, unless other sessions use them. Those that are Up detect the loss themselves. */
  #closeCutOff(peers: readonly PeerSession[]): void {
    if (peers.length === 0) return
    for (const peer of peers) {
      const { need, names } = peer.shared
      const message = `BFD with ${describeNeed(need)} is opened anew: the interface that it was opened on is gone`
      this.#options.log.info(message, { event: 'bfdOpenedAnew', bgpPeers: names })
      peer.close()
    }
    const open = [...this.#places.values()].filter(({ id }) => id !== null)
    this.#ports.keep([...open, ...this.#leaving.keys()].map(({ shared }) => shared.need))
  }

  #open(peer: PeerSession): boolean {
    const { log } = this.#options
    const { need, names } = peer.shared
    const about = { event: 'bfdNotOpened', bgpPeers: names }
    try {
      peer.open(this.#ports.for(need))
      if (peer.fault !== null) log.info(`BFD with ${describeNeed(need)} could be opened now`, about)
      peer.fault = null
      return true
    } catch (thrown) {
      if (!(thrown instanceof Fault)) throw thrown
      const { message: fault } = thrown
      const again = `it is tried again every ${RETRY_MS / 1000} s`
      if (fault !== peer.fault) log.warn(`BFD with ${describeNeed(need)} cannot be opened: ${fault}; ${again}`, about)
      peer.fault = fault
      return false
    }
  }

  #leave(peer: PeerSession): void {
    peer.leave()
    this.#leaving.set(
      peer,
      this.#options.clock.after(LEAVING_MS, () => {
        this.#gone(peer)
        this.#closeUnneeded()
      }),
    )
  }

  #gone(peer: PeerSession): void {
    this.#leaving.get(peer)?.cancel()
    this.#leaving.delete(peer)
    peer.close()
  }

  #closeUnneeded(): void {
    const peers = [...this.#places.values()]
    const needs = [...peers, ...this.#leaving.keys()].map(({ shared }) => shared.need)
    this.#ports.keep(needs, this.#mismatches.listWatched(peers))
  }

  #onPacket(arrival: BfdArrival): void {
    const { session, bytes } = arrival
    const packet = decode(bytes)
    if ('malformed' in packet) return this.#drop(packet.malformed)
    const told = session === null ? undefined : this.#sessionOf(session)
    if (!told) this.#mismatches.record(arrival, this.#places.values())
    if (!told) return this.#isLeaving(session) ? undefined : this.#drop('unknownSession')
    const peer = this.#meant(told, packet)
    if (!isProven(peer.session, packet)) {
      if (packet.state !== 'AdminDown' && packet.diag === 'none') peer.onSign()
      return this.#drop('unproven')
    }
    this.#tell(peer, peer.onPacket(packet, bytes))
  }

  /**
   * With two sessions to one peer, from two addresses of ours, a packet without our discriminator may be for either,
   * and the reflex gives it to one of them. It belongs to the session that knows the sender, else to one that knows no
   * peer yet.
   */
  #meant(told: PeerSession, packet: ControlPacket): PeerSession {
    if (packet.yourId !== 0 || told.session.remoteId === packet.myId) return told
    const side = sideOf(told.shared.need)
    const all = [...this.#places.values()].filter(({ shared }) => sideOf(shared.need) === side)
    const known = all.find(({ session }) => session.remoteId === packet.myId)
    return known ?? (told.session.remoteId === 0 ? told : (all.find(({ session }) => session.remoteId === 0) ?? told))
  }

  #tell(peer: PeerSession, turn: PeerTurn | null): void {
    if (!turn) return
    const { names, need } = peer.shared
    const { log, onUp, onDown } = this.#options
    const place = describeNeed(need)
    if (turn.type === 'up') {
      this.#settle(names)
      log.debug?.(`BFD with ${place} is up`, { event: 'bfdUp', bgpPeers: names })
      onUp(names)
      return
    }
    this.#tryLater()
    const { why, diag, isSwitchedOff, isRestart, peerIndependent } = turn
    // If this ends a BGP session, that is a line of its own.
    log.debug?.(`BFD with ${place} is down: ${why}`, { event: 'bfdDown', bgpPeers: names })
    const tell = (whom: readonly string[]) => onDown(whom, `BFD: ${why}`, { diag, peerIndependent })
    if (isRestart) for (const name of names) this.#doubt(name, need, () => tell([name]))
    else if (!isSwitchedOff) tell(names)
  }

  /** A restarted session says nothing about the path if it comes Up soon. `tell` is called if it does not. */
  #doubt(name: string, need: BfdNeed, tell: () => void): void {
    const late = () => {
      if (this.#doubts.get(name) !== doubt) return
      this.#settle([name])
      tell()
    }
    const doubt = { timer: this.#options.clock.after(RESTART_MS, late), need }
    this.#settle([name])
    this.#doubts.set(name, doubt)
    this.#options.onDoubt?.(name, late)
  }

  /** A doubt remains if another session leads to the same router. It ends without a session, or with one that is Up. */
  #isStillInDoubt(name: string): boolean {
    const [before, now] = [this.#doubts.get(name)?.need, this.#names.get(name)]
    if (!before || !now || now.isUp) return false
    const { address, device } = now.shared.need
    return address === before.address && device === before.device
  }

  #settle(names: readonly string[]): void {
    for (const name of names) {
      this.#doubts.get(name)?.timer.cancel()
      this.#doubts.delete(name)
    }
  }

  /** Sessions that still send AdminDown get no more events. */
  #with(id: ReflexId, act: (peer: PeerSession) => void): void {
    const peer = this.#sessionOf(id)
    if (peer) act(peer)
  }

  #sessionOf(id: ReflexId): PeerSession | undefined {
    return this.#places.values().find((peer) => peer.id === id)
  }

  /** Whether the session still sends AdminDown: its peer may not have heard it yet, or may send AdminDown, too. */
  #isLeaving(id: ReflexId | null): boolean {
    return this.#leaving.keys().some((peer) => id !== null && peer.id === id)
  }

  /** On a node with a part of a processor there may be ten pauses a second. */
  #onPaused(pausedMs: number): void {
    const { clock, log } = this.#options
    this.#pausedMs += pausedMs
    if (clock.monotonicMs() < this.#nextPauseMs) return
    log.warn(`BFD did not come to run for ${this.#pausedMs} ms; no peer is taken for down by that`, {
      event: 'bfdPaused',
    })
    this.#pausedMs = 0
    this.#nextPauseMs = clock.monotonicMs() + PAUSES_EVERY_MS
  }

  #drop(reason: BfdDrop): void {
    this.#drops.set(reason, (this.#drops.get(reason) ?? 0) + 1)
  }
}
