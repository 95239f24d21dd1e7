// SPDX-License-Identifier: Apache-2.0
/** One direction of a simulated TCP connection, with in-order delivery and retransmission. */
import type { Clock } from '../../../src/lib/clock.ts'

/** The part of a simulated host that a TCP connection uses. `SimHost` in network-host.ts implements it. */
export type StreamHost = Readonly<{
  id: number
  clock: Clock
  isDead: boolean
  isReplaced: boolean
  sampleDelayTo(other: Readonly<{ id: number }>): number | null
  isPartitionedFrom(other: Readonly<{ id: number }>): boolean
  run(act: () => void): void
}>

export type TcpSegment = Uint8Array | 'fin' | 'reset'

/** The sending and receiving hosts of a simulated TCP channel, and the callbacks into both stream ends. */
export type TcpChannelEndpoints = Readonly<{
  from: StreamHost
  to: StreamHost
  /** Returns the number of bytes that have arrived but have not been read. */
  getUnreadBytes(): number
  /** Delivers a segment to the receiver. Returns false if the receiver is closed. */
  deliver(segment: TcpSegment): boolean
  /** Called when the receiver does not know the connection and resets it. */
  onReset(): void
  /** Called when retransmission has timed out. */
  onTimeout(): void
  /** Called when the send queue has shrunk. */
  onDrain(): void
}>

/** Bytes that can be in flight or unread before further data queues at the sender. Linux buffers more. */
const WINDOW_BYTES = 256 * 1024
/** Linux's minimum retransmission timeout. */
const MIN_RTO_MS = 200
// Linux's maximum retransmission timeout.
const MAX_RTO_MS = 120_000
// Time after which Linux stops retransmitting (tcp_retries2 = 15).
const GIVE_UP_MS = 924_600

export class SimTcpChannel {
  readonly #ends: TcpChannelEndpoints
  readonly #queued: TcpSegment[] = []
  readonly #inFlight: TcpSegment[] = []
  #queuedBytes = 0
  #inFlightBytes = 0
  /** Time of the first attempt to send the oldest in-flight segment. */
  #firstAttemptMs = 0
  #retryMs = MIN_RTO_MS
  #isTransmitting = false

  constructor(ends: TcpChannelEndpoints) {
    this.#ends = ends
  }

  get queuedBytes(): number {
    return this.#queuedBytes
  }

  get isRetransmitting(): boolean {
    return this.#isTransmitting && this.#retryMs > 2 * MIN_RTO_MS
  }

  enqueue(segment: TcpSegment): void {
    this.#queued.push(segment)
    this.#queuedBytes += getSegmentSize(segment)
    this.pump()
  }

  /** Discards queued data and sends a reset, which arrives after the data in flight. */
  reset(): void {
    this.#queued.length = 0
    this.#queuedBytes = 0
    this.#inFlight.push('reset')
    this.#startTransmission()
  }

  /** Sends as much queued data as the window allows. */
  pump(): void {
    while (this.#queued.length > 0 && this.#inFlightBytes + this.#ends.getUnreadBytes() < WINDOW_BYTES) {
      const segment = this.#queued.shift()
      if (segment === undefined) break
      this.#queuedBytes -= getSegmentSize(segment)
      this.#inFlightBytes += getSegmentSize(segment)
      this.#inFlight.push(segment)
    }
    this.#startTransmission()
  }

  #startTransmission(): void {
    if (this.#isTransmitting || this.#inFlight.length === 0) return

    this.#isTransmitting = true
    this.#firstAttemptMs = this.#ends.from.clock.monotonicMs()
    this.#retryMs = MIN_RTO_MS
    this.#transmit()
  }

  #transmit(): void {
    const { from, to } = this.#ends
    if (from.isDead) return

    const delayMs = from.sampleDelayTo(to)
    if (delayMs !== null) from.clock.after(delayMs, () => this.#arrive())
    else this.#retransmit()
  }

  #retransmit(): void {
    const { clock } = this.#ends.from
    if (this.#inFlight[0] === 'reset') {
      // The kernel does not retransmit a reset.
      this.#giveUp()
    } else if (clock.monotonicMs() - this.#firstAttemptMs >= GIVE_UP_MS) {
      this.#giveUp()
      this.#ends.onTimeout()
    } else {
      clock.after(this.#retryMs, () => this.#transmit())
      this.#retryMs = Math.min(2 * this.#retryMs, MAX_RTO_MS)
    }
  }

  #giveUp(): void {
    this.#isTransmitting = false
    this.#inFlight.length = 0
  }

  /** Delivers all in-flight segments together, as a kernel hands over everything that it has buffered. */
  #arrive(): void {
    const { from, to } = this.#ends
    if (from.isPartitionedFrom(to) || (to.isDead && !to.isReplaced)) {
      this.#retransmit()
      return
    }

    this.#isTransmitting = false
    this.#inFlightBytes = 0
    for (const segment of this.#inFlight.splice(0)) {
      // Copy only on arrival, so that tests catch a sender that modifies a buffer after writing it. On Linux the copy
      // is not immediate either.
      const bytes = typeof segment === 'string' ? segment : new Uint8Array(segment)
      const isAccepted = !to.isReplaced && this.#ends.deliver(bytes)
      if (!isAccepted && segment !== 'reset') {
        this.#ends.onReset()
        return
      }
    }

    this.pump()
    this.#ends.onDrain()
  }
}

function getSegmentSize(segment: TcpSegment): number {
  return typeof segment === 'string' ? 0 : segment.length
}
