// SPDX-License-Identifier: Apache-2.0
/**
 * Manages the TCP connections with a BGP peer: frames the byte stream into messages, and flushes the final message
 * before closing.
 */
import type { Clock } from '../lib/clock.ts'
import type { BgpStream } from '../net/bgp-sockets.ts'
import type { SocketAddress } from '../net/socket-interfaces.ts'
import { getReceiveOptions, type NegotiatedSession } from './capability-negotiation.ts'
import { decodeBgpMessage, encodeBgpMessage } from './codec/codec.ts'
import { BgpMessageFramer } from './codec/framer.ts'
import { type BgpMessage, type CodecOptions, INITIAL_CODEC_OPTIONS } from './codec/message-types.ts'
import type { BgpConnectionRef, BgpFsmEvent } from './fsm.ts'
import type { BgpSessionCounters } from './session-counters.ts'

/** Time allowed for a final NOTIFICATION to be sent and for the peer to close its side of the connection. */
const LINGER_MS = 2000
/**
 * Timeout for the TCP acknowledgment of a probe. It exceeds the maximum delayed ACK (RFC 1122 §4.2.3.2) and allows a
 * lost segment to be retransmitted.
 */
const PROBE_TIMEOUT_MS = 600

type ConnectionDeps = Readonly<{
  clock: Clock
  counters: BgpSessionCounters
  /** Receives connection events. No event follows a `closed` event or a local call to `close`. */
  dispatch(event: BgpFsmEvent): void
}>

class BgpConnection {
  readonly id: number
  readonly local: SocketAddress | null
  readonly remote: SocketAddress
  /** Negotiated codec options, which apply to all subsequent messages in each direction. */
  sendOptions: CodecOptions = INITIAL_CODEC_OPTIONS
  receiveOptions: CodecOptions = INITIAL_CODEC_OPTIONS
  readonly #stream: BgpStream
  readonly #deps: ConnectionDeps
  readonly #framer = new BgpMessageFramer()
  readonly #socketClosed = Promise.withResolvers<void>()
  #isClosed = false
  #writtenBytes = 0
  #flushedBytes = 0

  constructor(id: number, stream: BgpStream, deps: ConnectionDeps) {
    this.id = id
    this.local = stream.local ?? null
    this.remote = stream.remote
    this.#stream = stream
    this.#deps = deps

    stream.listen({
      onData: (bytes) => this.#read(bytes),
      onEnd: () => this.#onLost('the peer has closed the connection'),
      onClose: (error) => {
        this.#socketClosed.resolve()
        this.#onLost(error?.message ?? 'the connection was closed')
      },
    })
  }

  /** Promise that resolves when the socket is closed. */
  get socketClosed(): Promise<void> {
    return this.#socketClosed.promise
  }

  /** True once either side has closed the connection. The final message may still be in flight. */
  get isClosed(): boolean {
    return this.#isClosed
  }

  get waitingBytes(): number {
    return this.#stream.bufferedBytes
  }

  send(message: BgpMessage): void {
    this.sendBytes(encodeBgpMessage(message, this.sendOptions))
  }

  /** Sends one complete encoded message. Returns false if the send buffer is full or the connection is closed. */
  sendBytes(bytes: Uint8Array): boolean {
    if (this.#isClosed) return false

    this.#writtenBytes += bytes.length
    this.#deps.counters.sent(bytes)
    return this.#stream.write(bytes)
  }

  /** Sends a KEEPALIVE and calls `onUnanswered` if the peer's TCP stack does not acknowledge it in time. */
  probe(onUnanswered: () => void): void {
    this.send({ type: 'keepalive' })
    this.#deps.clock.after(PROBE_TIMEOUT_MS, () => {
      if (!this.#isClosed && this.#stream.isRetransmitting?.() === true) onUnanswered()
    })
  }

  /** Allows queued data to be sent from the connection's local address even though this node has lost that address. */
  keepSource(): void {
    this.#stream.keepSource?.()
  }

  /**
   * Returns whether the peer's TCP stack has accepted data since the last call, or no data is queued. Each call records
   * the current position, which the next call compares with.
   */
  pollSendProgress(): boolean {
    const { bufferedBytes } = this.#stream
    const before = this.#flushedBytes
    this.#flushedBytes = this.#writtenBytes - bufferedBytes
    return bufferedBytes === 0 || this.#flushedBytes > before
  }

  /** Closes the connection. Unless `abort` is set, queued data is still sent for up to LINGER_MS. */
  close({ abort = false } = {}): void {
    if (this.#isClosed) return
    this.#isClosed = true

    if (abort) {
      this.#stream.destroy()
      return
    }

    this.#stream.end()
    const timer = this.#deps.clock.after(LINGER_MS, () => this.#stream.destroy())
    void this.#socketClosed.promise.then(() => timer.cancel())
  }

  #read(bytes: Uint8Array): void {
    if (this.#isClosed) return

    const { id } = this
    const { counters, dispatch } = this.#deps
    this.#framer.push(bytes)

    // Decode one message at a time, because each may change how the next is decoded or close the connection.
    while (!this.#isClosed) {
      const frame = this.#framer.next(this.receiveOptions.maxBytes)
      const needsMoreBytes = frame === null
      if (needsMoreBytes) return

      // The framer returns the bytes of one message, or the error if the message's header is malformed.
      const decoded = frame instanceof Uint8Array ? decodeBgpMessage(frame, this.receiveOptions) : frame
      counters.received(decoded)

      // Stop here, because message boundaries are lost after a malformed message.
      if ('malformed' in decoded) {
        dispatch({ type: 'malformed', id, malformed: decoded.malformed })
        return
      }
      dispatch({ type: 'message', id, message: decoded })
    }
  }

  #onLost(reason: string): void {
    if (this.#isClosed) return

    this.close()
    this.#deps.dispatch({ type: 'closed', id: this.id, reason })
  }
}

/**
 * Maximum number of connections per peer: two in use and a few that are closing. It prevents a peer that reconnects
 * endlessly from exhausting sockets.
 */
const MAX_CONNECTIONS_PER_PEER = 8

/** ID given to rejected connections. IDs assigned by the state machine start at 1. */
const REJECTED_CONNECTION_ID = 0

/** Tracks the TCP connections of one BGP session, both open and closing. */
export class BgpConnectionSet {
  readonly #deps: ConnectionDeps
  readonly #connections = new Set<BgpConnection>()

  constructor(deps: ConnectionDeps) {
    this.#deps = deps
  }

  /** True if the peer has reached its connection limit. */
  get isFull(): boolean {
    return this.#connections.size >= MAX_CONNECTIONS_PER_PEER
  }

  add(id: number, stream: BgpStream | undefined): void {
    if (stream !== undefined) this.#open(id, stream)
  }

  /** Rejects an inbound connection by sending a final message and closing it. */
  reject(stream: BgpStream | undefined, message: BgpMessage): void {
    if (stream === undefined) return
    const connection = this.#open(REJECTED_CONNECTION_ID, stream)
    connection.send(message)
    connection.close()
  }

  /** Applies the negotiated codec options to a connection. */
  applyCodecOptions(ref: BgpConnectionRef | null, negotiated: NegotiatedSession | null): void {
    const connection = this.get(ref)
    if (connection === undefined || negotiated === null || connection.sendOptions === negotiated.codecOptions) return

    connection.sendOptions = negotiated.codecOptions
    connection.receiveOptions = getReceiveOptions(negotiated)
  }

  get(ref: BgpConnectionRef | null): BgpConnection | undefined {
    return ref === null ? undefined : this.#findOpen(ref.id)
  }

  send(id: number, message: BgpMessage): void {
    this.#findOpen(id)?.send(message)
  }

  close(id: number, abort: boolean): void {
    this.#findOpen(id)?.close({ abort })
  }

  async waitForClose(): Promise<void> {
    await Promise.all([...this.#connections].map(({ socketClosed }) => socketClosed))
  }

  #findOpen(id: number): BgpConnection | undefined {
    return this.#connections.values().find((connection) => connection.id === id && !connection.isClosed)
  }

  #open(id: number, stream: BgpStream): BgpConnection {
    const connection = new BgpConnection(id, stream, this.#deps)
    this.#connections.add(connection)
    void connection.socketClosed.then(() => this.#connections.delete(connection))
    return connection
  }
}
