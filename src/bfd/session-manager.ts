// SPDX-License-Identifier: Apache-2.0
/**
 * Manages the BFD sessions with BGP peers: single-hop (RFC 5881, UDP 3784, TTL 255) and multihop (RFC 5883, UDP 4784).
 *
 * This file decides which sessions exist and reports their transitions. fsm.ts implements each session, and a native
 * thread (the fast path) sends and receives packets and checks detection deadlines.
 */

import type { Clock, Timer } from '../lib/clock.ts'
import { OperationalError } from '../lib/errors.ts'
import type { Log } from '../lib/log.ts'
import type { BfdFastPath, BfdReceivedPacket, FastPathId } from '../net/bfd-fast-path.ts'
import {
  type BfdControlPacket,
  type BfdDiagnostic,
  decodeControlPacket,
  MALFORMED_PACKET_REASONS,
  type MalformedPacketReason,
} from './codec.ts'
import { passesBfdSpoofingCheck } from './fsm.ts'
import { OldBfdSessionTracker } from './old-session-tracker.ts'
import { BfdPortMismatchDetector } from './port-mismatch.ts'
import {
  type BfdSessionConfig,
  describeBfdPeer,
  formatRemoteEndpointKey,
  groupConfigsBySession,
  type SharedBfdConfig,
} from './session-config.ts'
import { allocateDiscriminator } from './session-runner.ts'
import { type BfdSessionStatus, buildBfdSessionStatus } from './session-status.ts'
import { type BfdSessionTransition, SharedBfdSession } from './shared-session.ts'
import { BfdSocketPool } from './socket-pool.ts'

export type { BfdProfileTimers, BfdSessionConfig } from './session-config.ts'
export type { BfdSessionStatus } from './session-status.ts'

export type BfdSessionManagerOptions = Readonly<{
  /** BFD fast path. The manager subscribes to its events and is responsible for closing it. */
  fastPath: BfdFastPath
  clock: Clock
  /** Returns an unpredictable number in [0, 1), used to generate session discriminators. */
  random: () => number
  log: Log
  onUp(names: readonly string[]): void
  /**
   * Called once each time a session leaves Up, unless the peer disabled BFD or no BGPPeer needs the session any longer.
   * `peerIndependent` is true if the peer's forwarding continues when its BFD and BGP daemon stops (RFC 5882 §4.3).
   */
  onDown(
    names: readonly string[],
    reason: string,
    how: Readonly<{ diag: BfdDiagnostic; peerIndependent: boolean }>,
  ): void
  /**
   * Called when a session went down but the peer may only have restarted BFD. The callee invokes `onBroken` if it finds
   * by other means that the path has failed.
   */
  onPeerRestart?(name: string, onBroken: () => void): void
  /** Called when `mayHaveOldSession` has become false for a peer. */
  onOldSessionGone?: () => void
}>

/**
 * Reason why a received BFD packet was dropped: it is malformed, matches no session, or may be spoofed (`authFailed`).
 */
export type BfdDropReason = MalformedPacketReason | 'unknownSession' | 'authFailed'

const RETRY_MS = 5000
/**
 * Grace period for a restarted BFD session to come Up again before it is reported as down. FRR replaces its session
 * when BGP comes up, and every implementation replaces its sessions when it restarts. A system in state Down sends once
 * per second (RFC 5880 §6.8.3), so a working path is Up again after two packets from each side.
 */
const RESTART_GRACE_MS = 3000
/** Minimum interval between log messages about process stalls. Stalls in between are aggregated. */
const STALL_LOG_INTERVAL_MS = 60_000
/**
 * Time for which a removed BFD session keeps sending AdminDown (RFC 5880 §6.8.16). It allows at least three packets at
 * the slow rate.
 */
const ADMIN_DOWN_LINGER_MS = 2500

/** Creates, reconfigures and closes the BFD sessions with BGP peers, and reports when they go up or down. */
export class BfdSessionManager {
  readonly #options: BfdSessionManagerOptions
  readonly #sockets: BfdSocketPool
  readonly #mismatches: BfdPortMismatchDetector
  readonly #oldSessions: OldBfdSessionTracker
  readonly #sessionsByKey = new Map<string, SharedBfdSession>()
  readonly #sessionsByPeerName = new Map<string, SharedBfdSession>()
  readonly #drops = new Map<BfdDropReason, number>()
  /** Removed sessions that are still sending AdminDown, each with the timer that closes it. */
  readonly #closing = new Map<SharedBfdSession, Timer>()
  /**
   * BGPPeers whose router restarted BFD and is within the grace period. Keyed by name because the session may change
   * meanwhile.
   */
  readonly #pendingRestarts = new Map<string, Readonly<{ timer: Timer; config: BfdSessionConfig; expire(): void }>>()
  #retry: Timer | null = null
  #closed = false
  /** Stall time that has not been logged yet. */
  #unreportedStallMs = 0
  /** Earliest monotonic time for the next log message about a stall. */
  #nextStallLogMs = Number.NEGATIVE_INFINITY

  constructor(options: BfdSessionManagerOptions) {
    this.#options = options
    this.#sockets = new BfdSocketPool(options.fastPath)
    this.#mismatches = new BfdPortMismatchDetector(this.#sockets, options)
    this.#oldSessions = new OldBfdSessionTracker(options.clock, options.onOldSessionGone)
    options.fastPath.listen({
      onPacket: (arrival) => this.#onPacket(arrival),
      onDetectionTimeout: (id) => this.#withSession(id, (peer) => this.#reportTransition(peer, peer.onDetectTimeout())),
      onEchoTimeout: (id) => this.#withSession(id, (peer) => this.#reportTransition(peer, peer.onEchoTimeout())),
      onPaused: (pausedMs) => this.#onPaused(pausedMs),
    })
  }

  /**
   * Reconciles the BFD sessions with the given configs. Unchanged sessions are left alone, and changed intervals are
   * negotiated while the session stays Up. `onUp` is not called for a BGPPeer that joins a session that is already Up;
   * use `isUp` for that.
   */
  configure(configs: readonly BfdSessionConfig[]): void {
    if (this.#closed) return

    const desired = groupConfigsBySession(configs)
    for (const [key, peer] of this.#sessionsByKey) {
      if (desired.has(key)) continue
      this.#sessionsByKey.delete(key)
      this.#beginClose(peer)
    }

    for (const [key, shared] of desired) {
      const existing = this.#sessionsByKey.get(key)
      if (existing) this.#reconfigure(existing, shared)
      else this.#sessionsByKey.set(key, this.#createSession(shared))
    }

    this.#sessionsByPeerName.clear()
    for (const peer of this.#sessionsByKey.values()) {
      for (const name of peer.shared.names) this.#sessionsByPeerName.set(name, peer)
    }

    const obsoleteRestarts = [...this.#pendingRestarts.keys()].filter((name) => !this.#isRestartGraceValid(name))
    this.#cancelRestartGrace(obsoleteRestarts)
    this.#openMissing()
    this.#closeUnneeded()
  }

  /** Returns whether the BFD session of the named BGPPeer is Up, or null if the peer has no session. */
  isUp(name: string): boolean | null {
    return this.#sessionsByPeerName.get(name)?.isUp ?? null
  }

  /** Returns whether the named BGPPeer's router may still have the BFD session of this node's previous speaker. */
  mayHaveOldSession(name: string): boolean {
    const peer = this.#sessionsByPeerName.get(name)
    return peer !== undefined && this.#oldSessions.has(peer)
  }

  /**
   * Returns whether the peer has restarted BFD and will be reported as down unless its session recovers within the
   * grace period.
   */
  isInRestartGrace(name: string): boolean {
    return this.#pendingRestarts.has(name)
  }

  /**
   * Records that BGP with the named peer is up, which helps to recognize a replaced BFD session (see
   * `SharedBfdSession.onLivenessHint`).
   */
  onBgpUp(name: string): void {
    this.#sessionsByPeerName.get(name)?.onLivenessHint()
  }

  *listStatuses(): Iterable<BfdSessionStatus> {
    for (const peer of this.#sessionsByKey.values()) yield buildBfdSessionStatus(peer, this.#mismatches.describe(peer))
  }

  /** Returns the number of dropped BFD packets since startup by reason, including those dropped by the fast path. */
  getDropCounts(): Readonly<Record<string, number>> {
    const reasons: readonly BfdDropReason[] = [...MALFORMED_PACKET_REASONS, 'unknownSession', 'authFailed']
    const counts = Object.fromEntries(reasons.map((drop) => [drop, this.#drops.get(drop) ?? 0]))
    return { ...counts, ...this.#options.fastPath.counters().dropped }
  }

  /** Ends all BFD sessions with AdminDown, so that no peer detects a failure, and closes the fast path. Idempotent. */
  close(): void {
    if (this.#closed) return
    this.#closed = true

    this.#retry?.cancel()
    this.#oldSessions.close()
    for (const timer of this.#closing.values()) timer.cancel()
    this.#cancelRestartGrace([...this.#pendingRestarts.keys()])

    for (const peer of this.#sessionsByKey.values()) peer.shutdown()
    this.#sessionsByKey.clear()
    this.#sessionsByPeerName.clear()
    this.#options.fastPath.close()
  }

  #createSession(shared: SharedBfdConfig): SharedBfdSession {
    // Close any old session to this endpoint first. Otherwise the fast path would deliver the new session's packets to
    // the one that is still sending AdminDown.
    for (const closing of this.#closing.keys()) {
      if (formatRemoteEndpointKey(closing.shared.config) === formatRemoteEndpointKey(shared.config)) {
        this.#finishClose(closing)
      }
    }

    const { fastPath, clock, log, random } = this.#options
    const inUse = new Set([...this.#sessionsByKey.values(), ...this.#closing.keys()].map(({ localId }) => localId))
    const localId = allocateDiscriminator(random(), inUse)

    const onEchoUnavailable = (reason: string) => {
      const message = `BFD echo with ${describeBfdPeer(shared.config)} is disabled: ${reason}; using control packets for failure detection`
      log.warn(message, { event: 'bfdNoEcho', bgpPeers: shared.names })
    }
    const peer = new SharedBfdSession({ fastPath, clock, localId, shared, onEchoUnavailable })

    this.#oldSessions.expectPacket(peer)
    return peer
  }

  /** Applies a new configuration to an existing session. A failure is logged unless it repeats the previous error. */
  #reconfigure(peer: SharedBfdSession, shared: SharedBfdConfig): void {
    try {
      peer.configure(shared)

      // A session that is not open keeps the error that prevented it from opening.
      if (peer.isOpen) peer.lastError = null
    } catch (error) {
      if (!(error instanceof OperationalError)) throw error
      const { message } = error
      const warning = `cannot change the minimum TTL of the BFD session with ${describeBfdPeer(shared.config)}: ${message}`
      if (message !== peer.lastError) this.#options.log.warn(warning, { event: 'bfdNotChanged' })
      peer.lastError = message
    }
  }

  /** Opens the sessions that are not open yet, and reopens those whose interface has disappeared. */
  #openMissing(): void {
    this.#retry?.cancel()
    this.#retry = null

    const peers = [...this.#sessionsByKey.values()]
    this.#closeOnLostInterface(peers.filter(({ hasLostInterface }) => hasLostInterface))
    for (const peer of peers) {
      if (!peer.isOpen) this.#open(peer)
    }

    // Check again later while any session is not Up. Such a session may have failed to open, its interface may
    // disappear, or its peer may be sending to the other BFD port.
    if (!peers.every(({ isUp }) => isUp)) this.#scheduleRetry()
  }

  #scheduleRetry(): void {
    this.#retry ??= this.#options.clock.after(RETRY_MS, () => {
      this.#openMissing()
      this.#mismatches.listen([...this.#sessionsByKey.values()])
      this.#closeUnneeded()
    })
  }

  /**
   * Closes sessions whose interface has disappeared, and their sockets unless other sessions use them. Sessions that
   * are Up are not passed here because they detect the loss by timeout.
   */
  #closeOnLostInterface(peers: readonly SharedBfdSession[]): void {
    if (peers.length === 0) return

    for (const peer of peers) {
      const { config, names } = peer.shared
      const message = `reopening the BFD session with ${describeBfdPeer(config)}: its interface was removed`
      this.#options.log.info(message, { event: 'bfdReopened', bgpPeers: names })
      peer.close()
    }

    const open = [...this.#sessionsByKey.values()].filter(({ isOpen }) => isOpen)
    this.#sockets.closeUnused([...open, ...this.#closing.keys()].map(({ shared }) => shared.config))
  }

  #open(peer: SharedBfdSession): void {
    const { log } = this.#options
    const { config, names } = peer.shared
    const logFields = { event: 'bfdNotOpened', bgpPeers: names }

    try {
      peer.open(this.#sockets.getOrOpen(config))
      if (peer.lastError !== null) {
        log.info(`opened the BFD session with ${describeBfdPeer(config)} after an earlier failure`, logFields)
      }
      peer.lastError = null
    } catch (error) {
      if (!(error instanceof OperationalError)) throw error
      const { message: errorMessage } = error
      const retryHint = `retrying every ${RETRY_MS / 1000} s`
      if (errorMessage !== peer.lastError) {
        log.warn(
          `cannot open the BFD session with ${describeBfdPeer(config)}: ${errorMessage}; ${retryHint}`,
          logFields,
        )
      }
      peer.lastError = errorMessage
    }
  }

  #beginClose(peer: SharedBfdSession): void {
    peer.signalAdminDown()

    const timer = this.#options.clock.after(ADMIN_DOWN_LINGER_MS, () => {
      this.#finishClose(peer)
      this.#closeUnneeded()
    })
    this.#closing.set(peer, timer)
  }

  #finishClose(peer: SharedBfdSession): void {
    this.#closing.get(peer)?.cancel()
    this.#closing.delete(peer)
    peer.close()
  }

  #closeUnneeded(): void {
    const peers = [...this.#sessionsByKey.values()]
    const configs = [...peers, ...this.#closing.keys()].map(({ shared }) => shared.config)
    this.#sockets.closeUnused(configs, this.#mismatches.listMonitored(peers))
  }

  /** Passes a received control packet to its session, or counts it as dropped. */
  #onPacket(arrival: BfdReceivedPacket): void {
    const { session: fastPathId, bytes } = arrival
    const packet = decodeControlPacket(bytes)
    if ('malformed' in packet) {
      this.#drop(packet.malformed)
      return
    }

    // The ID is null if the fast path has found no session for the packet.
    const matched = fastPathId === null ? undefined : this.#findSession(fastPathId)
    if (!matched) {
      this.#mismatches.record(arrival, this.#sessionsByKey.values())
      if (packet.state === 'Up') this.#onOldSessionPacket(arrival, packet)
      if (!this.#isClosing(fastPathId)) this.#drop('unknownSession')
      return
    }

    const peer = this.#resolveSession(matched, packet)
    if (!passesBfdSpoofingCheck(peer.session, packet)) {
      // A peer that has restarted BFD sends packets that fail this check, because its new session does not know our
      // discriminator. The packet is dropped, but it is recorded as a hint that the peer is alive. If our session then
      // goes down, the hint makes the loss count as a restart of the peer.
      const mayBeFromNewSession = packet.state !== 'AdminDown' && packet.diag === 'none'
      if (mayBeFromNewSession) peer.onLivenessHint()
      this.#drop('authFailed')
      return
    }

    this.#reportTransition(peer, peer.onPacket(packet, bytes))
  }

  /** Handles a packet in state Up for an unknown session, which shows that its sender still has the old session. */
  #onOldSessionPacket({ from }: BfdReceivedPacket, { desiredMinTxUs }: BfdControlPacket): void {
    const [sender] = from.address.split('%', 1) // Strips the zone of a link-local address.
    for (const peer of this.#sessionsByKey.values()) {
      if (peer.shared.config.address === sender) this.#oldSessions.expectPacket(peer, desiredMinTxUs)
    }
  }

  /**
   * Returns the session to which a received packet belongs.
   *
   * There may be two sessions to one peer from different local addresses. A packet without our discriminator is then
   * ambiguous, and the fast path may have matched it to either session. The first choice is the session that knows the
   * sender's discriminator. The second choice is a session that has no remote discriminator yet.
   */
  #resolveSession(matched: SharedBfdSession, packet: BfdControlPacket): SharedBfdSession {
    const hasOurDiscriminator = packet.yourId !== 0
    if (hasOurDiscriminator) return matched

    const knowsSender = ({ session }: SharedBfdSession) => session.remoteId === packet.myId
    if (knowsSender(matched)) return matched

    const endpointKey = formatRemoteEndpointKey(matched.shared.config)
    const candidates = [...this.#sessionsByKey.values()].filter(
      ({ shared }) => formatRemoteEndpointKey(shared.config) === endpointKey,
    )

    const existing = candidates.find(knowsSender)
    if (existing) return existing
    if (hasNoRemoteDiscriminator(matched)) return matched
    return candidates.find(hasNoRemoteDiscriminator) ?? matched
  }

  /**
   * Reports that a session has entered or left Up. `transition` is null if it has done neither. If the peer seems to
   * have restarted BFD, the loss is reported only after a grace period. The peer's AdminDown is not reported as a loss,
   * because it does not indicate a path failure (RFC 5882 §3.2).
   */
  #reportTransition(peer: SharedBfdSession, transition: BfdSessionTransition | null): void {
    if (!transition) return

    const { names, config } = peer.shared
    const { log, onUp, onDown } = this.#options
    const peerLabel = describeBfdPeer(config)
    if (transition.type === 'up') {
      this.#cancelRestartGrace(names)
      log.debug?.(`BFD with ${peerLabel} is up`, { event: 'bfdUp', bgpPeers: names })
      onUp(names)
      return
    }

    this.#scheduleRetry()
    const { reason, diag, isAdminDown, isRestart, peerIndependent } = transition
    // Debug level is enough: a BGP session that ends as a result is logged separately.
    log.debug?.(`BFD with ${peerLabel} is down: ${reason}`, { event: 'bfdDown', bgpPeers: names })

    const reportDown = (peerNames: readonly string[]) => onDown(peerNames, `BFD: ${reason}`, { diag, peerIndependent })
    if (isRestart) {
      for (const name of names) this.#startRestartGrace(name, config, () => reportDown([name]))
    } else if (!isAdminDown) {
      reportDown(names)
    }
  }

  /**
   * Starts the grace period after a peer restarted BFD. A restart does not indicate a path failure if the session
   * recovers soon. Calls `reportDown` if the session does not recover in time, or earlier if the `onPeerRestart`
   * callback finds that the path has failed.
   */
  #startRestartGrace(name: string, config: BfdSessionConfig, reportDown: () => void): void {
    const expire = () => {
      // `onPeerRestart` may report a failure late, when this grace period has already ended or been replaced.
      const isCurrentGracePeriod = this.#pendingRestarts.get(name)?.expire === expire
      if (!isCurrentGracePeriod) return

      this.#cancelRestartGrace([name])
      reportDown()
    }

    this.#cancelRestartGrace([name])
    const timer = this.#options.clock.after(RESTART_GRACE_MS, expire)
    this.#pendingRestarts.set(name, { timer, config, expire })
    this.#options.onPeerRestart?.(name, expire)
  }

  /**
   * Returns whether a restart grace period still applies after reconfiguration. It does if the BGPPeer has a session to
   * the same router and that session is not Up.
   */
  #isRestartGraceValid(name: string): boolean {
    const before = this.#pendingRestarts.get(name)?.config
    const current = this.#sessionsByPeerName.get(name)
    if (!before || !current || current.isUp) return false

    const { address, device } = current.shared.config
    return address === before.address && device === before.device
  }

  #cancelRestartGrace(names: readonly string[]): void {
    for (const name of names) {
      this.#pendingRestarts.get(name)?.timer.cancel()
      this.#pendingRestarts.delete(name)
    }
  }

  /**
   * Calls `callback` with the session that has the given fast path ID. Removed sessions that are still sending
   * AdminDown are skipped.
   */
  #withSession(id: FastPathId, callback: (peer: SharedBfdSession) => void): void {
    const peer = this.#findSession(id)
    if (peer) callback(peer)
  }

  #findSession(id: FastPathId): SharedBfdSession | undefined {
    return this.#sessionsByKey.values().find((peer) => peer.id === id)
  }

  /**
   * Returns whether the ID belongs to a removed session that is still sending AdminDown. Packets for such a session are
   * expected, because its peer might not have received the AdminDown yet, or might be sending AdminDown too.
   */
  #isClosing(id: FastPathId | null): boolean {
    return this.#closing.keys().some((peer) => id !== null && peer.id === id)
  }

  /** Logs process stalls with a rate limit, because a CPU-throttled node can stall ten times per second. */
  #onPaused(pausedMs: number): void {
    const { clock, log } = this.#options
    this.#unreportedStallMs += pausedMs
    if (clock.monotonicMs() < this.#nextStallLogMs) return

    const message = `BFD processing stalled for ${this.#unreportedStallMs} ms; no session is marked down because of the stall`
    log.warn(message, { event: 'bfdStalled' })

    this.#unreportedStallMs = 0
    this.#nextStallLogMs = clock.monotonicMs() + STALL_LOG_INTERVAL_MS
  }

  #drop(reason: BfdDropReason): void {
    this.#drops.set(reason, (this.#drops.get(reason) ?? 0) + 1)
  }
}

function hasNoRemoteDiscriminator({ session }: SharedBfdSession): boolean {
  return session.remoteId === 0
}
