// SPDX-License-Identifier: Apache-2.0
/** One BFD session, for all BGP peers that share it. */
import type { BfdPeer, BfdReflex, ReflexId } from '../lib/bfd-reflex.ts'
import type { Clock } from '../lib/clock.ts'
import type { ControlPacket, Diag } from './codec.ts'
import { initialSession } from './fsm.ts'
import { minTtlOf, type SharedNeed, settingsOf } from './need.ts'
import { portOf } from './ports.ts'
import { LiveSession } from './session.ts'
import type { BfdVariables } from './state.ts'
import { detectUs, echoOf } from './timing.ts'

/** The effect of an event on the session. */
export type PeerTurn =
  | Readonly<{ type: 'up' }>
  | Readonly<{
      type: 'down'
      why: string
      diag: Diag
      /** The peer is there but has switched BFD off, which says nothing about the path (RFC 5882 §3.2). */
      isSwitchedOff: boolean
      /** The peer's BFD has probably restarted: it takes the session back, or is silent though the peer seems to live. */
      isRestart: boolean
      /** The peer's C bit: its forwarding goes on when its BFD and BGP speaker ends. */
      peerIndependent: boolean
    }>

/** For people, in addition to the session's variables. */
export type SessionHistory = {
  /** The start of the present state, in milliseconds since 1970. */
  sinceMs: number
  /** How often the session came Up, and how often it went down after that, also by the peer's AdminDown. */
  upEvents: number
  downEvents: number
  /** The end of the last time that the session was Up. */
  lastDown: Readonly<{ why: string; atMs: number }> | null
}

type PeerSessionOptions = Readonly<{
  reflex: BfdReflex
  clock: Clock
  localId: number
  shared: SharedNeed
  /** Echoes are configured but do not work: only control packets are checked. */
  onNoEcho(why: string): void
}>

export class PeerSession {
  readonly localId: number
  readonly #options: PeerSessionOptions
  #shared: SharedNeed
  #live: LiveSession | null = null
  /** The minimum TTL that the reflex uses. */
  #minTtl = 0
  readonly history: SessionHistory
  /** The number of echoes that had come back when the session came Up. */
  #echoesBefore = 0
  /** The number of packets of this session when there was last another sign that the peer lives. */
  #signAfter = -1
  /** The last reported reason why the session could not be opened or changed. */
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

  /** The reflex's number of the session; null: it is not open yet. */
  get id(): ReflexId | null {
    return this.#live?.id ?? null
  }

  /** The session is down and will stay so: see `BfdReflex.isCutOff`. One that is Up detects the loss by itself. */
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

  /** Opens the session, which starts to send unless it is passive. Throws Fault<NetworkFault>. */
  open(socket: ReflexId): void {
    const initial = this.session
    this.#minTtl = minTtlOf(this.#shared.need)
    this.#live = new LiveSession({ ...this.#options, socket, peer: this.#peer(), initial })
  }

  /** Applies other settings. Throws Fault<NetworkFault>; settings that could not be changed then stay. */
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
   * The peer seems to live: a packet came that may begin a new session of the peer, or BGP is up. If no packet of this
   * session follows, or only the news that it is down, the peer has probably replaced it.
   */
  onSign(): void {
    this.#signAfter = this.counters.controlIn
  }

  onSilence(): PeerTurn | null {
    return this.#turn((live) => live.feed({ type: 'detectExpired' }))
  }

  /** If no echo has come back at all, the peer allows echoes but does not return them. The path has not failed. */
  onEchoSilence(): PeerTurn | null {
    const useless = this.counters.echoIn === this.#echoesBefore
    if (useless && this.isUp) this.#options.onNoEcho('the peer sends none back')
    return this.#turn((live) => live.feed({ type: 'echoExpired', useless }))
  }

  /** Tells the peer that the session ends on purpose, now and in the regular packets until it is closed. */
  leave(): void {
    this.#live?.feed({ type: 'admin', enabled: false })
  }

  /** Tells the peer the same, and closes the session at once. */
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
      remotePort: null, // RFC 5881 §4: any of 49152 to 65535, but not all peers comply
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
    // The peer answers a Down that we have not sent. FRR does that when it replaces a session.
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
 * Explains to people why a session went down, by its variables before and after that, in the words of RFC 5880 §4.1.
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
