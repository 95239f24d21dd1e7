// SPDX-License-Identifier: Apache-2.0
/**
 * Manages the TCP connections with a BGP peer: frames the byte stream into messages, and flushes the final message
 * before closing.
 */
import type { Clock } from '../lib/clock.ts'
import type { PeerStream } from '../lib/peer-sockets.ts'
import type { SocketAddress } from '../lib/sockets.ts'
import { decode, encode } from './codec/codec.ts'
import { Framer } from './codec/framer.ts'
import { type Dialect, INITIAL_DIALECT, type Message } from './codec/message.ts'
import type { Call, Event } from './fsm.ts'
import type { Negotiated } from './negotiate.ts'
import type { Counting } from './session-counters.ts'

/** Time allowed for a final NOTIFICATION to be sent and for the peer to close its side of the connection. */
const LINGER_MS = 2000
/**
 * Timeout for the TCP acknowledgment of a probe. It exceeds the maximum delayed ACK (RFC 1122 §4.2.3.2) and allows a
 * lost segment to be retransmitted.
 */
const PROBE_MS = 600

type ConnectionContext = Readonly<{
  clock: Clock
  counting: Counting
  /** Receives connection events. No event follows a `closed` event or a local call to `close`. */
  feed(event: Event): void
}>

class Connection {
  readonly id: number
  readonly local: SocketAddress | null
  readonly remote: SocketAddress
  /** Negotiated codec options, which apply to all subsequent messages. */
  dialect: Dialect = INITIAL_DIALECT
  readonly #stream: PeerStream
  readonly #around: ConnectionContext
  readonly #framer = new Framer()
  readonly #gone = Promise.withResolvers<void>()
  #isOver = false
  #writtenBytes = 0
  #takenBytes = 0

  constructor(id: number, stream: PeerStream, around: ConnectionContext) {
    this.id = id
    this.local = stream.local ?? null
    this.remote = stream.remote
    this.#stream = stream
    this.#around = around
    stream.listen({
      onData: (bytes) => this.#read(bytes),
      onEnd: () => this.#lost('the peer has closed the connection'),
      onClose: (fault) => {
        this.#gone.resolve()
        this.#lost(fault?.message ?? 'the connection was closed')
      },
    })
  }

  /** Promise that resolves when the socket is closed. */
  get gone(): Promise<void> {
    return this.#gone.promise
  }

  /** True once either side has closed the connection. The final message may still be in flight. */
  get isOver(): boolean {
    return this.#isOver
  }

  get waitingBytes(): number {
    return this.#stream.bufferedBytes
  }

  send(message: Message): void {
    this.sendBytes(encode(message, this.dialect))
  }

  /** Sends one complete encoded message. Returns false if the send buffer is full or the connection is closed. */
  sendBytes(bytes: Uint8Array): boolean {
    if (this.#isOver) return false
    this.#writtenBytes += bytes.length
    this.#around.counting.sent(bytes)
    return this.#stream.write(bytes)
  }

  /** Sends a KEEPALIVE and calls `onUnanswered` if the peer's TCP stack does not acknowledge it in time. */
  probe(onUnanswered: () => void): void {
    this.send({ type: 'keepalive' })
    this.#around.clock.after(PROBE_MS, () => {
      if (!this.#isOver && this.#stream.isUnanswered?.() === true) onUnanswered()
    })
  }

  keepSource(): void {
    this.#stream.keepSource?.()
  }

  /** Returns whether the peer's TCP stack has accepted data since the last call, or no data is queued. */
  hasTaken(): boolean {
    const { bufferedBytes } = this.#stream
    const before = this.#takenBytes
    this.#takenBytes = this.#writtenBytes - bufferedBytes
    return bufferedBytes === 0 || this.#takenBytes > before
  }

  /** Closes the connection. Unless `abort` is set, queued data is still sent for up to LINGER_MS. */
  close(abort: boolean): void {
    if (this.#isOver) return
    this.#isOver = true
    if (abort) this.#stream.destroy()
    else {
      this.#stream.end()
      const timer = this.#around.clock.after(LINGER_MS, () => this.#stream.destroy())
      void this.#gone.promise.then(() => timer.cancel())
    }
  }

  #read(bytes: Uint8Array): void {
    if (this.#isOver) return
    const { id } = this
    const { counting, feed } = this.#around
    this.#framer.push(bytes)
    // Decode one message at a time, because each may change how the next is decoded or close the connection.
    while (!this.#isOver) {
      const next = this.#framer.next(this.dialect.maxBytes)
      if (next === null) return
      const decoded = next instanceof Uint8Array ? decode(next, this.dialect) : next
      counting.received(decoded)
      // Stop here, because message boundaries are lost after a malformed message.
      if ('malformed' in decoded) return feed({ type: 'malformed', id, malformed: decoded.malformed })
      feed({ type: 'message', id, message: decoded })
    }
  }

  #lost(why: string): void {
    if (this.#isOver) return
    this.close(false)
    this.#around.feed({ type: 'closed', id: this.id, why })
  }
}

/**
 * Maximum number of connections per peer: two in use and a few that are closing. It prevents a peer that reconnects
 * endlessly from exhausting sockets.
 */
const MOST_PRESENT = 8

/** ID given to rejected connections. IDs assigned by the state machine start at 1. */
const REFUSED = 0

/** Tracks the TCP connections of one BGP session, both open and closing. */
export class Connections {
  readonly #around: ConnectionContext
  readonly #present = new Set<Connection>()

  constructor(around: ConnectionContext) {
    this.#around = around
  }

  /** True if the peer has reached its connection limit. */
  get isFull(): boolean {
    return this.#present.size >= MOST_PRESENT
  }

  add(id: number, stream: PeerStream | undefined): void {
    if (stream !== undefined) this.#open(id, stream)
  }

  /** Rejects an inbound connection by sending a final message and closing it. */
  refuse(stream: PeerStream | undefined, message: Message): void {
    if (stream === undefined) return
    const connection = this.#open(REFUSED, stream)
    connection.send(message)
    connection.close(false)
  }

  /** Applies the negotiated codec options to a connection. */
  speak(call: Call | null, negotiated: Negotiated | null): void {
    const connection = this.at(call)
    if (connection !== undefined && negotiated !== null) connection.dialect = negotiated.dialect
  }

  at(call: Call | null): Connection | undefined {
    return call === null ? undefined : this.#inUse(call.id)
  }

  send(id: number, message: Message): void {
    this.#inUse(id)?.send(message)
  }

  close(id: number, abort: boolean): void {
    this.#inUse(id)?.close(abort)
  }

  async gone(): Promise<void> {
    await Promise.all([...this.#present].map(({ gone }) => gone))
  }

  #inUse(id: number): Connection | undefined {
    return this.#present.values().find((connection) => connection.id === id && !connection.isOver)
  }

  #open(id: number, stream: PeerStream): Connection {
    const connection = new Connection(id, stream, this.#around)
    this.#present.add(connection)
    void connection.gone.then(() => this.#present.delete(connection))
    return connection
  }
}
