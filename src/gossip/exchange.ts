// SPDX-License-Identifier: Apache-2.0
/**
 * TCP streams between members: push/pull, in which two members exchange their full membership state, and fallback pings
 * for when UDP is blocked. Each connection carries one message in each direction, within `tcpTimeoutMs`.
 */
import type { Clock, Timer } from '../lib/clock.ts'
import { Fault } from '../lib/fault.ts'
import type { ByteStream, Network, SocketAddress } from '../lib/sockets.ts'
import { encodeMessage } from './codec.ts'
import { type Member, sameBytes } from './member.ts'
import type { GossipDrop, GossipMessage, Ping, PushPull, RemoteState } from './messages.ts'
import type { Envelope } from './packet.ts'
import { StreamRoom, type StreamRoomOptions } from './session-room.ts'
import { StreamReader, sealStream } from './stream.ts'

/** Maximum number of incoming push/pull requests served concurrently, as in memberlist. */
const MOST_ANSWERS = 128
/** Time allowed for a new connection to send its first bytes. Real members send immediately. */
const SILENT_MS = 3000

export type ExchangeOptions = StreamRoomOptions &
  Readonly<{
    self: Member
    network: Network
    clock: Clock
    envelope: Envelope
    timeoutMs: number
    /** Returns whether this member is in observer mode, in which it does not ack pings. */
    isHidden?: () => boolean
    /** Returns the states of all known members. */
    states: () => readonly RemoteState[]
    onStates: (states: readonly RemoteState[]) => void
    onDrop: (why: GossipDrop) => void
  }>

type Bounds = Readonly<{
  timeoutMs: number
  /** Whether this member opened the connection and is waiting for the response. */
  isAnswer: boolean
  whenOver: () => void
}>
type Take = (message: GossipMessage | null) => void

/** Sends and serves memberlist's TCP messages: push/pull state syncs and fallback pings. */
export class Exchange {
  readonly #options: ExchangeOptions
  readonly #room: StreamRoom
  #answers = 0
  #isClosed = false

  constructor(options: ExchangeOptions) {
    this.#options = options
    this.#room = new StreamRoom(options)
  }

  /** Exchanges the full membership state with another member. Resolves to false if that member does not respond. */
  async pushPull(to: SocketAddress, join: boolean): Promise<boolean> {
    const answer = await this.#ask(to, () => this.#state(join), this.#options.timeoutMs)
    if (answer?.type !== 'pushPull') return false
    this.#options.onStates(answer.nodes)
    return true
  }

  /** Pings a member over TCP. Resolves to whether it acked within `withinMs`. */
  async ping(to: SocketAddress, ping: Ping, withinMs: number): Promise<boolean> {
    const answer = await this.#ask(to, () => ping, withinMs)
    return answer?.type === 'ack' && answer.sequence === ping.sequence
  }

  /** Handles an incoming TCP connection. */
  serve(stream: ByteStream): void {
    if (this.#isClosed) return stream.destroy()
    let release: (() => void) | undefined
    const bounds = { timeoutMs: this.#options.timeoutMs, isAnswer: false, whenOver: () => release?.() }
    this.#receive(stream, bounds, (message) => {
      // With encryption enabled, respond only to members. Otherwise any client could make this process encrypt data.
      if (message === null && this.#options.envelope.key) return stream.destroy()
      if (message) release = this.#answer(stream, message)
      else this.#reply(stream, { type: 'error', message: 'malformed' })
      stream.end()
    })
  }

  close(): void {
    this.#isClosed = true
    this.#room.close()
  }

  /**
   * Responds to a ping or push/pull request. Returns a cleanup function to call when the connection closes, if one is
   * needed.
   */
  #answer(stream: ByteStream, message: GossipMessage): (() => void) | undefined {
    if (message.type === 'ping' && this.#isForUs(message) && !this.#options.isHidden?.()) {
      this.#reply(stream, { type: 'ack', sequence: message.sequence, payload: new Uint8Array(0) })
    }
    if (message.type !== 'pushPull' || this.#answers >= MOST_ANSWERS) return undefined
    this.#answers++
    this.#reply(stream, this.#state(message.join))
    this.#options.onStates(message.nodes)
    return () => this.#answers--
  }

  /**
   * Returns whether a ping is addressed to this member. A reflected ping is not acked, because the sender could pass
   * the ack off as its own.
   */
  #isForUs({ node, sourceNode, sourceAddress }: Ping): boolean {
    const { name, address } = this.#options.self
    const isOurs = sourceNode === name && sameBytes(sourceAddress, address)
    return !isOurs && (node === '' || node === name)
  }

  /**
   * Sends a request over a new connection and resolves to the response, or to null on failure. The message is built
   * after connecting, which may take seconds, so that it is not stale.
   */
  async #ask(to: SocketAddress, message: () => GossipMessage, timeoutMs: number): Promise<GossipMessage | null> {
    const startMs = this.#options.clock.monotonicMs()
    const stream = await this.#connect(to, timeoutMs)
    if (!stream) return null
    const leftMs = timeoutMs - (this.#options.clock.monotonicMs() - startMs)
    return await new Promise((resolve) => {
      stream.write(sealStream(encodeMessage(message()), this.#options.envelope))
      this.#receive(stream, { timeoutMs: leftMs, isAnswer: true, whenOver: () => resolve(null) }, (answer) => {
        resolve(answer)
        stream.destroy()
      })
    })
  }

  async #connect(to: SocketAddress, timeoutMs: number): Promise<ByteStream | null> {
    try {
      const stream = await this.#options.network.connectStream(to, { timeoutMs })
      if (!this.#isClosed) return stream
      stream.destroy()
    } catch (thrown) {
      if (!(thrown instanceof Fault)) throw thrown
    }
    return null
  }

  /**
   * Reads the single message of a stream and passes it to `onMessage`, or null if it is malformed. `whenOver` is always
   * called last.
   */
  #receive(stream: ByteStream, { timeoutMs, isAnswer, whenOver }: Bounds, onMessage: Take): void {
    const { clock, envelope, longestBytes, onDrop } = this.#options
    const reader = new StreamReader(envelope, { isAnswer, maxBytes: longestBytes() })
    const endAfter = (ms: number): Timer => clock.after(ms, () => stream.destroy())
    let timer = endAfter(isAnswer ? timeoutMs : Math.min(SILENT_MS, timeoutMs))
    let heardBytes = 0
    let isRead = false
    this.#room.admit(stream, isAnswer)
    stream.listen({
      onData: (bytes) => {
        if (isRead) return stream.destroy() // A stream carries only one message.
        if (heardBytes === 0 && !isAnswer) {
          timer.cancel()
          timer = endAfter(timeoutMs)
        }
        heardBytes += bytes.length
        const read = this.#room.keep(stream, heardBytes) ? reader.push(bytes) : null
        if (read === null) return
        isRead = true
        this.#room.keep(stream, 0)
        if ('malformed' in read) onDrop(read.malformed)
        else this.#room.prove(stream)
        onMessage('malformed' in read ? null : read)
      },
      onEnd: () => {
        if (!isRead) stream.destroy()
      },
      onClose: () => {
        timer.cancel()
        this.#room.leave(stream)
        whenOver()
      },
    })
  }

  #reply(stream: ByteStream, message: GossipMessage): void {
    stream.write(sealStream(encodeMessage(message), this.#options.envelope, { isAnswer: true }))
  }

  #state(join: boolean): PushPull {
    return { type: 'pushPull', nodes: this.#options.states(), userState: new Uint8Array(0), join }
  }
}
