// SPDX-License-Identifier: Apache-2.0
/** Runs the state machine of fsm.ts for one peer, on streams and a clock. It decides nothing itself. */
import type { Clock, Timer } from '../lib/clock.ts'
import { Fault } from '../lib/fault.ts'
import type { PeerStream } from '../lib/peer-sockets.ts'
import type { SocketAddress } from '../lib/sockets.ts'
import { supervise } from '../lib/supervise.ts'
import type { AddressFamily, Update } from './codec/message.ts'
import {
  type Action,
  type Event,
  type Intervals,
  initialSession,
  type Session as Machine,
  type StopReason,
  step,
} from './fsm.ts'
import type { Config, Negotiated } from './negotiate.ts'
import type { OpenOffer } from './offer.ts'
import { Connections } from './session-connection.ts'
import { Counting, type OnMessage } from './session-counters.ts'
import { jitteredMs, LAST_LOOK_MS, type TimerName } from './timing.ts'
import { type SessionView, viewOf } from './view.ts'

/** Sends one whole message. False: the send buffer is full, or the session is over. */
export type Send = (bytes: Uint8Array) => boolean

export type SessionOptions = Readonly<{
  config: Config
  /** This program has restarted, and the peer may have kept our routes (RFC 4724). */
  restarting: boolean
  /** What an earlier session has learnt about the OPENs that this peer takes. */
  offer?: OpenOffer | undefined
  /** Dials the peer; rejects with a Fault. */
  connect(): Promise<PeerStream>
  clock: Clock
  /** From 0 to below 1. */
  random: () => number
  /** `local`: our end of the connection, if it is known. */
  onEstablished(negotiated: Negotiated, send: Send, local: SocketAddress | null): void
  /** The session was Established. */
  onDown(why: string): void
  /** An attempt has failed; the next one follows. */
  onFailed(why: string): void
  onUpdate(update: Update): void
  /** The peer asks for all routes of this family again. */
  onRefresh(family: AddressFamily): void
  /** Called with each message, for observers. */
  onMessage?: OnMessage
}>

/** A session with one peer. It does nothing until `start`. */
export class BgpSession {
  readonly #options: SessionOptions
  readonly #timers: SessionTimers
  readonly #counting: Counting
  readonly #connections: Connections
  /** Connections from the peer that the state machine has not adopted or refused yet. */
  readonly #offered: PeerStream[] = []
  readonly #events: Event[] = []
  #isBusy = false
  #machine: Machine
  #sinceMs: number

  constructor(options: SessionOptions) {
    const { config, restarting, clock, random } = options
    this.#options = options
    this.#counting = new Counting(options.onMessage)
    this.#machine = initialSession(config, restarting, options.offer)
    this.#sinceMs = clock.wallMs()
    this.#timers = new SessionTimers({ clock, random, onExpired: (timer) => this.#onExpired(timer) })
    this.#connections = new Connections({ clock, counting: this.#counting, feed: (event) => this.#feed(event) })
  }

  get offer(): OpenOffer {
    return this.#machine.offer
  }

  start(): void {
    this.#feed({ type: 'start' })
  }

  /** Ends the session until it is started again. */
  stop(reason: StopReason): void {
    this.#feed({ type: 'stop', reason })
  }

  /** BFD reports that the peer cannot be reached: the session ends and starts again. */
  peerDown(why: string, independent: boolean): void {
    this.#feed({ type: 'peerDown', why, independent })
  }

  /** BFD reports that the peer can be reached: a session that waits before dialling dials now. */
  peerUp(): void {
    this.#feed({ type: 'peerUp' })
  }

  /** This node has lost these addresses. True: the connection had one of them, and has ended. */
  addressesLost(lost: ReadonlySet<string>): boolean {
    const connection = this.#connections.at(this.#machine.call)
    const [address = ''] = connection?.local?.address.split('%') ?? []
    if (!connection || !lost.has(address)) return false
    // Without our NOTIFICATION the peer would use the old next hop for the rest of its hold time.
    connection.keepSource()
    this.#feed({ type: 'addressLost', address })
    return true
  }

  /** Calls back if the session is Established, and its TCP connection gets no answers. */
  probe(onUnanswered: () => void): void {
    if (this.#machine.state === 'Established') this.#connections.at(this.#machine.call)?.probe(onUnanswered)
  }

  /** A session that waits before dialling dials now. */
  retry(): void {
    this.#feed({ type: 'retry' })
  }

  /** The peer has taken only an OPEN without capabilities from another speaker, so this one need not wait to try that. */
  vouched(): void {
    this.#feed({ type: 'vouched' })
  }

  /** Applies other intervals. No connection ends. */
  configure(intervals: Intervals): void {
    this.#feed({ type: 'configure', intervals })
  }

  /** The peer has dialled us. The session owns the stream from now on. */
  accept(stream: PeerStream): void {
    if (this.#connections.isFull) return stream.destroy()
    this.#offered.push(stream)
    this.#feed({ type: 'accepted' })
  }

  view(): SessionView {
    const leading = this.#connections.at(this.#machine.call)
    return viewOf(this.#machine, {
      sinceMs: this.#sinceMs,
      local: leading?.local ?? null,
      remote: leading?.remote ?? null,
      timersMs: this.#timers.leftMs(),
      waitingBytes: leading?.waitingBytes ?? 0,
      counters: this.#counting.counters,
      lastError: this.#counting.lastError,
      lastDown: this.#counting.lastDown,
    })
  }

  /** Resolves when all present connections are closed, at the latest 2 s after their end. */
  gone(): Promise<void> {
    return this.#connections.gone()
  }

  /** Handles events one after another, also those that an action causes. */
  #feed(event: Event): void {
    this.#events.push(event)
    if (this.#isBusy) return
    this.#isBusy = true
    for (let next = this.#events.shift(); next !== undefined; next = this.#events.shift()) {
      const [machine, actions] = step({ ...this.#machine, nowMs: this.#options.clock.monotonicMs() }, next)
      if (machine.state !== this.#machine.state) this.#sinceMs = this.#options.clock.wallMs()
      this.#machine = machine
      this.#connections.speak(machine.call, machine.negotiated)
      for (const action of actions) this.#carryOut(action)
    }
    this.#isBusy = false
  }

  #onExpired(timer: TimerName): void {
    // RFC 9687: a peer that still reads is not stalled, however slow it is.
    const isTaking = this.#connections.at(this.#machine.call)?.hasTaken() === true
    if (isTaking) this.#feed({ type: 'sent' })
    if (timer !== 'sendHold' || !isTaking) this.#feed({ type: 'expired', timer })
  }

  #carryOut(action: Action): void {
    switch (action.type) {
      case 'connect':
        return supervise('dialling a BGP peer', this.#dial(action.id))
      case 'adopt':
        return this.#connections.add(action.id, this.#offered.shift())
      case 'refuse':
        return this.#connections.refuse(this.#offered.shift(), action.message)
      case 'send':
        return this.#connections.send(action.id, action.message)
      case 'close':
        return this.#connections.close(action.id, action.abort)
      case 'arm':
        return this.#timers.arm(action.timer, action.ms)
      case 'disarm':
        return action.timers.forEach((timer) => this.#timers.disarm(timer))
      default:
        this.#report(action)
    }
  }

  #report(action: Extract<Action, { type: 'established' | 'down' | 'failed' | 'deliver' }>): void {
    const { clock, onEstablished, onDown, onFailed, onUpdate, onRefresh } = this.#options
    if (action.type === 'established') {
      this.#counting.up()
      const connection = this.#connections.at(this.#machine.call)
      const send = (bytes: Uint8Array): boolean => connection?.sendBytes(bytes) ?? false
      onEstablished(action.negotiated, send, connection?.local ?? null)
    } else if (action.type === 'deliver') {
      const { message } = action
      if (message.type === 'update') onUpdate(message)
      else if (message.family !== null) onRefresh(message.family)
    } else {
      this.#counting.ended(action.type, { why: action.why, atMs: clock.wallMs() })
      if (action.type === 'down') onDown(action.why)
      else onFailed(action.why)
    }
  }

  async #dial(id: number): Promise<void> {
    let stream: PeerStream
    try {
      stream = await this.#options.connect()
    } catch (thrown) {
      if (!(thrown instanceof Fault)) throw thrown
      return this.#feed({ type: 'connectFailed', id, why: thrown.message })
    }
    this.#connections.add(id, stream)
    this.#feed({ type: 'connected', id })
  }
}

type TimersOptions = Readonly<{ clock: Clock; random: () => number; onExpired(timer: TimerName): void }>

/** The timers of one session, by name. */
class SessionTimers {
  readonly #options: TimersOptions
  readonly #armed = new Map<TimerName, Readonly<{ timer: Timer; atMs: number }>>()

  constructor(options: TimersOptions) {
    this.#options = options
  }

  /** Starts a timer; a running one starts again. */
  arm(name: TimerName, ms: number): void {
    const { clock, random, onExpired } = this.#options
    this.#armed.get(name)?.timer.cancel()
    const delayMs = jitteredMs(name, ms, random())
    const atMs = clock.monotonicMs() + delayMs
    const expire = (): void => {
      this.#armed.delete(name)
      onExpired(name)
    }
    // After a stall of the process, the hold timer expires before the waiting data is read. It gets LAST_LOOK_MS more.
    const due = (): void => void this.#armed.set(name, { timer: clock.after(LAST_LOOK_MS, expire), atMs })
    this.#armed.set(name, { timer: clock.after(delayMs, name === 'hold' ? due : expire), atMs })
  }

  disarm(name: TimerName): void {
    this.#armed.get(name)?.timer.cancel()
    this.#armed.delete(name)
  }

  /** The milliseconds left of each running timer. */
  leftMs(): Partial<Record<TimerName, number>> {
    const nowMs = this.#options.clock.monotonicMs()
    return Object.fromEntries([...this.#armed].map(([name, { atMs }]) => [name, Math.max(0, atMs - nowMs)]))
  }
}
