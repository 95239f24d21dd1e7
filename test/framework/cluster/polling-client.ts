// SPDX-License-Identifier: Apache-2.0
/**
 * HTTP client that requests a URL in a loop, one request at a time and each on a new connection, and records the
 * results.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { NetnsHost } from '../netns/netns-host.ts'

export type RequestStats = Readonly<{
  succeeded: number
  failed: number
  /** Longest interval between two successful responses. */
  maxGapMs: number
  /** Error of the last failed request. */
  reason: string
}>

/** Record of one HTTP request. Times come from `performance.now()`, and `reason` is the error, or null on success. */
export type RequestRecord = Readonly<{
  startMs: number
  endMs: number
  reason: string | null
  /** Whether the connection was established and then reset or stalled. */
  isInterrupted: boolean
}>

const REQUEST_INTERVAL_MS = 50
const TIMEOUT_MS = 1000
/** Requests and neighbor table changes are reported by different processes, with up to this delay on a busy machine. */
const MAX_REPORT_DELAY_MS = 500

export class PollingHttpClient {
  readonly #client: NetnsHost
  readonly #requests: RequestRecord[] = []
  #isRunning = false

  constructor(client: NetnsHost) {
    this.#client = client
  }

  /** Starts sending requests until `stop` is called. */
  start(url: string): void {
    this.#isRunning = true
    void this.#runLoop(url)
  }

  stop(): void {
    this.#isRunning = false
  }

  /** Returns the current position in the request log, for querying later requests. */
  mark(): number {
    return this.#requests.length
  }

  /** Returns the requests that ended after `mark`. */
  listSince(mark: number): readonly RequestRecord[] {
    return this.#requests.slice(mark)
  }

  getStatsSince(mark: number): RequestStats {
    const requests = this.#requests.slice(mark)
    const successes = requests.filter(({ reason }) => reason === null)
    const failures = requests.filter(({ reason }) => reason !== null)
    const times = [this.#requests[mark - 1] ?? requests[0], ...successes].map((request) => request?.endMs ?? 0)
    const gaps = times.slice(1).map((endMs, index) => endMs - (times[index] ?? endMs))
    return {
      succeeded: successes.length,
      failed: failures.length,
      maxGapMs: Math.max(0, ...gaps),
      reason: failures.at(-1)?.reason ?? '',
    }
  }

  async #runLoop(url: string): Promise<void> {
    while (this.#isRunning) {
      const startMs = performance.now()
      const response = await this.#client.fetch(url, TIMEOUT_MS)
      const isInterrupted = !response.ok && response.interruption !== undefined
      this.#requests.push({
        startMs,
        endMs: performance.now(),
        reason: response.ok ? null : response.reason,
        isInterrupted,
      })
      await sleep(REQUEST_INTERVAL_MS)
    }
  }
}

/**
 * Returns the failed requests that are not explained by an address moving between nodes at the times `movesMs`. Without
 * connection forwarding, a move interrupts the connections that are open at that moment. The client has one connection
 * at a time, so each move explains at most one failure, and never a connection that was refused or not established.
 */
export function findUnexplainedFailures(
  requests: readonly RequestRecord[],
  movesMs: readonly number[],
): readonly RequestRecord[] {
  const unusedMoves = new Set(movesMs)
  return requests.filter(({ startMs, endMs, reason, isInterrupted }) => {
    if (reason === null) return false
    const move = [...unusedMoves].find((ms) => startMs - MAX_REPORT_DELAY_MS < ms && ms < endMs + MAX_REPORT_DELAY_MS)
    return !(isInterrupted && move !== undefined && unusedMoves.delete(move))
  })
}

/** Formats request statistics, for example `120 requests succeeded, none failed, longest wait 60 ms`. */
export function formatRequestStats({ succeeded, failed, maxGapMs, reason }: RequestStats): string {
  const missed = failed === 0 ? 'none failed' : `${failed} failed (${reason})`
  return `${succeeded} requests succeeded, ${missed}, longest wait ${Math.round(maxGapMs)} ms`
}
