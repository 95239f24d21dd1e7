// SPDX-License-Identifier: Apache-2.0
/**
 * HTTP traffic generator. Sends requests at a fixed rate, each on a new connection and without waiting for the previous
 * one.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Host } from './host.ts'
import { DEADLINE_MS, notObserved, until } from './wait.ts'

export type Outcome = Readonly<{
  asked: number
  lost: number
  /** Number of requests that were retried immediately after a connection reset. */
  again: number
  /** Longest interval between two successful responses. */
  gapMs: number
  /** Time from the first lost request to the last, or 0 if none was lost. */
  lossMs: number
  /** Error of the last lost request. */
  reason: string
}>

type Answered = Readonly<{ askedMs: number; ms: number; body: string }>

const EVERY_MS = 20
/** Shorter than the kernel's 1 s SYN retransmission, which would hide packet loss. */
const TIMEOUT_MS = 900

export class Visits {
  readonly #client: Host
  readonly #url: string
  readonly #everyMs: number
  readonly #open = new Set<Promise<void>>()
  readonly #answers: Answered[] = []
  readonly #losses: Readonly<{ askedMs: number; reason: string }>[] = []
  #asked = 0
  #again = 0
  #timer: NodeJS.Timeout | undefined

  constructor(client: Host, url: string, everyMs = EVERY_MS) {
    this.#everyMs = everyMs
    this.#client = client
    this.#url = url
  }

  /** Starts sending requests and resolves after the first responses arrive. */
  async start(): Promise<void> {
    this.#timer = setInterval(() => this.#begin(), this.#everyMs)
    await this.answered(5)
  }

  /** Waits for `count` successful responses in addition to those of the requests already in flight. */
  async answered(count: number): Promise<void> {
    const most = this.#answers.length + this.#open.size + count
    await until(
      () => (this.#answers.length >= most ? true : undefined),
      () => `${this.#url} gives no answers in ${DEADLINE_MS / 1000} s: ${this.#losses.at(-1)?.reason ?? 'none yet'}.`,
      DEADLINE_MS,
    )
  }

  /**
   * Waits for a response that contains `text`, to a request sent after `sinceMs`. Returns the milliseconds from
   * `sinceMs` to its arrival.
   */
  async answeredWith(words: string, sinceMs: number, patienceMs = DEADLINE_MS): Promise<number> {
    const { ms } = await until(
      () => this.#answers.find(({ askedMs, body }) => askedMs > sinceMs && body.includes(words)),
      () => `${this.#url} gives no answer with ${words} in ${patienceMs / 1000} s, but ${this.#answers.at(-1)?.body}.`,
      patienceMs,
    )
    return ms - sinceMs
  }

  /** Counts the responses that do not contain `text`, among requests sent after `sinceMs`. */
  without(words: string, sinceMs: number): number {
    return this.#answers.filter(({ askedMs, body }) => askedMs > sinceMs && !body.includes(words)).length
  }

  /** Returns the response bodies and server errors, such as `HTTP 500`, for requests sent after `sinceMs`. */
  replies(sinceMs: number): readonly string[] {
    const errors = this.#losses.filter(({ reason }) => /^HTTP|ENOTFOUND/.test(reason))
    const all = [...this.#answers, ...errors.map(({ askedMs, reason }) => ({ askedMs, body: reason }))]
    return all.flatMap(({ askedMs, body }) => (askedMs > sinceMs ? body : []))
  }

  /** Stops sending, waits for in-flight requests and returns the statistics. */
  async stop(): Promise<Outcome> {
    clearInterval(this.#timer)
    while (this.#open.size > 0) await Promise.race([...this.#open, sleep(TIMEOUT_MS)])
    const times = this.#answers.map(({ ms }) => ms).toSorted((a, b) => a - b)
    const gaps = times.slice(1).map((ms, index) => ms - (times[index] ?? ms))
    const losses = this.#losses.toSorted((a, b) => a.askedMs - b.askedMs)
    const lossMs = Math.round((losses.at(-1)?.askedMs ?? 0) - (losses[0]?.askedMs ?? 0))
    const gapMs = Math.round(gaps.reduce((longest, gap) => Math.max(longest, gap), 0))
    const reason = losses.at(-1)?.reason ?? ''
    return { asked: this.#asked, lost: losses.length, again: this.#again, gapMs, lossMs, reason }
  }

  #begin(): void {
    this.#asked++
    const visit = this.#visit().finally(() => this.#open.delete(visit))
    this.#open.add(visit)
  }

  async #visit(): Promise<void> {
    const askedMs = performance.now()
    let answer = await this.#client.fetch(this.#url, TIMEOUT_MS)
    // When its set of ECMP paths changes, a router rehashes open connections to other nodes, which reset them. Retry
    // once, as a browser does. Blackholed traffic gets no reset, so it is still reported as lost.
    if (!answer.ok && answer.interruption === 'reset') {
      this.#again++
      answer = await this.#client.fetch(this.#url, TIMEOUT_MS)
    }
    if (answer.ok) this.#answers.push({ askedMs, ms: performance.now(), body: answer.body })
    else this.#losses.push({ askedMs, reason: answer.reason })
  }
}

/** Throws if any request was lost. `when` describes the phase of the test in the error message. */
export function noneLost({ asked, lost, reason }: Outcome, when: string): void {
  if (lost > 0) throw notObserved(`${lost} of ${asked} requests were lost ${when}: ${reason}.`)
}

/** Formats traffic statistics, for example `212 requests, 3 lost`, followed by the number of retries if any. */
export function describeVisits({ asked, lost, again }: Outcome): string {
  const anew = again === 0 ? '' : `, ${again} made anew as its way moved to another node`
  return `${asked} requests, ${lost === 0 ? 'none' : lost} lost${anew}`
}
