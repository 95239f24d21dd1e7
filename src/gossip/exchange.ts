// SPDX-License-Identifier: Apache-2.0
/**
 * TCP connections between members: push/pull, in which two members exchange all that they know, and pings for when UDP
 * does not get through. A connection carries one message each way, within `tcpTimeoutMs`.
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

/** The limit of push/pulls that are answered at the same time, as in memberlist. */
const MOST_ANSWERS = 128
/** The time for a new connection to send its first bytes: members send at once. */
const SILENT_MS = 3000

export type ExchangeOptions = StreamRoomOptions &
  Readonly<{
    self: Member
    network: Network
    clock: Clock
    envelope: Envelope
    timeoutMs: number
    /** No ping is answered while this holds. */
    isHidden?: () => boolean
    /** The states of all members that we know. */
    states: () => readonly RemoteState[]
    onStates: (states: readonly RemoteState[]) => void
    onDrop: (why: GossipDrop) => void
  }>

type Bounds = Readonly<{
  timeoutMs: number
  /** We have opened the connection, and wait for the answer. */
  isAnswer: boolean
  whenOver: () => void
}>
type Take = (message: GossipMessage | null) => void

export class Exchange {
  readonly #options: ExchangeOptions
  readonly #room: StreamRoom
  #answers = 0
  #isClosed = false

  constructor(options: ExchangeOptions) {
    this.#options = options
    this.#room = new StreamRoom(options)
  }

  /** Exchanges all known states with another member. False: it did not answer. */
  async pushPull(to: SocketAddress, join: boolean): Promise<boolean> {
    const answer = await this.#ask(to, () => this.#state(join), this.#options.timeoutMs)
    if (answer?.type !== 'pushPull') return false
    this.#options.onStates(answer.nodes)
    return true
  }

  /** True: the other member answered in time. */
  async ping(to: SocketAddress, ping: Ping, withinMs: number): Promise<boolean> {
    const answer = await this.#ask(to, () => ping, withinMs)
    return answer?.type === 'ack' && answer.sequence === ping.sequence
  }

  /** Handles a connection that another side has opened. */
  serve(stream: ByteStream): void {
    if (this.#isClosed) return stream.destroy()
    let release: (() => void) | undefined
    const bounds = { timeoutMs: this.#options.timeoutMs, isAnswer: false, whenOver: () => release?.() }
    this.#receive(stream, bounds, (message) => {
      // In a ring with a key only members get an answer: otherwise any sender could make us encrypt.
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

  /** Answers a message. Returns what to do when the connection is over. */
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

  /** Our own ping gets no answer: a sender that returns it to us wants to use our answer as its own. */
  #isForUs({ node, sourceNode, sourceAddress }: Ping): boolean {
    const { name, address } = this.#options.self
    const isOurs = sourceNode === name && sameBytes(sourceAddress, address)
    return !isOurs && (node === '' || node === name)
  }

  /** `message` is called when the connection is open: that may take seconds, and an older one would be outdated. */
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

  /** Passes on the one message of a stream, or null if it is malformed. `whenOver` is always called, and last. */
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
        if (isRead) return stream.destroy() // the one message was already read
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
