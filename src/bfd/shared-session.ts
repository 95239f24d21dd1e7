// SPDX-License-Identifier: Apache-2.0
/**
 * Implements one BFD session that is shared by all BGP peers with the same address, and classifies its Up and Down
 * transitions.
 */

import { isDeepStrictEqual } from 'node:util'
import type { Clock } from '../lib/clock.ts'
import type { BfdFastPath, BfdFastPathPeer, FastPathId } from '../net/bfd-fast-path.ts'
import type { BfdControlPacket, BfdDiagnostic } from './codec.ts'
import { createInitialBfdState } from './fsm.ts'
import { getMinReceiveTtl, type SharedBfdConfig, toFsmSettings } from './session-config.ts'
import { BfdSessionRunner } from './session-runner.ts'
import { getBfdPort } from './socket-pool.ts'
import type { BfdStateVariables } from './state-variables.ts'
import { computeDetectionTimeUs, computeEchoTimers } from './timing.ts'

/** Transition of a BFD session into or out of state Up. */
export type BfdSessionTransition =
  | Readonly<{ type: 'up' }>
  | Readonly<{
      type: 'down'
      reason: string
      diag: BfdDiagnostic
      /** True if the peer signaled AdminDown, which does not indicate a path failure (RFC 5882 §3.2). */
      isAdminDown: boolean
      /**
       * True if the peer's BFD probably restarted: it replaced the session, or it stopped sending although it appears
       * to be alive.
       */
      isRestart: boolean
      /** The peer's Control Plane Independent (C) bit: its forwarding continues when its BFD and BGP daemon stops. */
      peerIndependent: boolean
    }>

/** Transition history of a BFD session, reported in status output together with its state variables. */
export type BfdSessionHistory = {
  /** Time at which the current state was entered, in milliseconds since the Unix epoch. */
  sinceMs: number
  /** Number of transitions to Up. */
  upEvents: number
  /** Number of transitions out of Up, including those caused by the peer's AdminDown. */
  downEvents: number
  /** Reason and time of the most recent transition out of Up, or null if there was none. */
  lastDown: Readonly<{ reason: string; atMs: number }> | null
}

type SharedSessionOptions = Readonly<{
  fastPath: BfdFastPath
  clock: Clock
  localId: number
  shared: SharedBfdConfig
  /**
   * Called when the echo function is configured but does not work, so that detection relies on control packets only.
   */
  onEchoUnavailable(reason: string): void
}>

/**
 * BFD session shared by all BGP peers with the same address. Tracks its Up and Down history and detects BFD restarts of
 * the peer.
 */
export class SharedBfdSession {
  readonly localId: number
  readonly #options: SharedSessionOptions
  #shared: SharedBfdConfig
  #running: BfdSessionRunner | null = null
  /** Minimum TTL currently configured in the fast path. */
  #minTtl = 0
  readonly history: BfdSessionHistory
  /** Value of the received echo counter when the session came Up. */
  #echoesAtUp = 0
  /** Value of the received control packet counter at the last independent hint that the peer is alive. */
  #packetsAtLivenessHint = -1
  /** Last reported error from opening or reconfiguring the session, or null. */
  lastError: string | null = null

  constructor(options: SharedSessionOptions) {
    this.#options = options
    this.localId = options.localId
    this.#shared = options.shared
    this.history = { sinceMs: options.clock.wallMs(), upEvents: 0, downEvents: 0, lastDown: null }
  }

  get shared(): SharedBfdConfig {
    return this.#shared
  }

  get isOpen(): boolean {
    return this.#running !== null
  }

  get isUp(): boolean {
    return this.#running?.session.state === 'Up'
  }

  /** Session ID in the fast path, or null if the session is not open yet. */
  get id(): FastPathId | null {
    return this.#running?.id ?? null
  }

  /**
   * True if the session is down and cannot recover because its interface is gone (see `BfdFastPath.isDeviceDeleted`). A
   * session that is Up detects the loss by timeout.
   */
  get hasLostInterface(): boolean {
    return this.#running !== null && !this.isUp && this.#options.fastPath.isDeviceDeleted(this.#running.id)
  }

  get session(): BfdStateVariables {
    const { timers, role } = toFsmSettings(this.#shared.config)
    return this.#running?.session ?? createInitialBfdState(this.localId, timers, role)
  }

  get counters(): ReturnType<BfdFastPath['sessionCounters']> {
    return this.#running?.counters() ?? { controlIn: 0, controlOut: 0, echoIn: 0, echoOut: 0, looped: 0 }
  }

  /**
   * Opens the BFD session on a socket and starts transmitting, unless the session is passive. Throws an
   * OperationalError on network errors.
   */
  open(socket: FastPathId): void {
    const initial = this.session
    this.#minTtl = getMinReceiveTtl(this.#shared.config)
    this.#running = new BfdSessionRunner({ ...this.#options, socket, peer: this.#buildPeerOptions(), initial })
  }

  /**
   * Applies a new configuration to the BFD session. Throws an OperationalError on network errors, in which case the
   * settings that could not be changed keep their old values.
   */
  configure(shared: SharedBfdConfig): void {
    const before = toFsmSettings(this.#shared.config)
    this.#shared = shared
    const { timers, role } = toFsmSettings(shared.config)
    if (!this.#running) return

    const hasChanged = !isDeepStrictEqual(before, { timers, role })
    if (hasChanged) this.#running.dispatch({ type: 'configure', timers, role })

    const minTtl = getMinReceiveTtl(shared.config)
    if (minTtl === this.#minTtl) return

    // The fast path takes the minimum TTL only when a session is opened. Reopening also resets the packet counters.
    this.#running.reopen(this.#buildPeerOptions())
    this.#minTtl = minTtl
    this.#echoesAtUp = 0
  }

  onPacket(packet: BfdControlPacket, bytes: Uint8Array): BfdSessionTransition | null {
    return this.#applyAndDetectTransition((running) => running.receive(packet, bytes))
  }

  /**
   * Records a hint that the peer is alive: BGP came up, or a packet arrived that may belong to a new BFD session of the
   * peer. If this session then receives nothing more, or only a Down, the peer has probably replaced its session.
   */
  onLivenessHint(): void {
    this.#packetsAtLivenessHint = this.counters.controlIn
  }

  onDetectTimeout(): BfdSessionTransition | null {
    return this.#applyAndDetectTransition((running) => running.dispatch({ type: 'detectExpired' }))
  }

  /**
   * Handles an echo timeout. If no echo packet has ever returned, the peer advertises echo support without looping
   * packets back, which is not a path failure.
   */
  onEchoTimeout(): BfdSessionTransition | null {
    const neverReturned = this.counters.echoIn === this.#echoesAtUp
    if (neverReturned && this.isUp) this.#options.onEchoUnavailable('the peer does not loop echo packets back')
    return this.#applyAndDetectTransition((running) => running.dispatch({ type: 'echoExpired', neverReturned }))
  }

  /** Signals AdminDown to the peer, immediately and in the periodic packets until the session is closed. */
  signalAdminDown(): void {
    this.#running?.dispatch({ type: 'admin', enabled: false })
  }

  /** Signals AdminDown to the peer and closes the BFD session immediately. */
  shutdown(): void {
    this.#running?.shutdown()
    this.#running = null
  }

  close(): void {
    this.#running?.close()
    this.#running = null
  }

  #buildPeerOptions(): BfdFastPathPeer {
    const { config } = this.#shared
    // A single-hop session uses its interface. A multihop session has none and uses its VRF device, if any.
    const device = config.link ?? config.device

    return {
      to: { address: config.address, port: getBfdPort(config) },
      // Null accepts any source port. RFC 5881 §4 requires one from 49152 to 65535, but not all peers comply.
      remotePort: null,
      discriminator: this.localId,
      minTtl: getMinReceiveTtl(config),
      source: { address: config.local },
      ...(device === null ? {} : { device }),
    }
  }

  /**
   * Runs `apply`, which passes an event to the state machine, and records any state change in the history. Returns the
   * transition if the session entered or left Up, and null otherwise.
   */
  #applyAndDetectTransition(apply: (running: BfdSessionRunner) => void): BfdSessionTransition | null {
    const running = this.#running
    if (!running) return null

    // The event may send a packet, and the fast path can count the peer's answer before `apply` has returned.
    const { controlIn } = this.counters
    const before = running.session
    apply(running)
    const after = running.session
    if (after.state === before.state) return null

    this.history.sinceMs = this.#options.clock.wallMs()
    if (after.state === 'Up') return this.#recordUp()
    return before.state === 'Up' ? this.#recordDown(before, after, controlIn) : null
  }

  #recordUp(): BfdSessionTransition {
    this.history.upEvents++
    this.#echoesAtUp = this.counters.echoIn
    return { type: 'up' }
  }

  /** Records that the session has left Up, and determines whether the peer disabled BFD or probably restarted it. */
  #recordDown(before: BfdStateVariables, after: BfdStateVariables, controlIn: number): BfdSessionTransition {
    this.history.downEvents++
    const reason = describeDownReason(before, after)
    this.history.lastDown = { reason, atMs: this.history.sinceMs }

    const peerIndependent = before.remote?.controlPlaneIndependent ?? false
    const isSignaled = after.diag === 'neighborDown'
    const isAdminDown = isSignaled && after.remoteState === 'AdminDown'

    // The peer reports Neighbor Signaled Session Down although we never signaled Down. FRR does this when it replaces a
    // session.
    const isUnsolicitedDown = isSignaled && after.remoteState === 'Down' && after.remote?.diag === 'neighborDown'

    // A second indication of a replaced session is silence after a liveness hint. The peer has shown that it is alive,
    // for example by bringing BGP up, but this session has received no packet since then. The packet that signaled Down
    // does not count.
    const packetsBeforeDown = isSignaled ? controlIn - 1 : controlIn
    const isSilentSinceLivenessHint = this.#packetsAtLivenessHint === packetsBeforeDown
    const isRestart = isUnsolicitedDown || isSilentSinceLivenessHint

    return { type: 'down', reason, diag: after.diag, isAdminDown, isRestart, peerIndependent }
  }
}

const DIAGNOSTIC_NAMES: Readonly<Record<BfdDiagnostic, string>> = {
  none: 'No Diagnostic',
  timeExpired: 'Control Detection Time Expired',
  echoFailed: 'Echo Function Failed',
  neighborDown: 'Neighbor Signaled Session Down',
  forwardingReset: 'Forwarding Plane Reset',
  pathDown: 'Path Down',
  concatenatedPathDown: 'Concatenated Path Down',
  adminDown: 'Administratively Down',
  reverseConcatenatedPathDown: 'Reverse Concatenated Path Down',
  reserved: 'unknown diagnostic code',
}

/**
 * Returns a human-readable reason why a BFD session went down, given its state before and after the transition. Uses
 * the diagnostic names of RFC 5880 §4.1.
 */
export function describeDownReason(before: BfdStateVariables, after: BfdStateVariables): string {
  const diagnostic = DIAGNOSTIC_NAMES[after.diag]
  if (after.diag === 'timeExpired') {
    return `no packet received for ${formatMs(computeDetectionTimeUs(before))} (${diagnostic})`
  }
  if (after.diag === 'echoFailed') {
    return `no echo packet returned for ${formatMs(computeEchoTimers(before)?.detectUs ?? 0)} (${diagnostic})`
  }

  if (after.remoteState === 'AdminDown') return 'the peer has disabled BFD (Administratively Down)'
  const remoteDiag = after.remote?.diag ?? 'none'
  if (remoteDiag === 'none') return 'the peer signaled Down without a diagnostic, as it does after a restart'
  return `the peer signaled Down (${DIAGNOSTIC_NAMES[remoteDiag]})`
}

function formatMs(us: number): string {
  return `${Math.round(us / 1000)} ms`
}
