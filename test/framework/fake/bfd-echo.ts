// SPDX-License-Identifier: Apache-2.0
/**
 * Echo function of the simulated BFD fast path. It mirrors the native IPv6 implementation, the only variant that the
 * simulated network supports.
 */
import type { BfdEchoConfig, BfdFastPathPeer } from '../../../src/net/bfd-fast-path.ts'
import type { DatagramSocket, SocketAddress, SocketFactory } from '../../../src/net/socket-interfaces.ts'

const ECHO_PORT = 3785
const ECHO_BYTES = 24
const DISCRIMINATOR_OFFSET = 4
const ECHO_ID_OFFSET = 8
const SENT_TTL = 255
const MAX_PACKET_BYTES = 256
const MAX_LOOPED_PER_SECOND = 200
const MAX_OUTSTANDING_ECHOES = 16

export type RateLimitWindow = { sinceMs: number; count: number }

/** Counts an event and returns true if fewer than `limit` events have occurred in the current one-second window. */
export function tryAcquireRateLimit(window: RateLimitWindow, limit: number, nowMs: number): boolean {
  if (window.count === 0 || nowMs - window.sinceMs >= 1000) {
    window.sinceMs = nowMs
    window.count = 0
  }

  if (window.count >= limit) return false
  window.count++
  return true
}

/** BFD detection timer. Its deadline is extended after the process was suspended. */
export type DetectionTimer = { detectMs: number; lastReceivedMs: number; gapMs?: number; expiresAtMs: number }

/** Restarts the detection timer from now, after a received packet or a configuration change. */
export function resetDetectionTimer(timer: DetectionTimer, nowMs: number): void {
  timer.gapMs = nowMs - timer.lastReceivedMs
  timer.lastReceivedMs = nowMs
  timer.expiresAtMs = timer.detectMs > 0 ? nowMs + timer.detectMs : Number.POSITIVE_INFINITY
}

/**
 * Extends the deadline by the duration of a process suspension, in total by at most one detection time. A suspension
 * longer than the detection time restarts the timer.
 */
export function extendDetectionTimer(timer: DetectionTimer, lateMs: number, nowMs: number): void {
  if (timer.expiresAtMs === Number.POSITIVE_INFINITY) return
  if (lateMs >= timer.detectMs) resetDetectionTimer(timer, nowMs)
  else timer.expiresAtMs = Math.min(timer.expiresAtMs + lateMs, timer.lastReceivedMs + 2 * timer.detectMs)
}

export type BfdEchoState = {
  generation: number
  intervalUs: number
  sendAtMs: number
  timer: DetectionTimer
  outstanding: bigint[]
  looped: RateLimitWindow
}

/** The parts of a simulated BFD session that the echo function uses. */
export type EchoSession = Readonly<{
  peer: BfdFastPathPeer
  echo: BfdEchoState
  counts: { echoIn: number; echoOut: number; looped: number }
}>

export type EchoDeps = Readonly<{
  network: Pick<SocketFactory, 'bindDatagrams'>
  random: () => number
  sessions: () => Iterable<EchoSession>
  nowMs: () => number
  onDropped: (reason: 'ttl' | 'flood' | 'oversized') => void
}>

/** Returns the echo state of a session whose echo function is disabled. */
export function createIdleEchoState(): BfdEchoState {
  const timer = { detectMs: 0, lastReceivedMs: 0, expiresAtMs: Number.POSITIVE_INFINITY }
  const looped = { sinceMs: 0, count: 0 }
  return { generation: 0, intervalUs: 0, sendAtMs: Number.POSITIVE_INFINITY, timer, outstanding: [], looped }
}

/** Applies a new echo configuration to a session. Null disables the echo function. */
export function configureEcho({ echo, peer }: EchoSession, config: BfdEchoConfig | null, nowMs: number): void {
  echo.generation++

  const mayEcho = peer.source !== undefined && peer.minTtl === SENT_TTL
  echo.intervalUs = mayEcho ? (config?.intervalUs ?? 0) : 0
  echo.timer.detectMs = echo.intervalUs > 0 ? (config?.detectUs ?? 0) / 1000 : 0

  resetDetectionTimer(echo.timer, nowMs)
  echo.sendAtMs = echo.intervalUs > 0 ? nowMs : Number.POSITIVE_INFINITY
}

export class SimBfdEchoFunction {
  readonly #deps: EchoDeps
  readonly #sockets = new Map<string, Promise<DatagramSocket>>()

  constructor(deps: EchoDeps) {
    this.#deps = deps
  }

  /** Starts listening for echo packets on the session's source address. */
  prepare({ source, minTtl }: BfdFastPathPeer): void {
    if (source === undefined || minTtl !== SENT_TTL || this.#sockets.has(source.address)) return

    const local = { address: source.address, port: ECHO_PORT }
    const onReceived = (bytes: Uint8Array, from: SocketAddress) => this.#receive(source.address, from, bytes)
    const bound = this.#deps.network.bindDatagrams({ local, onReceived, onError: () => {} })

    this.#sockets.set(source.address, bound)
    bound.catch(() => this.#sockets.delete(source.address))
  }

  send({ peer, echo, counts }: EchoSession): void {
    // The upper half of the ID is random, and the lower half counts the echoes.
    const randomHalf = BigInt(1 + Math.floor(this.#deps.random() * 2 ** 30))
    const echoId = randomHalf * 2n ** 32n + BigInt(counts.echoOut)
    const bytes = Buffer.alloc(ECHO_BYTES)
    bytes.writeUInt32BE(peer.discriminator, DISCRIMINATOR_OFFSET)
    bytes.writeBigUInt64BE(echoId, ECHO_ID_OFFSET)

    echo.outstanding = [...echo.outstanding, echoId].slice(-MAX_OUTSTANDING_ECHOES)
    counts.echoOut++

    this.#sendDatagram(peer.source?.address ?? '', peer.to.address, [SENT_TTL, bytes])
  }

  close(): void {
    for (const bound of this.#sockets.values()) {
      bound.then(
        (datagrams) => datagrams.close(),
        () => {},
      )
    }
    this.#sockets.clear()
  }

  #receive(localAddress: string, from: SocketAddress, datagram: Uint8Array): void {
    const { sessions, onDropped, nowMs } = this.#deps
    const ttl = datagram[0] ?? 0
    const bytes = Buffer.from(datagram.subarray(1))
    if (bytes.length > MAX_PACKET_BYTES) return onDropped('oversized')

    const matchesSession = ({ peer }: EchoSession) =>
      peer.source?.address === localAddress && peer.to.address === from.address && peer.minTtl === SENT_TTL
    const session = [...sessions()].find(matchesSession)
    if (!session) return

    const isOwnEcho = acceptReturnedEcho(session, bytes, nowMs())
    if (isOwnEcho) return

    // The packet is an echo of the peer, so it is looped back.
    if (ttl !== SENT_TTL) return onDropped('ttl')
    const isWithinLimit = tryAcquireRateLimit(session.echo.looped, MAX_LOOPED_PER_SECOND, nowMs())
    if (!isWithinLimit) return onDropped('flood')

    session.counts.looped++
    this.#sendDatagram(localAddress, from.address, [SENT_TTL - 1, bytes])
  }

  #sendDatagram(localAddress: string, address: string, [ttl, bytes]: readonly [number, Uint8Array]): void {
    this.#sockets.get(localAddress)?.then(
      (datagrams) => datagrams.send({ address, port: ECHO_PORT }, Uint8Array.of(ttl, ...bytes)),
      () => {},
    )
  }
}

/**
 * Returns whether the packet is one of the session's outstanding echoes, and records it if so. Each echo is accepted
 * only once.
 */
function acceptReturnedEcho({ peer, echo, counts }: EchoSession, bytes: Buffer, nowMs: number): boolean {
  if (bytes.length !== ECHO_BYTES || bytes.readUInt32BE(DISCRIMINATOR_OFFSET) !== peer.discriminator) return false

  const at = echo.outstanding.indexOf(bytes.readBigUInt64BE(ECHO_ID_OFFSET))
  if (at < 0) return false

  echo.outstanding.splice(at, 1)
  counts.echoIn++
  resetDetectionTimer(echo.timer, nowMs)
  return true
}
