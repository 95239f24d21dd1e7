// SPDX-License-Identifier: Apache-2.0
/** In-memory BFD fast path: a model of the native BFD thread on a simulated clock and network. */

import { areBytesEqual } from '../../../src/gossip/member.ts'
import type { Clock, Timer } from '../../../src/lib/clock.ts'
import { OperationalError } from '../../../src/lib/errors.ts'
import type { BfdFastPathCounters, BfdSessionCounters } from '../../../src/net/bfd-counters.ts'
import type {
  BfdEchoConfig,
  BfdFastPath,
  BfdFastPathListener,
  BfdFastPathPeer,
  BfdFastPathSession,
  BfdReceivedPacket,
  FastPathId,
} from '../../../src/net/bfd-fast-path.ts'
import { parseIp } from '../../../src/net/ip.ts'
import type { NetworkErrorDetails, SocketAddress, SocketFactory } from '../../../src/net/socket-interfaces.ts'
import { matchesBfdSession, readYourDiscriminator } from './bfd-demultiplex.ts'
import {
  configureEcho,
  type DetectionTimer,
  extendDetectionTimer,
  resetDetectionTimer,
  SimBfdEchoFunction,
} from './bfd-echo.ts'
import {
  createRateLimitWindow,
  type SessionRateLimit,
  tryAdmitPacket,
  type UnknownSourceRateLimit,
} from './bfd-rate-limits.ts'
import { closeWhenBound, createIdleSession, NEVER, type Session, type Socket } from './bfd-session.ts'
import { skipEventLoopAfterTimer } from './clock.ts'
import { SimWatchdog } from './watchdog.ts'

const MAX_BYTES = 256
/** Maximum number of datagrams queued in a socket that is not being read. */
const MAX_RECEIVE_QUEUE = 256
/** Start of the source port range for BFD sessions (RFC 5881 §4). */
const MIN_SOURCE_PORT = 49_152
const SOURCE_PORT_COUNT = 16_384
/** The simulated network has no TTL, so it is carried in a byte that precedes the packet. */
const TTL_BYTES = 1

export type SimBfdOptions = Readonly<{
  clock: Clock
  network: Pick<SocketFactory, 'bindDatagrams'>
  random: () => number
  lateMs?: number
  /** Clock of the process's JavaScript timers. Defaults to `clock`. */
  processClock?: Pick<Clock, 'monotonicMs'>
}>

export class SimBfdFastPath implements BfdFastPath {
  readonly #options: SimBfdOptions
  readonly #sockets = new Map<FastPathId, Socket>()
  readonly #sessions = new Map<FastPathId, Session>()
  readonly #unknownSourceLimit: UnknownSourceRateLimit = {
    all: createRateLimitWindow(),
    bySource: new Map(),
    queued: 0,
  }
  readonly #counts = {
    sent: 0,
    unsent: 0,
    accepted: 0,
    reported: 0,
    authFailed: 0,
    ttl: 0,
    flood: 0,
    oversized: 0,
    interface: 0,
  }
  readonly #echoes: SimBfdEchoFunction
  #listener: BfdFastPathListener | undefined
  #lastId = 0
  #wakeupTimer: Timer | undefined
  #wakeupMs = NEVER
  /** Sequence number of the last authenticated packet. */
  #lastSequence = 0
  readonly #heartbeat: SimWatchdog
  /** Packets that arrived while the watchdog had suspended the fast path. */
  readonly #unread: (() => void)[] = []
  /** Events that have not been delivered to JavaScript yet. */
  #events: (() => void)[] = []
  #hasQueuedMicrotask = false
  #busy = false
  #closed = false

  constructor(options: SimBfdOptions) {
    this.#options = options
    this.#heartbeat = new SimWatchdog(options.processClock ?? options.clock)
    this.#echoes = new SimBfdEchoFunction({
      ...options,
      sessions: () => this.#sessions.values(),
      nowMs: () => options.clock.monotonicMs(),
      onDropped: (reason) => this.#counts[reason]++,
    })
  }

  listen(listener: BfdFastPathListener): void {
    this.#listener = listener
  }

  openSocket(local: SocketAddress, { ttl }: Readonly<{ ttl: number }>): FastPathId {
    for (const other of this.#sockets.values()) {
      if (other.local.address === local.address && other.local.port === local.port) {
        throw new OperationalError<NetworkErrorDetails>(
          { code: 'addressInUse' },
          `UDP ${local.address} port ${local.port} is in use`,
        )
      }
    }

    const id = ++this.#lastId
    const socket = this.#bind(local, ttl, (bytes, from) => this.#runThread(() => this.#receive(id, from, bytes)))
    this.#sockets.set(id, socket)
    return id
  }

  closeSocket(id: FastPathId): void {
    for (const [sessionId, session] of this.#sessions) {
      if (session.socket === id) this.closeSession(sessionId)
    }

    const socket = this.#sockets.get(id)
    this.#sockets.delete(id)
    if (socket) closeWhenBound(socket)
  }

  openSession(socket: FastPathId, peer: BfdFastPathPeer): FastPathId {
    const opened = this.#sockets.get(socket)
    const addresses = [opened?.local.address, peer.to.address, peer.source?.address ?? peer.to.address]
    const families = new Set(addresses.map((address) => parseIp(address ?? '')?.family))
    if (families.size > 1) {
      throw new OperationalError<NetworkErrorDetails>({ code: 'noAddress' }, 'the socket is of the other IP family')
    }
    if (peer.to.address.startsWith('fe80:') && peer.device === undefined) {
      throw new OperationalError<NetworkErrorDetails>({ code: 'noAddress' }, 'a link-local address needs a device')
    }

    const id = ++this.#lastId
    const sourceSocket =
      peer.source && opened ? this.#bind(this.#allocateSourcePort(peer.source), opened.ttl, () => undefined) : null
    this.#sessions.set(id, createIdleSession(socket, peer, sourceSocket))

    this.#echoes.prepare(peer)
    return id
  }

  setSession(id: FastPathId, state: BfdFastPathSession, now: boolean): void {
    const session = this.#sessions.get(id)
    if (!session) return

    this.#detectSuspension()
    const nowMs = this.#options.clock.monotonicMs()
    session.generation++
    session.state = state
    session.timer.detectMs = state.detectUs / 1000
    resetDetectionTimer(session.timer, nowMs)

    const nextSendMs = nowMs + this.#jitterIntervalMs(state)
    if (state.packet.length === 0 || state.intervalUs === 0) session.sendAtMs = NEVER
    else if (now || nextSendMs < session.sendAtMs) session.sendAtMs = nextSendMs
    if (now && state.packet.length > 0) this.#send(session, state.packet)

    this.#scheduleWakeup()
  }

  send(id: FastPathId, packet: Uint8Array): void {
    const session = this.#sessions.get(id)
    if (session) this.#send(session, packet)
  }

  setEcho(id: FastPathId, echo: BfdEchoConfig | null): void {
    const session = this.#sessions.get(id)
    if (!session) return

    this.#detectSuspension()
    configureEcho(session, echo, this.#options.clock.monotonicMs())
    this.#scheduleWakeup()
  }

  sessionCounters(id: FastPathId): BfdSessionCounters {
    const counts = this.#sessions.get(id)?.counts
    return counts ? { ...counts } : { controlIn: 0, controlOut: 0, echoIn: 0, echoOut: 0, looped: 0 }
  }

  readSilenceMs(id: FastPathId): number {
    const timer = this.#sessions.get(id)?.timer
    return timer ? Math.max(timer.gapMs ?? 0, this.#options.clock.monotonicMs() - timer.lastReceivedMs) : 0
  }

  /** Always returns false, because simulated interfaces never disappear. */
  isDeviceDeleted(): boolean {
    return false
  }

  closeSession(id: FastPathId): void {
    const sourceSocket = this.#sessions.get(id)?.sourceSocket
    if (sourceSocket) closeWhenBound(sourceSocket)
    this.#sessions.delete(id)
  }

  heartbeat(withinMs: number): void {
    const overdueMs = this.#heartbeat.heartbeat(withinMs)
    if (overdueMs === 0) return

    this.#detectSuspension()
    for (const read of this.#unread.splice(0)) read()
    this.#tick()
  }

  counters(): BfdFastPathCounters {
    const { sent, unsent, accepted, reported, authFailed, ...dropped } = this.#counts
    return { sent, sendErrors: unsent, accepted, reported, authFailed, dropped }
  }

  close(): void {
    this.#closed = true
    for (const id of this.#sockets.keys()) this.closeSocket(id)
    this.#echoes.close()
    this.#sessions.clear()
    this.#wakeupTimer?.cancel()
  }

  /** Simulates a blocked JavaScript thread: events are queued while the fast path keeps running. */
  setBusy(busy: boolean): void {
    this.#busy = busy
    if (busy) return

    for (const event of this.#events.splice(0)) event()
  }

  readonly #wakeUp = (): void => this.#runThread(() => this.#tick())

  /** Runs one step of the native thread. Most steps have no event for JavaScript. */
  #runThread(step: () => void): void {
    this.#hasQueuedMicrotask = false
    step()
    if (!this.#hasQueuedMicrotask) skipEventLoopAfterTimer()
  }

  #receive(socket: FastPathId, from: SocketAddress, datagram: Uint8Array): void {
    if (this.#heartbeat.overdueMs > 0) {
      if (this.#unread.length < MAX_RECEIVE_QUEUE) this.#unread.push(() => this.#receive(socket, from, datagram))
      return
    }

    this.#detectSuspension()
    const ttl = datagram[0] ?? null
    const bytes = new Uint8Array(datagram.slice(TTL_BYTES))
    if (bytes.length > MAX_BYTES) {
      this.#counts.oversized++
      return
    }

    const arrival = { socket, from, ttl, bytes }
    const matching: [FastPathId, Session][] = []
    for (const entry of this.#sessions) {
      if (matchesBfdSession(entry[1], arrival)) matching.push(entry)
    }

    if (matching.length > 0) this.#authenticateAndHandle(matching, arrival)
    else if (this.#requiresAuth(socket)) this.#counts.authFailed++
    else this.#deliverToListener({ ...arrival, session: null }, this.#unknownSourceLimit)

    this.#scheduleWakeup()
  }

  #authenticateAndHandle(
    sessions: readonly (readonly [FastPathId, Session])[],
    arrival: Omit<BfdReceivedPacket, 'session'>,
  ): void {
    for (const session of sessions) {
      const { auth } = session[1]
      const bytes = auth ? auth.verify(arrival.bytes) : arrival.bytes
      if (bytes) return this.#handlePacket(session, { ...arrival, bytes })
    }
    this.#counts.authFailed++
  }

  #requiresAuth(id: FastPathId): boolean {
    return this.#sessions.values().some(({ socket, auth }) => socket === id && auth !== null)
  }

  #handlePacket([id, session]: readonly [FastPathId, Session], arrival: Omit<BfdReceivedPacket, 'session'>): void {
    if ((arrival.ttl ?? -1) < session.peer.minTtl) {
      this.#counts.ttl++
      return
    }

    const hasDiscriminator = readYourDiscriminator(arrival.bytes) !== 0
    if (hasDiscriminator) session.counts.controlIn++

    if (arrival.bytes.length > 0 && areBytesEqual(arrival.bytes, session.state.expected)) {
      this.#counts.accepted++
      resetDetectionTimer(session.timer, this.#options.clock.monotonicMs())
    } else {
      this.#deliverToListener({ ...arrival, session: id }, session.rateLimits[hasDiscriminator ? 1 : 0])
    }
  }

  #deliverToListener(arrival: BfdReceivedPacket, rateLimit: SessionRateLimit | UnknownSourceRateLimit): void {
    const nowMs = this.#options.clock.monotonicMs()
    const isAdmitted = tryAdmitPacket(arrival.from.address, rateLimit, nowMs)
    if (!isAdmitted) {
      this.#counts.flood++
      return
    }

    rateLimit.queued++
    this.#counts.reported++
    this.#post(() => {
      rateLimit.queued--
      if (arrival.session === null || this.#sessions.has(arrival.session)) this.#listener?.onPacket(arrival)
    })
  }

  #post(event: () => void): void {
    const deliver = () => {
      if (!this.#closed) event()
    }

    this.#hasQueuedMicrotask = true
    if (this.#busy) this.#events.push(deliver)
    else queueMicrotask(deliver)
  }

  #send({ socket: id, peer, sourceSocket, auth, counts }: Session, packet: Uint8Array): void {
    const socket = sourceSocket ?? this.#sockets.get(id)
    if (!socket) return

    this.#counts.sent++
    counts.controlOut++

    this.#lastSequence = Math.max(this.#lastSequence + 1, Math.floor(this.#options.clock.monotonicMs() * 1000))
    const payload = auth ? auth.sign(packet, this.#lastSequence) : packet
    const datagram = new Uint8Array(TTL_BYTES + payload.length)
    datagram[0] = socket.ttl
    datagram.set(payload, TTL_BYTES)

    if (socket.datagrams) return socket.datagrams.send(peer.to, datagram)

    this.#hasQueuedMicrotask = true
    socket.bound.then(
      (datagrams) => datagrams.send(peer.to, datagram),
      () => {},
    )
  }

  #tick(): void {
    if (this.#heartbeat.overdueMs > 0) return

    this.#detectSuspension()
    const nowMs = this.#options.clock.monotonicMs()

    for (const [id, session] of this.#sessions) {
      const { generation, echo } = session
      this.#expireTimerIfDue(session.timer, () => {
        if (this.#sessions.get(id)?.generation === generation) this.#listener?.onDetectionTimeout(id)
      })

      const { generation: echoGeneration } = echo
      this.#expireTimerIfDue(echo.timer, () => {
        if (this.#sessions.get(id)?.echo.generation === echoGeneration) this.#listener?.onEchoTimeout?.(id)
      })

      if (echo.sendAtMs <= nowMs) this.#sendEcho(session)
      if (session.sendAtMs > nowMs) continue
      this.#send(session, session.state.packet)
      session.sendAtMs = nowMs + this.#jitterIntervalMs(session.state)
    }

    this.#scheduleWakeup()
  }

  #sendEcho(session: Session): void {
    this.#counts.sent++
    this.#hasQueuedMicrotask = true
    this.#echoes.send(session)

    const { intervalUs } = session.echo
    session.echo.sendAtMs = this.#options.clock.monotonicMs() + this.#jitterIntervalMs({ ...session.state, intervalUs })
  }

  #expireTimerIfDue(timer: DetectionTimer, event: () => void): void {
    if (timer.expiresAtMs > this.#options.clock.monotonicMs()) return

    timer.expiresAtMs = NEVER
    this.#post(event)
  }

  #detectSuspension(): void {
    const nowMs = this.#options.clock.monotonicMs()
    const lateMs = nowMs - this.#wakeupMs
    const thresholdMs = this.#options.lateMs ?? 50
    if (thresholdMs === 0 || lateMs <= thresholdMs) return

    for (const session of this.#sessions.values()) {
      session.sendAtMs = Math.max(session.sendAtMs, nowMs)
      session.echo.sendAtMs = Math.max(session.echo.sendAtMs, nowMs)
      for (const timer of [session.timer, session.echo.timer]) extendDetectionTimer(timer, lateMs, nowMs)
    }

    this.#wakeupMs = NEVER
    this.#wakeupTimer?.cancel()
    this.#post(() => this.#listener?.onPaused(Math.floor(lateMs)))
  }

  #scheduleWakeup(): void {
    let firstMs = NEVER
    for (const { sendAtMs, timer, echo } of this.#sessions.values()) {
      firstMs = Math.min(firstMs, sendAtMs, timer.expiresAtMs, echo.sendAtMs, echo.timer.expiresAtMs)
    }

    if (firstMs === this.#wakeupMs || this.#closed) return

    this.#wakeupTimer?.cancel()
    this.#wakeupMs = firstMs
    const { clock } = this.#options
    this.#wakeupTimer = firstMs === NEVER ? undefined : clock.after(firstMs - clock.monotonicMs(), this.#wakeUp)
  }

  #bind(local: SocketAddress, ttl: number, onReceived: (bytes: Uint8Array, from: SocketAddress) => void): Socket {
    const bound = this.#options.network.bindDatagrams({ local, onReceived, onError: () => {} })
    const socket: Socket = { local, ttl, bound, datagrams: null }
    bound.then(
      (datagrams) => (socket.datagrams = datagrams),
      () => {},
    )
    return socket
  }

  #allocateSourcePort({ address }: Readonly<{ address: string }>): SocketAddress {
    const usedPorts = new Set([...this.#sessions.values()].map(({ sourceSocket }) => sourceSocket?.local.port))
    let port = MIN_SOURCE_PORT + Math.floor(this.#options.random() * SOURCE_PORT_COUNT)
    while (usedPorts.has(port)) port = MIN_SOURCE_PORT + ((port + 1 - MIN_SOURCE_PORT) % SOURCE_PORT_COUNT)
    return { address, port }
  }

  // Returns the transmit interval, reduced by a random jitter (RFC 5880 §6.8.7).
  #jitterIntervalMs({ intervalUs, detectMult }: BfdFastPathSession): number {
    const minFactor = 0.75
    const maxFactor = detectMult === 1 ? 0.9 : 1
    return Math.max(1, (intervalUs / 1000) * (minFactor + (maxFactor - minFactor) * this.#options.random()))
  }
}
