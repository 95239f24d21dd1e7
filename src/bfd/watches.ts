// SPDX-License-Identifier: Apache-2.0
/**
 * Speakers that watch each other by BFD (RFC 5880 asynchronous mode, on a port of our own), so that a dead speaker is
 * noticed in a fraction of a second. A watch that never came Up means nothing: the other speaker may not have one.
 *
 * fsm.ts runs a session; the reflex sends, receives and checks deadlines. The reflex also checks that each packet comes
 * from the other speaker and is new, so the packets are trusted here.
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

/** `start`: the random number of the speaker's process. After a restart the speaker is watched anew. */
export type Watched = Readonly<{ name: string; address: string; port: number; start: string }>

export type WatchesOptions = Readonly<{
  /** Belongs to this object, which listens to it and closes it. */
  reflex: BfdReflex
  local: SocketAddress
  /** The random number of this process, which all watched speakers know. */
  start: string
  /** The time between packets that this side wants; the slower side decides. */
  intervalMs: number
  /** The number of intervals that may pass without a packet. */
  multiplier: number
  /** The ring's key, if it has one: packets from senders without it are then rejected. */
  key: Uint8Array | null
  /** In [0, 1). */
  random: () => number
  log: Log
  onUp(name: string): void
  /** Nothing came for the detection time. Called once for each time that the session was Up; it goes on looking. */
  onLost(name: string): void
  /** The other speaker has ended a session that was Up: it leaves, does not hear us, or watches us no longer. */
  onEnded?(name: string): void
  /** This process was stopped for this long. No speaker counts as dead because of it. */
  onPaused(pausedMs: number): void
}>

export type WatchState = Readonly<{
  name: string
  state: BfdState
  diag: Diag
  /** Between our packets now, before jitter. */
  intervalMs: number
  /** How long it may be silent now; 0: it was not heard. */
  detectMs: number
}>

/** Speakers may be any number of hops apart, so the TTL is not checked. */
const ANY_TTL = 0
const SENT_TTL = 255
/** Of the keys. */
const PURPOSE = 'metallb-ts speaker watch 2'
const KEY_BYTES = 16

export class Watches {
  readonly #options: WatchesOptions
  readonly #socket: ReflexId
  /** By name. `live` is null if our socket cannot reach the address. */
  readonly #peers = new Map<string, Readonly<{ peer: Watched; live: LiveSession | null }>>()
  readonly #names = new Map<ReflexId, string>()
  #closed = false

  /** Binds the socket. Throws Fault<NetworkFault>; the caller then has to close the reflex. */
  constructor(options: WatchesOptions) {
    this.#options = options
    this.#socket = options.reflex.openSocket(options.local, { ttl: SENT_TTL })
    options.reflex.listen({
      onPacket: (arrival) => this.#onPacket(arrival),
      onSilence: (session) => this.#onSilence(session),
      onPaused: (pausedMs) => options.onPaused(pausedMs),
    })
  }

  /** Sets the watched speakers. Unchanged ones are not disturbed. */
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

  /** Whether a packet of the session came within the detection time. */
  isUp(name: string): boolean {
    return this.stateOf(name) === 'Up'
  }

  /** Undefined: this speaker is not watched. */
  stateOf(name: string): BfdState | undefined {
    return this.#peers.get(name)?.live?.session.state
  }

  /**
   * Asks the speaker for an answer (a poll, RFC 5880 §6.5), and returns whether it has answered the question before.
   * Its regular packets may have been delayed on their way. An answer shows that its program ran after the question.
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

  /** Counted since the start. The counters stay available after `close`. */
  counters(): BfdReflexCounters {
    return this.#options.reflex.counters()
  }

  /** Ends all watches with AdminDown, so that no speaker takes us for dead, and closes the reflex. May be repeated. */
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
    // The source port is not checked: address and seal are enough.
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
 * Derives the keys that authenticate the packets between two speakers. Each speaker publishes the random number of its
 * start in the metadata that the ring encrypts. So both can derive the same keys without a message, one for each
 * direction, and the keys are valid for these two processes only.
 *
 * `ringKey` null: the ring has no key and sends everything in clear text. The seal then gives no protection against a
 * listener, but still distinguishes a process from the previous one.
 */
export function sealOf(ringKey: Uint8Array | null, own: string, other: string): BfdSeal {
  const keyOf = (from: string, to: string) =>
    createHmac('sha256', ringKey ?? '')
      .update(`${PURPOSE} ${from} ${to}`)
      .digest()
      .subarray(0, KEY_BYTES)
  return { sendKey: keyOf(own, other), receiveKey: keyOf(other, own) }
}
