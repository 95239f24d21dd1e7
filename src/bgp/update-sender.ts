// SPDX-License-Identifier: Apache-2.0
/** Sends the UPDATEs of one established BGP session from the RIB to its socket, with backpressure from the peer. */
import type { Clock, Timer } from '../lib/clock.ts'
import type { Rib } from './rib.ts'

export type UpdateSenderOptions = Readonly<{
  rib: Rib
  peer: string
  clock: Clock
  /** Sends one complete message. Returns false if the send buffer is full. */
  send(bytes: Uint8Array): boolean
  waitingBytes(): number
  /** Called when the send buffer has drained. The owner must then call `run`. */
  onReady(): void
}>

/** Send buffer size below which sending resumes: half of a socket's high-water mark. */
const LOW_WATER_MARK_BYTES = 32 * 1024
/** Initial interval for polling the send buffer. It doubles up to the maximum while the peer is not reading. */
const INITIAL_POLL_INTERVAL_MS = 5
const MAX_POLL_INTERVAL_MS = 50

export class UpdateSender {
  readonly #options: UpdateSenderOptions
  /** The round in progress: a generator of the UPDATEs for the changes that were pending when it started. */
  #round: Generator<Uint8Array | null, void> | null = null
  /** Set while the send buffer is full. The timer checks whether the buffer has drained. */
  #pollTimer: Timer | null = null
  #isClosed = false
  #flushWaiters: (() => void)[] = []

  constructor(options: UpdateSenderOptions) {
    this.#options = options
  }

  /** True if all pending UPDATEs have been written to the socket, or the session has ended. */
  get isFlushed(): boolean {
    const { rib, peer } = this.#options
    return this.#isClosed || (this.#round === null && !rib.isPending(peer))
  }

  /** Waits until all pending UPDATEs have been written to the socket, or the session has ended. */
  waitForFlush(): Promise<void> {
    if (this.isFlushed) return Promise.resolve()
    return new Promise((resolve) => this.#flushWaiters.push(resolve))
  }

  /**
   * Sends all pending UPDATEs, yielding after each one. The RIB generates them in rounds, and changes made during one
   * round go into the next. Stops early if the send buffer fills up, and a later call continues the same round.
   */
  *run(): Generator<void> {
    const { send } = this.#options
    while (!this.#isClosed && !this.#isWaitingForSendBuffer) {
      const round = this.#getOrStartRound()
      const isPeerUpToDate = round === null
      if (isPeerUpToDate) {
        this.#resolveFlushWaiters()
        return
      }

      const next = round.next()
      if (next.done === true) {
        this.#round = null
        continue
      }

      // A null value is only an opportunity to yield, and has nothing to send.
      const canSendMore = next.value === null ? true : send(next.value)
      if (canSendMore) yield
      else this.#pollSendBuffer(INITIAL_POLL_INTERVAL_MS)
    }
  }

  /** Stops sending because the session has ended, and releases callers of `waitForFlush`. */
  close(): void {
    if (this.#isClosed) return

    this.#isClosed = true
    this.#pollTimer?.cancel()
    this.#round?.return()
    this.#round = null
    this.#resolveFlushWaiters()
  }

  get #isWaitingForSendBuffer(): boolean {
    return this.#pollTimer !== null
  }

  #getOrStartRound(): Generator<Uint8Array | null, void> | null {
    const { rib, peer } = this.#options
    if (this.#round === null && rib.isPending(peer)) this.#round = rib.generateUpdates(peer)
    return this.#round
  }

  #pollSendBuffer(ms: number): void {
    if (this.#isClosed) return // Sending may have ended the session.

    this.#pollTimer = this.#options.clock.after(ms, () => {
      this.#pollTimer = null
      if (this.#options.waitingBytes() < LOW_WATER_MARK_BYTES) this.#options.onReady()
      else this.#pollSendBuffer(Math.min(2 * ms, MAX_POLL_INTERVAL_MS))
    })
  }

  #resolveFlushWaiters(): void {
    for (const resolve of this.#flushWaiters.splice(0)) resolve()
  }
}
