// SPDX-License-Identifier: Apache-2.0
/** Sends the UPDATEs of one established BGP session from the RIB to its socket, with backpressure from the peer. */
import type { Clock, Timer } from '../lib/clock.ts'
import type { Rib } from './rib.ts'

export type OutletOptions = Readonly<{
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
const LITTLE_BYTES = 32 * 1024
/** Initial interval for polling the send buffer. It doubles up to the maximum while the peer is not reading. */
const FIRST_LOOK_MS = 5
const MOST_LOOK_MS = 50

export class Outlet {
  readonly #options: OutletOptions
  #round: Generator<Uint8Array | null, void> | null = null
  #look: Timer | null = null
  #isClosed = false
  #onSettled: (() => void)[] = []

  constructor(options: OutletOptions) {
    this.#options = options
  }

  /** True if all pending UPDATEs have been written to the socket, or the session has ended. */
  get isSettled(): boolean {
    const { rib, peer } = this.#options
    return this.#isClosed || (this.#round === null && !rib.isPending(peer))
  }

  /** Waits until all pending UPDATEs have been written to the socket, or the session has ended. */
  settled(): Promise<void> {
    if (this.isSettled) return Promise.resolve()
    return new Promise((resolve) => this.#onSettled.push(resolve))
  }

  /** Sends all pending UPDATEs, yielding after each one. Stops early if the send buffer fills up. */
  *run(): Generator<void> {
    const { send } = this.#options
    while (!this.#isClosed && this.#look === null) {
      const round = this.#begun()
      if (round === null) return this.#settle()
      const next = round.next()
      if (next.done === true) this.#round = null
      else if (next.value !== null && !send(next.value)) this.#wait(FIRST_LOOK_MS)
      else yield
    }
  }

  /** Stops sending because the session has ended, and releases callers of `waitForFlush`. */
  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#look?.cancel()
    this.#round?.return()
    this.#round = null
    this.#settle()
  }

  #begun(): Generator<Uint8Array | null, void> | null {
    const { rib, peer } = this.#options
    if (this.#round === null && rib.isPending(peer)) this.#round = rib.updates(peer)
    return this.#round
  }

  #wait(ms: number): void {
    if (this.#isClosed) return // Sending may have ended the session.
    this.#look = this.#options.clock.after(ms, () => {
      this.#look = null
      if (this.#options.waitingBytes() < LITTLE_BYTES) this.#options.onReady()
      else this.#wait(Math.min(2 * ms, MOST_LOOK_MS))
    })
  }

  #settle(): void {
    for (const resolve of this.#onSettled.splice(0)) resolve()
  }
}
