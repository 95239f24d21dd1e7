// SPDX-License-Identifier: Apache-2.0
/** Schedules the reads of the kernel's traffic counters, and knows whether the last one is still current. */
import { awaitWithTimeout, type Clock, type Timer } from '../../../lib/clock.ts'

/** Common scrape intervals are multiples of this, so each scrape sees counters of the same age. */
export const POLL_INTERVAL_MS = 5000
/** The minimum pause between two reads, which bounds the CPU time that requests and Service changes can cause. */
export const MIN_PAUSE_MS = 250
/** Counters that are older than this are not reported. */
export const MAX_AGE_MS = 3 * POLL_INTERVAL_MS
const REFRESH_TIMEOUT_MS = 3000

export type PollResult = Readonly<{ ok: true; readAtMs: number } | { ok: false; reason: string }>

const STALLED: PollResult = {
  ok: false,
  reason: 'the nftables agent (container "nftables-agent") does not respond; read its log, or restart the Pod',
}

/** Runs one read at a time: periodically, and on request. */
export class CounterPoller {
  readonly #clock: Clock
  readonly #read: () => Promise<string | null>
  #last: PollResult = { ok: false, reason: 'the speaker has not read the traffic counters yet' }
  /** Resolved by the next read that starts. Null if none is requested. */
  #next: PromiseWithResolvers<PollResult> | null = null
  /** When the running read started, or null. */
  #startedAtMs: number | null = null
  #pauseTimer: Timer | null = null
  #pollTimer: Timer | null = null

  /** `read` resolves to null, or to the reason why it failed. It may stay pending for any time. */
  constructor(clock: Clock, read: () => Promise<string | null>) {
    this.#clock = clock
    this.#read = read
    this.#schedulePoll()
  }

  /** Returns the result of the last read, or a failure if that is too old. It never waits. */
  get current(): PollResult {
    return this.#last.ok && this.#clock.monotonicMs() - this.#last.readAtMs > MAX_AGE_MS ? STALLED : this.#last
  }

  /** Starts a read as soon as possible. */
  request(): void {
    this.#next ??= Promise.withResolvers()
    if (this.#startedAtMs === null && !this.#pauseTimer) this.#pause(0)
  }

  /** Resolves to the result of a read that starts after this call, or to a failure after a timeout. */
  async refresh(): Promise<PollResult> {
    if (this.#clock.monotonicMs() - (this.#startedAtMs ?? Infinity) > REFRESH_TIMEOUT_MS) return STALLED
    this.request()
    return (this.#next && (await awaitWithTimeout(this.#clock, REFRESH_TIMEOUT_MS, this.#next.promise))) ?? STALLED
  }

  close(): void {
    this.#pollTimer?.cancel()
    this.#pollTimer = null
    this.#pauseTimer?.cancel()
  }

  #schedulePoll(): void {
    // Polls are aligned with the clock, because a drift would distort one rate whenever they cross a scrape. The margin
    // keeps a timer that fires slightly early from polling twice.
    const delayMs = POLL_INTERVAL_MS - ((this.#clock.monotonicMs() + MIN_PAUSE_MS) % POLL_INTERVAL_MS) + MIN_PAUSE_MS
    this.#pollTimer = this.#clock.after(delayMs, () => {
      this.#schedulePoll()
      this.request()
    })
  }

  #pause(delayMs: number): void {
    if (this.#pollTimer) this.#pauseTimer = this.#clock.after(delayMs, () => void this.#readIfRequested())
  }

  async #readIfRequested(): Promise<void> {
    const request = this.#next
    this.#next = null
    this.#pauseTimer = null
    if (!request) return
    const readAtMs = this.#clock.monotonicMs()
    this.#startedAtMs = readAtMs
    const reason = await this.#read()
    this.#startedAtMs = null
    this.#last = reason === null ? { ok: true, readAtMs } : { ok: false, reason }
    request.resolve(this.#last)
    this.#pause(MIN_PAUSE_MS)
  }
}
