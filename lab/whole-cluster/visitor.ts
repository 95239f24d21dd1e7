// SPDX-License-Identifier: Apache-2.0
/**
 * HTTP client that requests a URL in a loop, one request at a time and each on a new connection, and records the
 * results.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Host } from '../host.ts'

export type Visits = Readonly<{
  answered: number
  failed: number
  /** Longest interval between two successful responses. */
  longestMs: number
  /** Error of the last failed request. */
  reason: string
}>

/** Record of one HTTP request. Times come from `performance.now()`, and `reason` is the error, or null on success. */
export type Visit = Readonly<{
  startMs: number
  endMs: number
  reason: string | null
  /** Whether the connection was established and then reset or stalled. */
  isInterrupted: boolean
}>

const PAUSE_MS = 50
const TIMEOUT_MS = 1000
/** Requests and neighbor table changes are reported by different processes, with up to this delay on a busy machine. */
const MAX_REPORT_DELAY_MS = 500

export class Visitor {
  readonly #client: Host
  readonly #visits: Visit[] = []
  #going = false

  constructor(client: Host) {
    this.#client = client
  }

  /** Starts sending requests until `stop` is called. */
  start(url: string): void {
    this.#going = true
    void this.#visit(url)
  }

  stop(): void {
    this.#going = false
  }

  /** Returns the current position in the request log, for querying later requests. */
  mark(): number {
    return this.#visits.length
  }

  /** Returns the requests that ended after `mark`. */
  listSince(mark: number): readonly Visit[] {
    return this.#visits.slice(mark)
  }

  since(mark: number): Visits {
    const visits = this.#visits.slice(mark)
    const answers = visits.filter(({ reason }) => reason === null)
    const failures = visits.filter(({ reason }) => reason !== null)
    const times = [this.#visits[mark - 1] ?? visits[0], ...answers].map((visit) => visit?.endMs ?? 0)
    const pauses = times.slice(1).map((endMs, index) => endMs - (times[index] ?? endMs))
    return {
      answered: answers.length,
      failed: failures.length,
      longestMs: Math.max(0, ...pauses),
      reason: failures.at(-1)?.reason ?? '',
    }
  }

  async #visit(url: string): Promise<void> {
    while (this.#going) {
      const startMs = performance.now()
      const answer = await this.#client.fetch(url, TIMEOUT_MS)
      const isInterrupted = !answer.ok && answer.interruption !== undefined
      this.#visits.push({ startMs, endMs: performance.now(), reason: answer.ok ? null : answer.reason, isInterrupted })
      await sleep(PAUSE_MS)
    }
  }
}

/**
 * Returns the failed requests that are not explained by an address moving between nodes at the times `movesMs`. Without
 * connection forwarding, a move interrupts the connections that are open at that moment. The client has one connection
 * at a time, so each move explains at most one failure, and never a connection that was refused or not established.
 */
export function findUnexplainedFailures(visits: readonly Visit[], movesMs: readonly number[]): readonly Visit[] {
  const unusedMoves = new Set(movesMs)
  return visits.filter(({ startMs, endMs, reason, isInterrupted }) => {
    if (reason === null) return false
    const move = [...unusedMoves].find((ms) => startMs - MAX_REPORT_DELAY_MS < ms && ms < endMs + MAX_REPORT_DELAY_MS)
    return !(isInterrupted && move !== undefined && unusedMoves.delete(move))
  })
}

/** Formats request statistics, for example `120 requests succeeded, none failed, longest wait 60 ms`. */
export function describe({ answered, failed, longestMs, reason }: Visits): string {
  const missed = failed === 0 ? 'none failed' : `${failed} failed (${reason})`
  return `${answered} visits answered, ${missed}, longest wait ${Math.round(longestMs)} ms`
}
