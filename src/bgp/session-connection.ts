// SPDX-License-Identifier: Apache-2.0
/** One TCP connection with a peer. It splits bytes into messages, and sends the last message before it closes. */
import type { Clock } from '../lib/clock.ts'
import type { PeerStream } from '../lib/peer-sockets.ts'
import type { SocketAddress } from '../lib/sockets.ts'
import { decode, encode } from './codec/codec.ts'
import { Framer } from './codec/framer.ts'
import { type Dialect, INITIAL_DIALECT, type Message } from './codec/message.ts'
import type { Call, Event } from './fsm.ts'
import type { Negotiated } from './negotiate.ts'
import type { Counting } from './session-counters.ts'

/** The time for a last NOTIFICATION to be sent, and for the peer to close its side. */
const LINGER_MS = 2000
/** Longer than a peer may delay its ACK (RFC 1122 §4.2.3.2), and long enough to send a lost segment again. */
const PROBE_MS = 600

type ConnectionContext = Readonly<{
  clock: Clock
  counting: Counting
  /** Takes the events of connections. None follows after `closed`, or after our own `close`. */
  feed(event: Event): void
}>

class Connection {
  readonly id: number
  readonly local: SocketAddress | null
  readonly remote: SocketAddress
  /** The negotiated dialect, for all messages from now on. */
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

  /** Resolves when the socket is closed. */
  get gone(): Promise<void> {
    return this.#gone.promise
  }

  /** It was closed by the peer or by us; the last message may still be on its way. */
  get isOver(): boolean {
    return this.#isOver
  }

  get waitingBytes(): number {
    return this.#stream.bufferedBytes
  }

  send(message: Message): void {
    this.sendBytes(encode(message, this.dialect))
  }

  /** Sends one whole message. False: the send buffer is full, or the connection is over. */
  sendBytes(bytes: Uint8Array): boolean {
    if (this.#isOver) return false
    this.#writtenBytes += bytes.length
    this.#around.counting.sent(bytes)
    return this.#stream.write(bytes)
  }

  /** Sends a KEEPALIVE, and calls back if the peer's kernel does not acknowledge it in time. */
  probe(onUnanswered: () => void): void {
    this.send({ type: 'keepalive' })
    this.#around.clock.after(PROBE_MS, () => {
      if (!this.#isOver && this.#stream.isUnanswered?.() === true) onUnanswered()
    })
  }

  keepSource(): void {
    this.#stream.keepSource?.()
  }

  /** Whether the peer's kernel has taken data since the last call, or none waits. */
  hasTaken(): boolean {
    const { bufferedBytes } = this.#stream
    const before = this.#takenBytes
    this.#takenBytes = this.#writtenBytes - bufferedBytes
    return bufferedBytes === 0 || this.#takenBytes > before
  }

  /** Ends the connection. Without `abort`, waiting data is still sent, for up to LINGER_MS. */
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
    // One by one: each message may change how the next one is read, or end the connection.
    while (!this.#isOver) {
      const next = this.#framer.next(this.dialect.maxBytes)
      if (next === null) return
      const decoded = next instanceof Uint8Array ? decode(next, this.dialect) : next
      counting.received(decoded)
      // The message boundaries are lost.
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

/** Two in use, and a few that are closing. The limit keeps a peer that dials without end from using up sockets. */
const MOST_PRESENT = 8

/** The number of connections that are refused. Those of the state machine begin with 1. */
const REFUSED = 0

/** The connections of one session: those in use, and those that are closing. */
export class Connections {
  readonly #around: ConnectionContext
  readonly #present = new Set<Connection>()

  constructor(around: ConnectionContext) {
    this.#around = around
  }

  /** The peer has as many connections as it may have. */
  get isFull(): boolean {
    return this.#present.size >= MOST_PRESENT
  }

  add(id: number, stream: PeerStream | undefined): void {
    if (stream !== undefined) this.#open(id, stream)
  }

  /** Sends a last message and ends the connection. */
  refuse(stream: PeerStream | undefined, message: Message): void {
    if (stream === undefined) return
    const connection = this.#open(REFUSED, stream)
    connection.send(message)
    connection.close(false)
  }

  /** Sets the negotiated dialect of a connection. */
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
