// SPDX-License-Identifier: Apache-2.0
/**
 * Runs the BGP state machine (fsm.ts) for one peer by executing its actions on sockets and timers. Contains no protocol
 * decisions.
 */

import { runInBackground } from '../lib/background-task.ts'
import type { Clock, Timer } from '../lib/clock.ts'
import { OperationalError } from '../lib/errors.ts'
import type { BgpStream } from '../net/bgp-sockets.ts'
import type { SocketAddress } from '../net/socket-interfaces.ts'
import type { CapabilityFallback } from './capability-fallback.ts'
import type { BgpSessionConfig, NegotiatedSession } from './capability-negotiation.ts'
import type { AddressFamily, UpdateMessage } from './codec/message-types.ts'
import { BgpConnectionSet } from './connection.ts'
import {
  type BgpFsmAction,
  type BgpFsmEvent,
  type BgpRuntimeSettings,
  type BgpStopReason,
  createInitialBgpSession,
  type BgpFsmState as Machine,
  stepBgpSession,
} from './fsm.ts'
import { type BgpMessageObserver, BgpSessionCounters } from './session-counters.ts'
import { type BgpSessionStatus, buildBgpSessionStatus } from './session-status.ts'
import { applyTimerJitter, type BgpTimerName, HOLD_TIMER_GRACE_MS } from './timers.ts'

/** Sends one complete encoded BGP message. Returns false if the send buffer is full or the session has ended. */
export type SendMessageFn = (bytes: Uint8Array) => boolean

export type BgpSessionOptions = Readonly<{
  config: BgpSessionConfig
  /** True if this speaker has restarted, so that the peer may have retained its routes (RFC 4724). */
  restarting: boolean
  /** Capability fallback state inherited from an earlier session with the same peer. */
  fallback?: CapabilityFallback | undefined
  /** Opens a TCP connection to the peer. Rejects with an OperationalError on failure. */
  connect(): Promise<BgpStream>
  clock: Clock
  /** Returns a random number in [0, 1), used for timer jitter. */
  random: () => number
  /** Called when the session becomes Established. `local` is the local end of the connection, or null if unknown. */
  onEstablished(negotiated: NegotiatedSession, send: SendMessageFn, local: SocketAddress | null): void
  /** Called when an Established session ends. */
  onDown(reason: string): void
  /** Called when a connection attempt fails. The session retries automatically. */
  onFailed(reason: string): void
  /** Returns text to append to the failure reason if the peer sent no OPEN on a connection from this source address. */
  describeSource?: ((address: string) => string) | undefined
  onUpdate(update: UpdateMessage): void
  /** Called when the peer requests all routes of a family again with a ROUTE-REFRESH. */
  onRefresh(family: AddressFamily): void
  /** Optional observer that is called with every sent and received message. */
  onMessage?: BgpMessageObserver
}>

/** BGP session with one peer. It is inactive until `start` is called. */
export class BgpSession {
  readonly #options: BgpSessionOptions
  readonly #timers: SessionTimers
  readonly #counters: BgpSessionCounters
  readonly #connections: BgpConnectionSet
  /** Inbound connections that the state machine has not adopted or rejected yet. */
  readonly #pendingInbound: BgpStream[] = []
  readonly #events: BgpFsmEvent[] = []
  #isBusy = false
  #machine: Machine
  #sinceMs: number
  /** The source address of the current attempt, and the number of OPENs that had been received before it. */
  #attempt: Readonly<{ source: string; opensReceivedBefore: number }> | null = null

  constructor(options: BgpSessionOptions) {
    const { config, restarting, clock, random } = options
    this.#options = options
    this.#counters = new BgpSessionCounters(options.onMessage)
    this.#machine = createInitialBgpSession(config, restarting, options.fallback)
    this.#sinceMs = clock.wallMs()
    this.#timers = new SessionTimers({ clock, random, onExpired: (timer) => this.#onExpired(timer) })
    this.#connections = new BgpConnectionSet({
      clock,
      counters: this.#counters,
      dispatch: (event) => this.#dispatch(event),
    })
  }

  get fallback(): CapabilityFallback {
    return this.#machine.fallback
  }

  start(): void {
    this.#dispatch({ type: 'start' })
  }

  /** Stops the BGP session until `start` is called again. */
  stop(reason: BgpStopReason): void {
    this.#dispatch({ type: 'stop', reason })
  }

  /** Handles BFD reporting the peer as unreachable: the BGP session is closed and reconnects. */
  peerDown(reason: string, independent: boolean): void {
    this.#dispatch({ type: 'peerDown', reason, independent })
  }

  /** Handles BFD reporting the peer as reachable: a session in backoff dials immediately. */
  peerUp(): void {
    this.#dispatch({ type: 'peerUp' })
  }

  /**
   * Closes the connection if its local address is among the addresses that this node has lost. Returns whether it did.
   */
  onAddressesLost(lost: ReadonlySet<string>): boolean {
    const connection = this.#connections.get(this.#machine.primary)
    if (!connection) return false

    const [address = ''] = connection.local?.address.split('%') ?? [] // Strips the zone of a link-local address.
    if (!lost.has(address)) return false

    // Keep sending from the lost address. Without our NOTIFICATION the peer would use the old next hop until its hold
    // time expires.
    connection.keepSource()
    this.#dispatch({ type: 'addressLost', reason: `this node no longer has the address ${address}` })
    return true
  }

  /** Closes the BGP connection, if there is one, because the device to which it is bound no longer exists. */
  onDeviceDeleted(device: string): void {
    if (this.#machine.primary) this.#dispatch({ type: 'addressLost', reason: `the device ${device} was deleted` })
  }

  /** Probes the TCP connection of an Established session, and calls `onUnanswered` if the probe is not acknowledged. */
  probe(onUnanswered: () => void): void {
    if (this.#machine.state === 'Established') this.#connections.get(this.#machine.primary)?.probe(onUnanswered)
  }

  /** Makes a session in backoff dial immediately. */
  retry(): void {
    this.#dispatch({ type: 'retry' })
  }

  /**
   * Records that another speaker could connect to the peer only with an OPEN without capabilities. This session can
   * then send such an OPEN without the usual wait.
   */
  confirmFallback(): void {
    this.#dispatch({ type: 'fallbackConfirmed' })
  }

  /** Applies new runtime settings without closing any connection. */
  configure(intervals: BgpRuntimeSettings): void {
    this.#dispatch({ type: 'configure', intervals })
  }

  /** Handles an inbound connection from the peer. The session takes ownership of the stream. */
  accept(stream: BgpStream): void {
    if (this.#connections.isFull) {
      stream.destroy()
      return
    }

    this.#pendingInbound.push(stream)
    this.#dispatch({ type: 'accepted' })
  }

  getStatus(): BgpSessionStatus {
    const primary = this.#connections.get(this.#machine.primary)
    return buildBgpSessionStatus(this.#machine, {
      sinceMs: this.#sinceMs,
      local: primary?.local ?? null,
      remote: primary?.remote ?? null,
      timersMs: this.#timers.leftMs(),
      waitingBytes: primary?.waitingBytes ?? 0,
      counters: this.#counters.counters,
      lastError: this.#counters.lastError,
      lastDown: this.#counters.lastDown,
    })
  }

  /** Waits until all current connections are closed, which is at most 2 s after they were ended. */
  waitForClose(): Promise<void> {
    return this.#connections.waitForClose()
  }

  /** Queues an event and processes the queue in order, including events that are raised while actions execute. */
  #dispatch(event: BgpFsmEvent): void {
    this.#events.push(event)
    if (this.#isBusy) return

    this.#isBusy = true
    for (let next = this.#events.shift(); next !== undefined; next = this.#events.shift()) this.#process(next)
    this.#isBusy = false
  }

  /** Applies one event to the state machine and executes the resulting actions. */
  #process(event: BgpFsmEvent): void {
    const { clock } = this.#options
    const [machine, actions] = stepBgpSession({ ...this.#machine, nowMs: clock.monotonicMs() }, event)
    if (machine.state !== this.#machine.state) this.#sinceMs = clock.wallMs()
    this.#machine = machine

    this.#connections.applyCodecOptions(machine.primary, machine.negotiated)
    for (const action of actions) this.#execute(action)
  }

  #onExpired(timer: BgpTimerName): void {
    // RFC 9687: a peer that is still reading is not stalled, however slow it is.
    const isSendProgressing = this.#connections.get(this.#machine.primary)?.pollSendProgress() === true
    if (isSendProgressing) this.#dispatch({ type: 'sent' })

    const isSendHoldRestarted = timer === 'sendHold' && isSendProgressing
    if (!isSendHoldRestarted) this.#dispatch({ type: 'expired', timer })
  }

  #execute(action: BgpFsmAction): void {
    switch (action.type) {
      case 'connect':
        runInBackground('dialling a BGP peer', this.#dial(action.id))
        break
      case 'adopt':
        this.#connections.add(action.id, this.#pendingInbound.shift())
        break
      case 'refuse':
        this.#connections.reject(this.#pendingInbound.shift(), action.message)
        break
      case 'send':
        this.#connections.send(action.id, action.message)
        break
      case 'close':
        this.#connections.close(action.id, action.abort)
        break
      case 'arm':
        this.#timers.arm(action.timer, action.ms)
        break
      case 'disarm':
        for (const timer of action.timers) this.#timers.disarm(timer)
        break
      default:
        this.#report(action)
    }
  }

  #report(action: Extract<BgpFsmAction, { type: 'established' | 'down' | 'failed' | 'deliver' }>): void {
    const { clock, onDown, onUpdate, onRefresh } = this.#options
    switch (action.type) {
      case 'established':
        this.#reportEstablished(action.negotiated)
        break
      case 'deliver': {
        const { message } = action
        if (message.type === 'update') onUpdate(message)
        else if (message.family !== null) onRefresh(message.family)
        break
      }
      case 'down':
        this.#counters.recordEnd('down', { reason: action.reason, atMs: clock.wallMs() })
        onDown(action.reason)
        break
      case 'failed':
        this.#reportFailure(action.reason)
        break
    }
  }

  #reportEstablished(negotiated: NegotiatedSession): void {
    const { onEstablished } = this.#options
    this.#counters.recordUp()
    this.#attempt = null

    const connection = this.#connections.get(this.#machine.primary)
    const send = (bytes: Uint8Array): boolean => connection?.sendBytes(bytes) ?? false
    onEstablished(negotiated, send, connection?.local ?? null)
  }

  /** Reports a failed connection attempt, with a hint about its source address if that may be the cause. */
  #reportFailure(cause: string): void {
    const { clock, describeSource, onFailed } = this.#options
    const attempt = this.#attempt
    this.#attempt = null

    // A router that does not know the source address ends the connection before it sends an OPEN.
    const opensReceivedNow = this.#counters.counters.received.open
    const endedWithoutOpen = attempt !== null && attempt.opensReceivedBefore === opensReceivedNow
    const sourceHint = endedWithoutOpen ? (describeSource?.(attempt.source) ?? '') : ''
    const reason = cause + sourceHint

    this.#counters.recordEnd('failed', { reason, atMs: clock.wallMs(), ...(attempt && { source: attempt.source }) })
    onFailed(reason)
  }

  async #dial(id: number): Promise<void> {
    let stream: BgpStream
    try {
      stream = await this.#options.connect()
    } catch (error) {
      if (!(error instanceof OperationalError)) throw error
      this.#dispatch({ type: 'connectFailed', id, reason: error.message })
      return
    }

    const opensReceivedBefore = this.#counters.counters.received.open
    this.#attempt = stream.local ? { source: stream.local.address, opensReceivedBefore } : null
    this.#connections.add(id, stream)
    this.#dispatch({ type: 'connected', id })
  }
}

type TimersOptions = Readonly<{ clock: Clock; random: () => number; onExpired(timer: BgpTimerName): void }>

/** Manages the named timers of one BGP session. */
class SessionTimers {
  readonly #options: TimersOptions
  readonly #armed = new Map<BgpTimerName, Readonly<{ timer: Timer; atMs: number }>>()

  constructor(options: TimersOptions) {
    this.#options = options
  }

  /** Starts a timer with jitter, or restarts it if it is running. */
  arm(name: BgpTimerName, ms: number): void {
    const { clock, random, onExpired } = this.#options

    this.#armed.get(name)?.timer.cancel()
    const delayMs = applyTimerJitter(name, ms, random())
    const atMs = clock.monotonicMs() + delayMs

    const expire = (): void => {
      this.#armed.delete(name)
      onExpired(name)
    }
    // After a process stall, the hold timer fires before buffered data is read, so it gets HOLD_TIMER_GRACE_MS extra.
    const startGracePeriod = (): void => {
      this.#armed.set(name, { timer: clock.after(HOLD_TIMER_GRACE_MS, expire), atMs })
    }

    const timer = clock.after(delayMs, name === 'hold' ? startGracePeriod : expire)
    this.#armed.set(name, { timer, atMs })
  }

  disarm(name: BgpTimerName): void {
    this.#armed.get(name)?.timer.cancel()
    this.#armed.delete(name)
  }

  /** Returns the remaining time in milliseconds of each running timer. */
  leftMs(): Partial<Record<BgpTimerName, number>> {
    const nowMs = this.#options.clock.monotonicMs()
    return Object.fromEntries([...this.#armed].map(([name, { atMs }]) => [name, Math.max(0, atMs - nowMs)]))
  }
}
