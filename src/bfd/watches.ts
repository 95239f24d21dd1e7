// SPDX-License-Identifier: Apache-2.0
/**
 * Implements the BFD mesh between speakers (RFC 5880 asynchronous mode on a dedicated port), a failure detector that
 * notices a dead speaker in a fraction of a second. A session that never came Up does not indicate a failure, because
 * the other speaker may not run one.
 *
 * fsm.ts implements each session, and the fast path sends and receives packets and checks detection deadlines. The fast
 * path also authenticates packets and rejects replays, so this file trusts them.
 */
import { createHmac } from 'node:crypto'
import type { BfdReflexCounters } from '../lib/bfd-counters.ts'
import type { BfdArrival, BfdReflex, BfdSeal, ReflexId } from '../lib/bfd-reflex.ts'
import { reasonOf } from '../lib/fault.ts'
import type { Log } from '../lib/log.ts'
import type { SocketAddress } from '../lib/sockets.ts'
import { type BfdState, type Diag, decode } from './codec.ts'
import { initialSession } from './fsm.ts'
import { LiveSession, newDiscriminator } from './session.ts'
import { detectUs, intervalUs } from './timing.ts'

/**
 * Another speaker with which this one runs a BFD mesh session. `start` is the random instance ID of its process; a new
 * ID, as after a restart, creates a new session.
 */
export type Watched = Readonly<{ name: string; address: string; port: number; start: string }>

export type WatchesOptions = Readonly<{
  /** BFD fast path. The mesh owns it: it subscribes to its events and closes it. */
  reflex: BfdReflex
  local: SocketAddress
  /** Random instance ID of this process, which all mesh peers know. */
  start: string
  /** Desired interval between packets in milliseconds. The longer interval of the two sides applies. */
  intervalMs: number
  /** Number of intervals without a packet after which a session goes down (BFD Detect Mult). */
  multiplier: number
  /**
   * The memberlist encryption key, or null if there is none. If set, packets from senders without the key are rejected.
   */
  key: Uint8Array | null
  /** Returns a random number in [0, 1). */
  random: () => number
  log: Log
  onUp(name: string): void
  /**
   * Called when the detection time of a session that was Up expires, once per outage. The session keeps trying to come
   * Up again.
   */
  onLost(name: string): void
  /**
   * Called when the other speaker takes down a session that was Up, because it is leaving, no longer receives our
   * packets, or has removed us from its mesh peers.
   */
  onEnded?(name: string): void
  /**
   * Called after this process was stalled for `pausedMs` milliseconds. No speaker is declared dead because of the
   * stall.
   */
  onPaused(pausedMs: number): void
}>

export type WatchState = Readonly<{
  name: string
  state: BfdState
  diag: Diag
  /** Current transmit interval in milliseconds, before jitter. */
  intervalMs: number
  /** Current detection time in milliseconds, or 0 while no packets are received from the speaker. */
  detectMs: number
}>

/** Minimum TTL that disables the TTL check, because speakers may be any number of hops apart. */
const ANY_TTL = 0
const SENT_TTL = 255
/** Domain separation label for deriving the BFD mesh authentication keys. */
const PURPOSE = 'metallb-ts speaker watch 2'
const KEY_BYTES = 16

/** Runs authenticated BFD sessions with other speakers and reports when a speaker becomes reachable or is lost. */
export class Watches {
  readonly #options: WatchesOptions
  readonly #socket: ReflexId
  /** Mesh peers by node name. `runner` is null if the local socket cannot reach the peer's address. */
  readonly #peers = new Map<string, Readonly<{ peer: Watched; live: LiveSession | null }>>()
  readonly #names = new Map<ReflexId, string>()
  #closed = false

  /**
   * Binds the BFD mesh socket. Throws an OperationalError on network errors, in which case the caller must close the
   * fast path.
   */
  constructor(options: WatchesOptions) {
    this.#options = options
    this.#socket = options.reflex.openSocket(options.local, { ttl: SENT_TTL })
    options.reflex.listen({
      onPacket: (arrival) => this.#onPacket(arrival),
      onSilence: (session) => this.#onSilence(session),
      onPaused: (pausedMs) => options.onPaused(pausedMs),
    })
  }

  /** Sets the speakers with which BFD mesh sessions run. Sessions with unchanged peers are left alone. */
  set(peers: readonly Watched[]): void {
    if (this.#closed) return
    const wanted = new Map(peers.map((peer) => [peer.name, peer]))
    for (const [name, { peer }] of this.#peers) {
      const now = wanted.get(name)
      if (now?.address !== peer.address || now.port !== peer.port || now.start !== peer.start) this.#end(name)
    }
    for (const peer of wanted.values()) {
      if (!this.#peers.has(peer.name)) this.#peers.set(peer.name, { peer, live: this.#begin(peer) })
    }
  }

  /** Returns whether the BFD session with the named speaker is Up, which implies a packet within the detection time. */
  isUp(name: string): boolean {
    return this.stateOf(name) === 'Up'
  }

  /** Returns the state of the BFD session with the named speaker, or undefined if there is no session. */
  stateOf(name: string): BfdState | undefined {
    return this.#peers.get(name)?.live?.session.state
  }

  /**
   * Sends a BFD Poll to the named speaker (RFC 5880 §6.5) and returns whether it answered the previous one. Periodic
   * packets may have been delayed in transit, whereas a Final proves that the speaker's process ran after the Poll was
   * sent.
   */
  poll(name: string): boolean {
    return this.#peers.get(name)?.live?.poll() ?? false
  }

  *states(): Iterable<WatchState> {
    for (const [name, { live }] of this.#peers) {
      if (!live) continue
      const { session } = live
      const [intervalMs, detectMs] = [intervalUs(session) / 1000, detectUs(session) / 1000]
      yield { name, state: session.state, diag: session.diag, intervalMs, detectMs }
    }
  }

  /** Returns the fast path's packet counters since startup. They remain available after `close`. */
  counters(): BfdReflexCounters {
    return this.#options.reflex.counters()
  }

  /**
   * Ends all mesh sessions with AdminDown, so that no speaker declares this one dead, and closes the fast path.
   * Idempotent.
   */
  close(): void {
    if (this.#closed) return
    this.#closed = true
    for (const name of this.#peers.keys()) this.#end(name)
    this.#options.reflex.close()
  }

  #begin({ name, address, port, start }: Watched): LiveSession | null {
    const { reflex, intervalMs, multiplier, log, key, random } = this.#options
    const intervalInUs = Math.round(intervalMs * 1000)
    const timers = { desiredMinTxUs: intervalInUs, requiredMinRxUs: intervalInUs, detectMult: multiplier }
    const taken = new Set([...this.#peers.values()].map((other) => other.live?.session.localId))
    const localId = newDiscriminator(random(), taken)
    const seal = sealOf(key, this.#options.start, start)
    // The source port is not checked, because the address and the authentication tag are sufficient.
    const peer = { to: { address, port }, remotePort: null, discriminator: localId, minTtl: ANY_TTL, seal }
    try {
      const live = new LiveSession({ reflex, socket: this.#socket, peer, initial: initialSession(localId, timers) })
      this.#names.set(live.id, name)
      return live
    } catch (thrown) {
      log.warn(`the speaker of node ${name} is not watched: ${reasonOf(thrown)}`, { event: 'notWatched', node: name })
      return null
    }
  }

  #end(name: string): void {
    const live = this.#peers.get(name)?.live
    this.#peers.delete(name)
    if (!live) return
    this.#names.delete(live.id)
    live.end()
  }

  #onPacket({ session, bytes }: BfdArrival): void {
    const [name, live] = this.#watchOf(session)
    const packet = decode(bytes)
    if (!live || 'malformed' in packet) return
    const wasUp = this.isUp(name)
    live.hear(packet, bytes)
    if (!wasUp && this.isUp(name)) this.#options.onUp(name)
    else if (wasUp && !this.isUp(name)) this.#options.onEnded?.(name)
  }

  #onSilence(session: ReflexId): void {
    const [name, live] = this.#watchOf(session)
    const wasUp = this.isUp(name)
    live?.feed({ type: 'detectExpired' })
    if (wasUp) this.#options.onLost(name)
  }

  #watchOf(session: ReflexId | null): [string, LiveSession | null] {
    const name = session === null ? undefined : this.#names.get(session)
    return [name ?? '', this.#peers.get(name ?? '')?.live ?? null]
  }
}

/**
 * Derives the keys that authenticate BFD packets between two speakers. Each speaker publishes its random instance ID in
 * the encrypted memberlist metadata, so both derive the same keys without a handshake. There is one key per direction,
 * valid only for these two processes.
 *
 * If `gossipKey` is null, memberlist traffic is unencrypted. The authentication tag then does not protect against an
 * eavesdropper, but still distinguishes a process from its predecessor.
 */
export function sealOf(ringKey: Uint8Array | null, own: string, other: string): BfdSeal {
  const keyOf = (from: string, to: string) =>
    createHmac('sha256', ringKey ?? '')
      .update(`${PURPOSE} ${from} ${to}`)
      .digest()
      .subarray(0, KEY_BYTES)
  return { sendKey: keyOf(own, other), receiveKey: keyOf(other, own) }
}
