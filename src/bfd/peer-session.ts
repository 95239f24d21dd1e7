// SPDX-License-Identifier: Apache-2.0
/**
 * Implements one BFD session that is shared by all BGP peers with the same address, and classifies its Up and Down
 * transitions.
 */
import type { BfdPeer, BfdReflex, ReflexId } from '../lib/bfd-reflex.ts'
import type { Clock } from '../lib/clock.ts'
import type { ControlPacket, Diag } from './codec.ts'
import { initialSession } from './fsm.ts'
import { minTtlOf, type SharedNeed, settingsOf } from './need.ts'
import { portOf } from './ports.ts'
import { LiveSession } from './session.ts'
import type { BfdVariables } from './state.ts'
import { detectUs, echoOf } from './timing.ts'

/** Transition of a BFD session into or out of state Up. */
export type PeerTurn =
  | Readonly<{ type: 'up' }>
  | Readonly<{
      type: 'down'
      why: string
      diag: Diag
      /** True if the peer signaled AdminDown, which does not indicate a path failure (RFC 5882 §3.2). */
      isSwitchedOff: boolean
      /**
       * True if the peer's BFD probably restarted: it replaced the session, or it stopped sending although it appears
       * to be alive.
       */
      isRestart: boolean
      /** The peer's Control Plane Independent (C) bit: its forwarding continues when its BFD and BGP daemon stops. */
      peerIndependent: boolean
    }>

/** Transition history of a BFD session, reported in status output together with its state variables. */
export type SessionHistory = {
  /** Time at which the current state was entered, in milliseconds since the Unix epoch. */
  sinceMs: number
  /**
   * Number of transitions to Up. `downEvents` counts transitions out of Up, including those caused by the peer's
   * AdminDown.
   */
  upEvents: number
  downEvents: number
  /** Reason and time of the most recent transition out of Up, or null if there was none. */
  lastDown: Readonly<{ why: string; atMs: number }> | null
}

type PeerSessionOptions = Readonly<{
  reflex: BfdReflex
  clock: Clock
  localId: number
  shared: SharedNeed
  /**
   * Called when the echo function is configured but does not work, so that detection relies on control packets only.
   */
  onNoEcho(why: string): void
}>

/**
 * BFD session shared by all BGP peers with the same address. Tracks its Up and Down history and detects BFD restarts of
 * the peer.
 */
export class PeerSession {
  readonly localId: number
  readonly #options: PeerSessionOptions
  #shared: SharedNeed
  #live: LiveSession | null = null
  /** Minimum TTL currently configured in the fast path. */
  #minTtl = 0
  readonly history: SessionHistory
  /** Value of the received echo counter when the session came Up. */
  #echoesBefore = 0
  /** Value of the received control packet counter at the last independent hint that the peer is alive. */
  #signAfter = -1
  /** Last reported error from opening or reconfiguring the session, or null. */
  fault: string | null = null

  constructor(options: PeerSessionOptions) {
    this.#options = options
    this.localId = options.localId
    this.#shared = options.shared
    this.history = { sinceMs: options.clock.wallMs(), upEvents: 0, downEvents: 0, lastDown: null }
  }

  get shared(): SharedNeed {
    return this.#shared
  }

  get isUp(): boolean {
    return this.#live?.session.state === 'Up'
  }

  /** Session ID in the fast path, or null if the session is not open yet. */
  get id(): ReflexId | null {
    return this.#live?.id ?? null
  }

  /**
   * True if the session is down and cannot recover because its interface is gone (see `BfdReflex.isCutOff`). A session
   * that is Up detects the loss by timeout.
   */
  get isCutOff(): boolean {
    return this.#live !== null && !this.isUp && this.#options.reflex.isCutOff(this.#live.id)
  }

  get session(): BfdVariables {
    const { timers, role } = settingsOf(this.#shared.need)
    return this.#live?.session ?? initialSession(this.localId, timers, role)
  }

  get counters(): ReturnType<BfdReflex['sessionCounters']> {
    return this.#live?.counters() ?? { controlIn: 0, controlOut: 0, echoIn: 0, echoOut: 0, looped: 0 }
  }

  /**
   * Opens the BFD session on a socket and starts transmitting, unless the session is passive. Throws an
   * OperationalError on network errors.
   */
  open(socket: ReflexId): void {
    const initial = this.session
    this.#minTtl = minTtlOf(this.#shared.need)
    this.#live = new LiveSession({ ...this.#options, socket, peer: this.#peer(), initial })
  }

  /**
   * Applies a new configuration to the BFD session. Throws an OperationalError on network errors, in which case the
   * settings that could not be changed keep their old values.
   */
  configure(shared: SharedNeed): void {
    const before = settingsOf(this.#shared.need)
    this.#shared = shared
    const { timers, role } = settingsOf(shared.need)
    if (!this.#live) return
    const isNew = JSON.stringify(before) !== JSON.stringify({ timers, role })
    if (isNew) this.#live.feed({ type: 'configure', timers, role })
    if (minTtlOf(shared.need) === this.#minTtl) return
    this.#live.reopen(this.#peer())
    this.#minTtl = minTtlOf(shared.need)
    this.#echoesBefore = 0
  }

  onPacket(packet: ControlPacket, bytes: Uint8Array): PeerTurn | null {
    return this.#turn((live) => live.hear(packet, bytes))
  }

  /**
   * Records a hint that the peer is alive: BGP came up, or a packet arrived that may belong to a new BFD session of the
   * peer. If this session then receives nothing more, or only a Down, the peer has probably replaced it.
   */
  onSign(): void {
    this.#signAfter = this.counters.controlIn
  }

  onSilence(): PeerTurn | null {
    return this.#turn((live) => live.feed({ type: 'detectExpired' }))
  }

  /**
   * Handles an echo timeout. If no echo packet has ever returned, the peer advertises echo support without looping
   * packets back, which is not a path failure.
   */
  onEchoSilence(): PeerTurn | null {
    const useless = this.counters.echoIn === this.#echoesBefore
    if (useless && this.isUp) this.#options.onNoEcho('the peer sends none back')
    return this.#turn((live) => live.feed({ type: 'echoExpired', useless }))
  }

  /** Signals AdminDown to the peer, immediately and in the periodic packets until the session is closed. */
  leave(): void {
    this.#live?.feed({ type: 'admin', enabled: false })
  }

  /** Signals AdminDown to the peer and closes the BFD session immediately. */
  end(): void {
    this.#live?.end()
    this.#live = null
  }

  close(): void {
    this.#live?.close()
    this.#live = null
  }

  #peer(): BfdPeer {
    const { need } = this.#shared
    const device = need.link ?? need.device
    return {
      to: { address: need.address, port: portOf(need) },
      remotePort: null, // RFC 5881 §4 requires a source port from 49152 to 65535, but not all peers comply.
      discriminator: this.localId,
      minTtl: minTtlOf(need),
      source: { address: need.local },
      ...(device === null ? {} : { device }),
    }
  }

  #turn(act: (live: LiveSession) => void): PeerTurn | null {
    const live = this.#live
    if (!live) return null
    const before = live.session
    act(live)
    const after = live.session
    if (after.state === before.state) return null
    this.history.sinceMs = this.#options.clock.wallMs()
    if (after.state === 'Up') return this.#cameUp()
    return before.state === 'Up' ? this.#wentDown(before, after) : null
  }

  #cameUp(): PeerTurn {
    this.history.upEvents++
    this.#echoesBefore = this.counters.echoIn
    return { type: 'up' }
  }

  #wentDown(before: BfdVariables, after: BfdVariables): PeerTurn {
    this.history.downEvents++
    const why = whyDown(before, after)
    this.history.lastDown = { why, atMs: this.history.sinceMs }
    const peerIndependent = before.remote?.controlPlaneIndependent ?? false
    const isSwitchedOff = after.diag === 'neighborDown' && after.remoteState === 'AdminDown'
    const isTold = after.diag === 'neighborDown'
    // The peer reports Neighbor Signaled Session Down although we never signaled Down. FRR does this when it replaces a
    // session.
    const isTakenBack = isTold && after.remoteState === 'Down' && after.remote?.diag === 'neighborDown'
    const isReplaced = this.#signAfter === this.counters.controlIn - (isTold ? 1 : 0)
    const isRestart = isTakenBack || isReplaced
    return { type: 'down', why, diag: after.diag, isSwitchedOff, isRestart, peerIndependent }
  }
}

const DIAG_WORDS: Readonly<Record<Diag, string>> = {
  none: 'No Diagnostic',
  timeExpired: 'Control Detection Time Expired',
  echoFailed: 'Echo Function Failed',
  neighborDown: 'Neighbor Signaled Session Down',
  forwardingReset: 'Forwarding Plane Reset',
  pathDown: 'Path Down',
  concatenatedPathDown: 'Concatenated Path Down',
  adminDown: 'Administratively Down',
  reverseConcatenatedPathDown: 'Reverse Concatenated Path Down',
  reserved: 'a reason that nobody has defined',
}

/**
 * Returns a human-readable reason why a BFD session went down, given its state before and after the transition. Uses
 * the diagnostic names of RFC 5880 §4.1.
 */
export function whyDown(before: BfdVariables, after: BfdVariables): string {
  const words = DIAG_WORDS[after.diag]
  if (after.diag === 'timeExpired') return `nothing was heard for ${ms(detectUs(before))} (${words})`
  if (after.diag === 'echoFailed') return `no echo came back for ${ms(echoOf(before)?.detectUs ?? 0)} (${words})`
  if (after.remoteState === 'AdminDown') return 'the peer has switched BFD off (Administratively Down)'
  const said = after.remote?.diag ?? 'none'
  if (said === 'none') return 'the peer says it is down and gives no reason, as after a restart'
  return `the peer says it is down (${DIAG_WORDS[said]})`
}

function ms(us: number): string {
  return `${Math.round(us / 1000)} ms`
}
