// SPDX-License-Identifier: Apache-2.0
/**
 * HTTP traffic generator. Sends requests at a fixed rate, each on a new connection and without waiting for the previous
 * one.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { NetnsHost } from './netns-host.ts'
import { createExpectationError, DEFAULT_TIMEOUT_MS, pollUntil } from './poll.ts'

export type TrafficStats = Readonly<{
  sent: number
  lost: number
  /** Number of requests that were retried immediately after a connection reset. */
  retried: number
  /** Longest interval between two successful responses. */
  maxGapMs: number
  /** Time from the first lost request to the last, or 0 if none was lost. */
  lossMs: number
  /** Error of the last lost request. */
  reason: string
}>

type RecordedResponse = Readonly<{ sentMs: number; ms: number; body: string }>

const REQUEST_INTERVAL_MS = 20
/** Shorter than the kernel's 1 s SYN retransmission, which would hide packet loss. */
const TIMEOUT_MS = 900

export class TrafficGenerator {
  readonly #client: NetnsHost
  readonly #url: string
  readonly #intervalMs: number
  readonly #inFlight = new Set<Promise<void>>()
  readonly #responses: RecordedResponse[] = []
  readonly #losses: Readonly<{ sentMs: number; reason: string }>[] = []
  #sent = 0
  #retried = 0
  #timer: NodeJS.Timeout | undefined

  constructor(client: NetnsHost, url: string, intervalMs = REQUEST_INTERVAL_MS) {
    this.#intervalMs = intervalMs
    this.#client = client
    this.#url = url
  }

  /** Starts sending requests and resolves after the first responses arrive. */
  async start(): Promise<void> {
    this.#timer = setInterval(() => this.#startRequest(), this.#intervalMs)
    await this.waitForResponses(5)
  }

  /** Waits for `count` successful responses in addition to those of the requests already in flight. */
  async waitForResponses(count: number): Promise<void> {
    const target = this.#responses.length + this.#inFlight.size + count
    await pollUntil(
      () => (this.#responses.length >= target ? true : undefined),
      () =>
        `No responses from ${this.#url} within ${DEFAULT_TIMEOUT_MS / 1000} s; last error: ${this.#losses.at(-1)?.reason ?? 'none'}.`,
      DEFAULT_TIMEOUT_MS,
    )
  }

  /**
   * Waits for a response that contains `text`, to a request sent after `sinceMs`. Returns the milliseconds from
   * `sinceMs` to its arrival.
   */
  async waitForResponseContaining(text: string, sinceMs: number, timeoutMs = DEFAULT_TIMEOUT_MS): Promise<number> {
    const { ms } = await pollUntil(
      () => this.#responses.find(({ sentMs, body }) => sentMs > sinceMs && body.includes(text)),
      () =>
        `No response from ${this.#url} contained ${text} within ${timeoutMs / 1000} s; last response: ${this.#responses.at(-1)?.body}.`,
      timeoutMs,
    )
    return ms - sinceMs
  }

  /** Counts the responses that do not contain `text`, among requests sent after `sinceMs`. */
  countResponsesWithout(text: string, sinceMs: number): number {
    return this.#responses.filter(({ sentMs, body }) => sentMs > sinceMs && !body.includes(text)).length
  }

  /** Returns the response bodies and server errors, such as `HTTP 500`, for requests sent after `sinceMs`. */
  listResponses(sinceMs: number): readonly string[] {
    const errors = this.#losses.filter(({ reason }) => /^HTTP|ENOTFOUND/.test(reason))
    const all = [...this.#responses, ...errors.map(({ sentMs, reason }) => ({ sentMs, body: reason }))]
    return all.flatMap(({ sentMs, body }) => (sentMs > sinceMs ? body : []))
  }

  /** Stops sending, waits for in-flight requests and returns the statistics. */
  async stop(): Promise<TrafficStats> {
    clearInterval(this.#timer)
    while (this.#inFlight.size > 0) await Promise.race([...this.#inFlight, sleep(TIMEOUT_MS)])
    const times = this.#responses.map(({ ms }) => ms).toSorted((a, b) => a - b)
    const gaps = times.slice(1).map((ms, index) => ms - (times[index] ?? ms))
    const losses = this.#losses.toSorted((a, b) => a.sentMs - b.sentMs)
    const lossMs = Math.round((losses.at(-1)?.sentMs ?? 0) - (losses[0]?.sentMs ?? 0))
    const gapMs = Math.round(gaps.reduce((longest, gap) => Math.max(longest, gap), 0))
    const reason = losses.at(-1)?.reason ?? ''
    return { sent: this.#sent, lost: losses.length, retried: this.#retried, maxGapMs: gapMs, lossMs, reason }
  }

  #startRequest(): void {
    this.#sent++
    const request = this.#sendRequest().finally(() => this.#inFlight.delete(request))
    this.#inFlight.add(request)
  }

  async #sendRequest(): Promise<void> {
    const sentMs = performance.now()
    let response = await this.#client.fetch(this.#url, TIMEOUT_MS)
    // When its set of ECMP paths changes, a router rehashes open connections to other nodes, which reset them. Retry
    // once, as a browser does. Blackholed traffic gets no reset, so it is still reported as lost.
    if (!response.ok && response.interruption === 'reset') {
      this.#retried++
      response = await this.#client.fetch(this.#url, TIMEOUT_MS)
    }
    if (response.ok) this.#responses.push({ sentMs, ms: performance.now(), body: response.body })
    else this.#losses.push({ sentMs, reason: response.reason })
  }
}

/** Throws if any request was lost. `when` describes the phase of the test in the error message. */
export function assertNoRequestsLost({ sent, lost, reason }: TrafficStats, when: string): void {
  if (lost > 0) throw createExpectationError(`${lost} of ${sent} requests were lost ${when}: ${reason}.`)
}

/** Formats traffic statistics, for example `212 requests, 3 lost`, followed by the number of retries if any. */
export function formatTrafficStats({ sent, lost, retried }: TrafficStats): string {
  const retries = retried === 0 ? '' : `, ${retried} retried after a path change`
  return `${sent} requests, ${lost === 0 ? 'none' : lost} lost${retries}`
}
