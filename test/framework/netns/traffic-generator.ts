// SPDX-License-Identifier: Apache-2.0
/**
 * HTTP traffic generator. Sends requests at a fixed rate, each on a new connection and without waiting for the previous
 * one. A request is lost if this single attempt fails. Each test states which losses it allows.
 */
import type { NetnsHost } from './netns-host.ts'
import { createExpectationError, DEFAULT_TIMEOUT_MS, pollUntil } from './poll.ts'

/** A failed request. Its times come from `performance.now()`. */
export type LostRequest = Readonly<{ sentMs: number; endMs: number; isReset: boolean; reason: string }>

export type TrafficStats = Readonly<{
  sent: number
  lost: number
  /** The lost requests, in the order in which they were sent. */
  losses: readonly LostRequest[]
  /** Longest interval without a successful response, from the first one until `stop`. */
  maxGapMs: number
  /** Time from the first to the last request that was lost without a reset, or 0. */
  lossMs: number
  /** Error of the last lost request. */
  reason: string
}>

type RecordedResponse = Readonly<{ sentMs: number; ms: number; body: string }>

const REQUEST_INTERVAL_MS = 20
/** Shorter than the kernel's 1 s SYN retransmission, which would hide packet loss. */
const TIMEOUT_MS = 900

export class TrafficGenerator {
  readonly #client: Pick<NetnsHost, 'fetch'>
  readonly #url: string
  readonly #intervalMs: number
  readonly #timeoutMs: number
  readonly #inFlight = new Set<Promise<void>>()
  readonly #responses: RecordedResponse[] = []
  readonly #losses: LostRequest[] = []
  #sent = 0
  #timer: NodeJS.Timeout | undefined

  constructor(client: Pick<NetnsHost, 'fetch'>, url: string, intervalMs = REQUEST_INTERVAL_MS, timeoutMs = TIMEOUT_MS) {
    this.#timeoutMs = timeoutMs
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
    const stopMs = performance.now()
    await Promise.all(this.#inFlight)

    const arrivalsMs = this.#responses.map(({ ms }) => ms).toSorted((a, b) => a - b)
    const gapsMs = arrivalsMs.map((ms, index) => (arrivalsMs[index + 1] ?? stopMs) - ms)
    const maxGapMs = Math.round(gapsMs.reduce((longest, gap) => Math.max(longest, gap), 0))

    const losses = this.#losses.toSorted((a, b) => a.sentMs - b.sentMs)
    const unanswered = losses.filter(({ isReset }) => !isReset)
    const lossMs = Math.round((unanswered.at(-1)?.sentMs ?? 0) - (unanswered[0]?.sentMs ?? 0))
    const reason = losses.at(-1)?.reason ?? ''

    return { sent: this.#sent, lost: losses.length, losses, maxGapMs, lossMs, reason }
  }

  #startRequest(): void {
    this.#sent++
    const request = this.#sendRequest().finally(() => this.#inFlight.delete(request))
    this.#inFlight.add(request)
  }

  async #sendRequest(): Promise<void> {
    const sentMs = performance.now()
    const response = await this.#client.fetch(this.#url, this.#timeoutMs)
    const endMs = performance.now()
    if (response.ok) this.#responses.push({ sentMs, ms: endMs, body: response.body })
    else this.#losses.push({ sentMs, endMs, isReset: response.interruption === 'reset', reason: response.reason })
  }
}

/** Throws if any request was lost. `when` describes the phase of the test in the error message. */
export function assertNoRequestsLost({ sent, lost, reason }: TrafficStats, when: string): void {
  if (lost > 0) throw createExpectationError(`${lost} of ${sent} requests were lost ${when}: ${reason}.`)
}

/**
 * Counts the bursts among lost requests. A burst is a set of requests that were in flight at the same moment.
 *
 * A path change causes at most one burst, because it sends the open connections to a node that does not know them. The
 * number of open connections depends on the machine's speed, so tests limit the bursts instead of the lost requests.
 */
export function countBursts(losses: readonly LostRequest[]): number {
  let bursts = 0
  let burstMs = Number.NEGATIVE_INFINITY
  for (const { sentMs, endMs } of losses.toSorted((a, b) => a.endMs - b.endMs)) {
    if (sentMs <= burstMs) continue
    bursts++
    burstMs = endMs
  }
  return bursts
}

/** Throws unless all lost requests were reset, in at most one burst for each of the `pathChanges`. */
export function assertOnlyResets({ losses }: Pick<TrafficStats, 'losses'>, pathChanges: number, when: string): void {
  if (losses.every(({ isReset }) => isReset) && countBursts(losses) <= pathChanges) return

  const reasons = [...new Set(losses.map(({ reason }) => reason))].join(', ')
  throw createExpectationError(
    `${losses.length} requests were lost ${when}: ${reasons}. Expected only the resets of ${pathChanges} path changes.`,
  )
}

/** Formats traffic statistics, for example `212 requests, 3 lost (1 reset)`. */
export function formatTrafficStats({ sent, lost, losses }: TrafficStats): string {
  const resets = losses.filter(({ isReset }) => isReset).length
  const resetSuffix = resets === 0 ? '' : ` (${resets} reset)`
  return `${sent} requests, ${lost === 0 ? 'none' : lost} lost${resetSuffix}`
}
