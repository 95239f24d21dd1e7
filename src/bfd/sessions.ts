// SPDX-License-Identifier: Apache-2.0
/**
 * Manages the BFD sessions with BGP peers: single-hop (RFC 5881, UDP 3784, TTL 255) and multihop (RFC 5883, UDP 4784).
 * This file decides which sessions exist and reports their transitions. fsm.ts implements each session, and the fast
 * path sends and receives packets and checks detection deadlines.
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
  /** BFD fast path. The manager owns it: it subscribes to its events and closes it. */
  reflex: BfdReflex
  clock: Clock
  /** Returns an unpredictable number in [0, 1), used to generate session discriminators. */
  random: () => number
  log: Log
  onUp(names: readonly string[]): void
  /**
   * Called once each time a session leaves Up, unless the peer disabled BFD or no BGPPeer needs the session any longer.
   * `peerIndependent` is true if the peer's forwarding continues when its BFD and BGP daemon stops (RFC 5882 §4.3).
   */
  onDown(names: readonly string[], why: string, how: Readonly<{ diag: Diag; peerIndependent: boolean }>): void
  /**
   * Called when a session went down but the peer may only have restarted BFD. The callee invokes `onBroken` if it finds
   * by other means that the path has failed.
   */
  onDoubt?(name: string, onBroken: () => void): void
}>

/**
 * Reason why a received BFD packet was dropped: it is malformed, matches no session, or may be spoofed (`unproven`).
 */
export type BfdDrop = Malformation | 'unknownSession' | 'unproven'

const RETRY_MS = 5000
/**
 * Grace period for a restarted BFD session to come Up again before it is reported as down. FRR replaces its session
 * when BGP comes up, and any implementation does so when it restarts. A system in state Down sends once per second (RFC
 * 5880 §6.8.3), so a working path is Up again after two packets from each side.
 */
const RESTART_MS = 3000
/** Minimum interval between log messages about process stalls. Stalls in between are aggregated. */
const PAUSES_EVERY_MS = 60_000
/**
 * Time for which a removed BFD session keeps sending AdminDown (RFC 5880 §6.8.16). It allows at least three packets at
 * the slow rate.
 */
const LEAVING_MS = 2500

/** Creates, reconfigures and closes the BFD sessions with BGP peers, and reports when they go up or down. */
export class BfdSessions {
  readonly #options: BfdSessionsOptions
  readonly #ports: BfdPorts
  readonly #mismatches: PortMismatchDetector
  readonly #places = new Map<string, PeerSession>()
  readonly #names = new Map<string, PeerSession>()
  readonly #drops = new Map<BfdDrop, number>()
  /** Removed sessions that are still sending AdminDown, each with the timer that closes it. */
  readonly #leaving = new Map<PeerSession, Timer>()
  /**
   * BGPPeers whose router restarted BFD and is within the grace period. Keyed by name because the session may change
   * meanwhile.
   */
  readonly #doubts = new Map<string, Readonly<{ timer: Timer; need: BfdNeed }>>()
  #retry: Timer | null = null
  #closed = false
  /** Stall time not yet logged, and the earliest monotonic time for the next log message. */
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
   * Reconciles the BFD sessions with the given configs. Unchanged sessions are left alone, and changed intervals are
   * negotiated while the session stays Up. `onUp` is not called for a BGPPeer that joins a session that is already Up;
   * use `isUp` for that.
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

  /** Returns whether the BFD session of the named BGPPeer is Up, or null if the peer has no session. */
  isUp(name: string): boolean | null {
    return this.#names.get(name)?.isUp ?? null
  }

  /**
   * Returns whether the peer has restarted BFD and will be reported as down unless its session recovers within the
   * grace period.
   */
  isInDoubt(name: string): boolean {
    return this.#doubts.has(name)
  }

  /**
   * Records that BGP with the named peer is up, which helps to recognize a replaced BFD session (see
   * `SharedBfdSession.onLivenessHint`).
   */
  bgpIsUp(name: string): void {
    this.#names.get(name)?.onSign()
  }

  *views(): Iterable<BfdView> {
    for (const peer of this.#places.values()) yield viewOf(peer, this.#mismatches.describe(peer))
  }

  /** Returns the number of dropped BFD packets since startup by reason, including those dropped by the fast path. */
  drops(): Readonly<Record<string, number>> {
    const reasons: readonly BfdDrop[] = [...MALFORMATIONS, 'unknownSession', 'unproven']
    const here = Object.fromEntries(reasons.map((drop) => [drop, this.#drops.get(drop) ?? 0]))
    return { ...here, ...this.#options.reflex.counters().dropped }
  }

  /** Ends all BFD sessions with AdminDown, so that no peer detects a failure, and closes the fast path. Idempotent. */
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
    // Close any old session to this endpoint first. Otherwise the fast path would deliver the new session's packets to
    // the one that is still sending AdminDown.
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

  /** Opens the sessions that are not open yet, and reopens those whose interface has disappeared. */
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

  /**
   * Closes sessions whose interface has disappeared, and their sockets unless other sessions use them. Sessions that
   * are Up are not passed here because they detect the loss by timeout.
   */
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
   * Returns the session to which a received packet belongs. With two sessions to one peer from different local
   * addresses, a packet without our discriminator is ambiguous, and the fast path matches it to either. Prefers the
   * session that knows the sender's discriminator, then one that has no remote discriminator yet.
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
    // Debug level is enough: a BGP session that ends as a result is logged separately.
    log.debug?.(`BFD with ${place} is down: ${why}`, { event: 'bfdDown', bgpPeers: names })
    const tell = (whom: readonly string[]) => onDown(whom, `BFD: ${why}`, { diag, peerIndependent })
    if (isRestart) for (const name of names) this.#doubt(name, need, () => tell([name]))
    else if (!isSwitchedOff) tell(names)
  }

  /**
   * Starts the grace period after a peer restarted BFD, which does not indicate a path failure if the session recovers
   * soon. Calls `reportDown` if it does not.
   */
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

  /**
   * Returns whether a restart grace period still applies after reconfiguration. It does if the BGPPeer has a session to
   * the same router and that session is not Up.
   */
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

  /**
   * Calls `callback` with the session that has the given fast path ID. Removed sessions that are still sending
   * AdminDown are skipped.
   */
  #with(id: ReflexId, act: (peer: PeerSession) => void): void {
    const peer = this.#sessionOf(id)
    if (peer) act(peer)
  }

  #sessionOf(id: ReflexId): PeerSession | undefined {
    return this.#places.values().find((peer) => peer.id === id)
  }

  /**
   * Returns whether the ID belongs to a removed session that is still sending AdminDown. Its peer may not have received
   * that yet, or may send AdminDown too.
   */
  #isLeaving(id: ReflexId | null): boolean {
    return this.#leaving.keys().some((peer) => id !== null && peer.id === id)
  }

  /** Logs process stalls with a rate limit, because a CPU-throttled node can stall ten times per second. */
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
