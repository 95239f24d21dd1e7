// SPDX-License-Identifier: Apache-2.0
/** Somebody at the client who asks for the page again and again, each time on a new connection. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Host } from '../host.ts'

export type Visits = Readonly<{
  answered: number
  failed: number
  /** The longest time from one answer to the next. */
  longestMs: number
  /** Why the last one that failed did. */
  reason: string
}>

/** One request. Times are those of `performance.now()`; `reason` is null if it was answered. */
export type Visit = Readonly<{
  startMs: number
  endMs: number
  reason: string | null
  /** The connection was established, and then reset or stalled. */
  isInterrupted: boolean
}>

const PAUSE_MS = 50
const TIMEOUT_MS = 1000
/** Requests and changes of the neighbour table are reported by different processes, with up to this delay on a busy machine. */
const MAX_REPORT_DELAY_MS = 500

export class Visitor {
  readonly #client: Host
  readonly #visits: Visit[] = []
  #going = false

  constructor(client: Host) {
    this.#client = client
  }

  /** Begins; it goes on until `stop`. */
  start(url: string): void {
    this.#going = true
    void this.#visit(url)
  }

  stop(): void {
    this.#going = false
  }

  /** A place in the record, to ask later what came after it. */
  mark(): number {
    return this.#visits.length
  }

  /** The requests that ended after `mark`. */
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
 * Returns the failed requests that the moves of an address, at the times `movesMs`, do not explain. Without connection
 * forwarding, a move interrupts the connections that are open at that moment. A Visitor has one connection at a time, so each
 * move explains one failure at most, and never a connection that was refused or not established.
 */
export function findUnexplainedFailures(visits: readonly Visit[], movesMs: readonly number[]): readonly Visit[] {
  const unusedMoves = new Set(movesMs)
  return visits.filter(({ startMs, endMs, reason, isInterrupted }) => {
    if (reason === null) return false
    const move = [...unusedMoves].find((ms) => startMs - MAX_REPORT_DELAY_MS < ms && ms < endMs + MAX_REPORT_DELAY_MS)
    return !(isInterrupted && move !== undefined && unusedMoves.delete(move))
  })
}

/** `120 answered, 2 not (no answer in 1000 ms), longest wait 1,060 ms`. */
export function describe({ answered, failed, longestMs, reason }: Visits): string {
  const missed = failed === 0 ? 'none failed' : `${failed} failed (${reason})`
  return `${answered} visits answered, ${missed}, longest wait ${Math.round(longestMs)} ms`
}
