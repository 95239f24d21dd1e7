// SPDX-License-Identifier: Apache-2.0
/**
 * Runs the BGP state machine (fsm.ts) for one peer by executing its actions on sockets and timers. Contains no protocol
 * decisions.
 */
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

/** Sends one complete encoded BGP message. Returns false if the send buffer is full or the session has ended. */
export type Send = (bytes: Uint8Array) => boolean

export type SessionOptions = Readonly<{
  config: Config
  /** True if this speaker has restarted, so that the peer may have retained its routes (RFC 4724). */
  restarting: boolean
  /** Capability fallback state inherited from an earlier session with the same peer. */
  offer?: OpenOffer | undefined
  /** Opens a TCP connection to the peer. Rejects with an OperationalError on failure. */
  connect(): Promise<PeerStream>
  clock: Clock
  /** Returns a random number in [0, 1), used for timer jitter. */
  random: () => number
  /** Called when the session becomes Established. `local` is the local end of the connection, or null if unknown. */
  onEstablished(negotiated: Negotiated, send: Send, local: SocketAddress | null): void
  /** Called when an Established session ends. */
  onDown(why: string): void
  /** Called when a connection attempt fails. The session retries automatically. */
  onFailed(why: string): void
  onUpdate(update: Update): void
  /** Called when the peer requests all routes of a family again with a ROUTE-REFRESH. */
  onRefresh(family: AddressFamily): void
  /** Optional observer that is called with every sent and received message. */
  onMessage?: OnMessage
}>

/** BGP session with one peer. It is inactive until `start` is called. */
export class BgpSession {
  readonly #options: SessionOptions
  readonly #timers: SessionTimers
  readonly #counting: Counting
  readonly #connections: Connections
  /** Inbound connections that the state machine has not adopted or rejected yet. */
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

  /** Stops the BGP session until `start` is called again. */
  stop(reason: StopReason): void {
    this.#feed({ type: 'stop', reason })
  }

  /** Handles BFD reporting the peer as unreachable: the BGP session is closed and reconnects. */
  peerDown(why: string, independent: boolean): void {
    this.#feed({ type: 'peerDown', why, independent })
  }

  /** Handles BFD reporting the peer as reachable: a session in backoff dials immediately. */
  peerUp(): void {
    this.#feed({ type: 'peerUp' })
  }

  /**
   * Closes the connection if its local address is among the addresses that this node has lost. Returns whether it did.
   */
  addressesLost(lost: ReadonlySet<string>): boolean {
    const connection = this.#connections.at(this.#machine.call)
    const [address = ''] = connection?.local?.address.split('%') ?? []
    if (!connection || !lost.has(address)) return false
    // Keep sending from the lost address. Without our NOTIFICATION the peer would use the old next hop until its hold
    // time expires.
    connection.keepSource()
    this.#feed({ type: 'addressLost', address })
    return true
  }

  /** Probes the TCP connection of an Established session, and calls `onUnanswered` if the probe is not acknowledged. */
  probe(onUnanswered: () => void): void {
    if (this.#machine.state === 'Established') this.#connections.at(this.#machine.call)?.probe(onUnanswered)
  }

  /** Makes a session in backoff dial immediately. */
  retry(): void {
    this.#feed({ type: 'retry' })
  }

  /**
   * Records that the peer accepted only an OPEN without capabilities from another speaker, so that this session can try
   * one without waiting.
   */
  vouched(): void {
    this.#feed({ type: 'vouched' })
  }

  /** Applies new runtime settings without closing any connection. */
  configure(intervals: Intervals): void {
    this.#feed({ type: 'configure', intervals })
  }

  /** Handles an inbound connection from the peer. The session takes ownership of the stream. */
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

  /** Waits until all current connections are closed, which is at most 2 s after they were ended. */
  gone(): Promise<void> {
    return this.#connections.gone()
  }

  /** Queues an event and processes the queue in order, including events that are raised while actions execute. */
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
    // RFC 9687: a peer that is still reading is not stalled, however slow it is.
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

/** Manages the named timers of one BGP session. */
class SessionTimers {
  readonly #options: TimersOptions
  readonly #armed = new Map<TimerName, Readonly<{ timer: Timer; atMs: number }>>()

  constructor(options: TimersOptions) {
    this.#options = options
  }

  /** Starts a timer with jitter, or restarts it if it is running. */
  arm(name: TimerName, ms: number): void {
    const { clock, random, onExpired } = this.#options
    this.#armed.get(name)?.timer.cancel()
    const delayMs = jitteredMs(name, ms, random())
    const atMs = clock.monotonicMs() + delayMs
    const expire = (): void => {
      this.#armed.delete(name)
      onExpired(name)
    }
    // After a process stall, the hold timer fires before buffered data is read, so it gets HOLD_TIMER_GRACE_MS extra.
    const due = (): void => void this.#armed.set(name, { timer: clock.after(LAST_LOOK_MS, expire), atMs })
    this.#armed.set(name, { timer: clock.after(delayMs, name === 'hold' ? due : expire), atMs })
  }

  disarm(name: TimerName): void {
    this.#armed.get(name)?.timer.cancel()
    this.#armed.delete(name)
  }

  /** Returns the remaining time in milliseconds of each running timer. */
  leftMs(): Partial<Record<TimerName, number>> {
    const nowMs = this.#options.clock.monotonicMs()
    return Object.fromEntries([...this.#armed].map(([name, { atMs }]) => [name, Math.max(0, atMs - nowMs)]))
  }
}
