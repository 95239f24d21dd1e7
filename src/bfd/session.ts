// SPDX-License-Identifier: Apache-2.0
/** Runs the BFD state machine (fsm.ts, timing.ts) for one peer on the fast path. Contains no protocol decisions. */
import type { BfdSessionCounters } from '../lib/bfd-counters.ts'
import type { BfdEcho, BfdPeer, BfdReflex, BfdSession, ReflexId } from '../lib/bfd-reflex.ts'
import { Fault } from '../lib/fault.ts'
import { type ControlPacket, encode, withoutPoll } from './codec.ts'
import { type BfdEvent, packetOf, step } from './fsm.ts'
import type { BfdVariables } from './state.ts'
import { detectUs, echoOf, intervalUs, maySpeak } from './timing.ts'

type SessionOptions = Readonly<{
  reflex: BfdReflex
  socket: ReflexId
  /** Remote endpoint of the session. Its `discriminator` is the session's `localId`. */
  peer: BfdPeer
  initial: BfdVariables
  /** Called when the echo function cannot be started. The session runs without it until it next comes Up. */
  onNoEcho?(why: string): void
}>

const NOTHING = new Uint8Array(0)
const MOST_ID = 0xffff_ffff
const FAREWELLS = 3
const POLLS = 3

/** Returns a random, non-zero BFD discriminator that no other session uses (RFC 5880 §6.8.1). `random` is in [0, 1). */
export function newDiscriminator(random: number, taken: ReadonlySet<number | undefined>): number {
  let id = 1 + Math.floor(random * MOST_ID)
  while (taken.has(id)) id = (id % MOST_ID) + 1
  return id
}

/** Drives one BFD session: feeds events to the state machine and mirrors its state into the fast path. */
export class LiveSession {
  readonly #options: SessionOptions
  #id: ReflexId
  #session: BfdVariables
  #sent: Uint8Array = NOTHING
  /** Most recent control packet received from the peer. */
  #heard: Uint8Array = NOTHING
  #echo: BfdEcho | null = null
  #awaitsFinal = false

  /**
   * Opens the BFD session and starts transmitting. Throws an OperationalError with code `noAddress` if the peer's IP
   * family differs from the socket's.
   */
  constructor(options: SessionOptions) {
    this.#options = options
    this.#session = options.initial
    this.#id = options.reflex.openSession(options.socket, options.peer)
    this.#apply()
  }

  /** Session ID in the fast path. */
  get id(): ReflexId {
    return this.#id
  }

  get session(): BfdVariables {
    return this.#session
  }

  /** Handles a control packet received for this session, given in both decoded and wire form. */
  hear(packet: ControlPacket, bytes: Uint8Array): void {
    this.#heard = bytes
    if (packet.final) this.#awaitsFinal = false
    this.feed({ type: 'packet', packet })
  }

  /**
   * Sends a BFD Poll (RFC 5880 §6.5), three times to tolerate packet loss, and returns whether the peer answered the
   * previous one. The Polls are sent in addition to the periodic packets, because changing those would restart the
   * detection time and delay a failover.
   */
  poll(): boolean {
    if (this.#session.state !== 'Up') return false
    const hasAnswered = !this.#awaitsFinal
    this.#awaitsFinal = true
    const packet = encode({ ...packetOf(this.#session), poll: true })
    for (let sent = 0; sent < POLLS; sent++) this.#options.reflex.send(this.#id, packet)
    return hasAnswered
  }

  /**
   * Reopens the session with a new minimum TTL or other socket settings, transparently to the peer. This changes `id`.
   * Throws an OperationalError on network errors, in which case the session continues unchanged.
   */
  reopen(peer: BfdPeer): void {
    const { reflex, socket } = this.#options
    const id = reflex.openSession(socket, peer)
    reflex.closeSession(this.#id)
    this.#id = id
    this.#echo = null
    this.#sent = NOTHING // Forces immediate transmission of the packet.
    this.#apply()
  }

  /** Returns the packet counters since the BFD session was last opened or reopened. */
  counters(): BfdSessionCounters {
    return this.#options.reflex.sessionCounters(this.#id)
  }

  /**
   * Signals AdminDown, so that the peer does not detect a failure, and closes the session. The packet is sent three
   * times because it is not acknowledged.
   */
  end(): void {
    this.feed({ type: 'admin', enabled: false })
    for (let told = 1; told < FAREWELLS && this.#sent.length > 0; told++) {
      this.#options.reflex.send(this.#id, this.#sent)
    }
    this.close()
  }

  close(): void {
    this.#options.reflex.closeSession(this.#id)
  }

  /** Applies an event to the BFD state machine and updates the fast path. Use `receive` for packets. */
  feed(event: BfdEvent): void {
    const [next, isPolled] = step(this.#session, event)
    this.#session = next
    if (isPolled) this.#options.reflex.send(this.#id, encode({ ...packetOf(next), poll: false, final: true }))
    this.#apply()
  }

  /**
   * Pushes the session state to the fast path, which sends the periodic packets. A changed packet is sent immediately,
   * as RFC 5880 §6.8.7 permits.
   */
  #apply(): void {
    const packet = maySpeak(this.#session) ? encode(packetOf(this.#session)) : NOTHING
    const isNew = packet.length > 0 && Buffer.compare(packet, this.#sent) !== 0
    this.#sent = packet
    const state: BfdSession = {
      packet,
      intervalUs: intervalUs(this.#session),
      detectMult: this.#session.timers.detectMult,
      detectUs: detectUs(this.#session),
      expected: this.#expected(),
    }
    this.#options.reflex.setSession(this.#id, state, isNew)
    this.#applyEcho(echoOf(this.#session))
  }

  /**
   * Pushes the echo settings to the fast path only if they changed, because each update restarts the echo detection
   * timer.
   */
  #applyEcho(echo: BfdEcho | null): void {
    if (echo?.intervalUs === this.#echo?.intervalUs && echo?.detectUs === this.#echo?.detectUs) return
    this.#echo = echo
    try {
      this.#options.reflex.setEcho(this.#id, echo)
    } catch (thrown) {
      if (!(thrown instanceof Fault)) throw thrown
      this.#echo = null
      this.#options.onNoEcho?.(thrown.message)
      this.feed({ type: 'echoExpired', useless: true })
    }
  }

  /**
   * Returns the received packet that the fast path may absorb without reporting it. A repeated packet has no effect
   * only while both sides are Up. Every Poll needs a response, so the expected packet has the Poll bit cleared.
   */
  #expected(): Uint8Array {
    const { state, remoteState, remote } = this.#session
    if (state !== 'Up' || remoteState !== 'Up' || remote === null) return NOTHING
    return withoutPoll(this.#heard)
  }
}
