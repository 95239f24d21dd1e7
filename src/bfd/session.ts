// SPDX-License-Identifier: Apache-2.0
/** Runs fsm.ts and timing.ts for one peer, on a reflex. It decides nothing itself. */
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
  /** Its discriminator is the session's `localId`. */
  peer: BfdPeer
  initial: BfdVariables
  /** Echoes should start but cannot: the session goes without them until it is Up again. */
  onNoEcho?(why: string): void
}>

const NOTHING = new Uint8Array(0)
const MOST_ID = 0xffff_ffff
const FAREWELLS = 3
const POLLS = 3

/** A discriminator for a new session: random, not 0, and no other session's (RFC 5880 §6.8.1). `random` is in [0, 1). */
export function newDiscriminator(random: number, taken: ReadonlySet<number | undefined>): number {
  let id = 1 + Math.floor(random * MOST_ID)
  while (taken.has(id)) id = (id % MOST_ID) + 1
  return id
}

export class LiveSession {
  readonly #options: SessionOptions
  #id: ReflexId
  #session: BfdVariables
  #sent: Uint8Array = NOTHING
  /** The peer's last packet. */
  #heard: Uint8Array = NOTHING
  #echo: BfdEcho | null = null
  #awaitsFinal = false

  /** Starts to send at once. Throws Fault `noAddress` if the peer's IP family differs from the socket's. */
  constructor(options: SessionOptions) {
    this.#options = options
    this.#session = options.initial
    this.#id = options.reflex.openSession(options.socket, options.peer)
    this.#apply()
  }

  /** The reflex's number of the session. */
  get id(): ReflexId {
    return this.#id
  }

  get session(): BfdVariables {
    return this.#session
  }

  /** Takes a packet of this session, decoded and as bytes. */
  hear(packet: ControlPacket, bytes: Uint8Array): void {
    this.#heard = bytes
    if (packet.final) this.#awaitsFinal = false
    this.feed({ type: 'packet', packet })
  }

  /**
   * Asks the peer for an answer (§6.5), three times, as packets get lost. Returns whether it has answered the call before.
   * The packets go beside the regular ones: a change of those would restart the detection time, and delay a fail-over.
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
   * Changes the minimum TTL or other socket settings; the peer does not notice. `id` changes, too. Throws
   * Fault<NetworkFault>, and the session then goes on as before.
   */
  reopen(peer: BfdPeer): void {
    const { reflex, socket } = this.#options
    const id = reflex.openSession(socket, peer)
    reflex.closeSession(this.#id)
    this.#id = id
    this.#echo = null
    this.#sent = NOTHING // so that the packet is sent at once
    this.#apply()
  }

  /** Counted since the session was opened, or opened again. */
  counters(): BfdSessionCounters {
    return this.#options.reflex.sessionCounters(this.#id)
  }

  /** Closes the session, and tells the peer that this is no failure: three times, as it does not answer. */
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

  /** Takes an event; packets come by `hear`. */
  feed(event: BfdEvent): void {
    const [next, isPolled] = step(this.#session, event)
    this.#session = next
    if (isPolled) this.#options.reflex.send(this.#id, encode({ ...packetOf(next), poll: false, final: true }))
    this.#apply()
  }

  /** A changed packet is sent at once (§6.8.7 permits it). The reflex sends the regular ones. */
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

  /** An order restarts the wait for an echo, so only changes are passed on. */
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
   * The packet that the reflex need not report. Only while both sides are Up does a repeated packet change nothing.
   * Each poll needs an answer, so the expected packet has no poll bit.
   */
  #expected(): Uint8Array {
    const { state, remoteState, remote } = this.#session
    if (state !== 'Up' || remoteState !== 'Up' || remote === null) return NOTHING
    return withoutPoll(this.#heard)
  }
}
