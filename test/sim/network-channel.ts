// SPDX-License-Identifier: Apache-2.0
/** One direction of a simulated TCP connection, with in-order delivery and retransmission. */
import type { Clock } from '../../src/lib/clock.ts'

/** The part of a simulated host that a TCP connection uses. `Host` in network-host.ts implements it. */
export type StreamHost = Readonly<{
  id: number
  clock: Clock
  isDead: boolean
  isReplaced: boolean
  delayTo(other: Readonly<{ id: number }>): number | null
  isCutFrom(other: Readonly<{ id: number }>): boolean
  run(act: () => void): void
}>

export type Segment = Uint8Array | 'fin' | 'reset'

/** The sending and receiving hosts of a simulated TCP channel, and the callbacks into both stream ends. */
export type ChannelEnds = Readonly<{
  from: StreamHost
  to: StreamHost
  /** Returns the number of bytes that have arrived but have not been read. */
  unheardBytes(): number
  /** Delivers a segment to the receiver. Returns false if the receiver is closed. */
  deliver(segment: Segment): boolean
  /** Called when the receiver does not know the connection and resets it. */
  onReset(): void
  /** Called when retransmission has timed out. */
  onGivenUp(): void
  /** Called when the send queue has shrunk. */
  onRoom(): void
}>

/**
 * Bytes that both kernels and an unread stream buffer in total before data queues at the sender. Linux buffers more.
 */
const WINDOW_BYTES = 256 * 1024
/**
 * Linux's minimum retransmission timeout. The next two constants are its maximum and the time after which it gives up
 * (tcp_retries2 = 15).
 */
const RETRY_MS = 200
const MOST_RETRY_MS = 120_000
const GIVE_UP_MS = 924_600

export class Channel {
  readonly #ends: ChannelEnds
  readonly #waiting: Segment[] = []
  readonly #flying: Segment[] = []
  #waitingBytes = 0
  #flyingBytes = 0
  /** Time of the first attempt to send the oldest in-flight segment. */
  #triedSinceMs = 0
  #retryMs = RETRY_MS
  #moving = false

  constructor(ends: ChannelEnds) {
    this.#ends = ends
  }

  get waitingBytes(): number {
    return this.#waitingBytes
  }

  get isUnanswered(): boolean {
    return this.#moving && this.#retryMs > 2 * RETRY_MS
  }

  put(segment: Segment): void {
    this.#waiting.push(segment)
    this.#waitingBytes += sizeOf(segment)
    this.pump()
  }

  /** Discards queued data and sends a reset, which arrives after the data in flight. */
  reset(): void {
    this.#waiting.length = 0
    this.#waitingBytes = 0
    this.#flying.push('reset')
    this.#move()
  }

  /** Sends as much queued data as the window allows. */
  pump(): void {
    while (this.#waiting.length > 0 && this.#flyingBytes + this.#ends.unheardBytes() < WINDOW_BYTES) {
      const segment = this.#waiting.shift()
      if (segment === undefined) break
      this.#waitingBytes -= sizeOf(segment)
      this.#flyingBytes += sizeOf(segment)
      this.#flying.push(segment)
    }
    this.#move()
  }

  #move(): void {
    if (this.#moving || this.#flying.length === 0) return
    this.#moving = true
    this.#triedSinceMs = this.#ends.from.clock.monotonicMs()
    this.#retryMs = RETRY_MS
    this.#try()
  }

  #try(): void {
    const { from, to } = this.#ends
    if (from.isDead) return
    const delayMs = from.delayTo(to)
    if (delayMs !== null) from.clock.after(delayMs, () => this.#arrive())
    else this.#retry()
  }

  #retry(): void {
    const { clock } = this.#ends.from
    if (this.#flying[0] === 'reset')
      this.#giveUp() // The kernel does not retransmit a reset.
    else if (clock.monotonicMs() - this.#triedSinceMs >= GIVE_UP_MS) {
      this.#giveUp()
      this.#ends.onGivenUp()
    } else {
      clock.after(this.#retryMs, () => this.#try())
      this.#retryMs = Math.min(2 * this.#retryMs, MOST_RETRY_MS)
    }
  }

  #giveUp(): void {
    this.#moving = false
    this.#flying.length = 0
  }

  /** Delivers all in-flight segments together, as a kernel hands over everything that it has buffered. */
  #arrive(): void {
    const { from, to } = this.#ends
    if (from.isCutFrom(to) || (to.isDead && !to.isReplaced)) {
      this.#retry()
      return
    }
    this.#moving = false
    this.#flyingBytes = 0
    for (const segment of this.#flying.splice(0)) {
      // Copy only on arrival, so that tests catch a sender that modifies a buffer after writing it. On Linux the copy
      // is not immediate either.
      const bytes = typeof segment === 'string' ? segment : new Uint8Array(segment)
      if ((to.isReplaced || !this.#ends.deliver(bytes)) && segment !== 'reset') {
        this.#ends.onReset()
        return
      }
    }
    this.pump()
    this.#ends.onRoom()
  }
}

function sizeOf(segment: Segment): number {
  return typeof segment === 'string' ? 0 : segment.length
}
