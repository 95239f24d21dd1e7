// SPDX-License-Identifier: Apache-2.0
/** Sends the HTTP requests of `fleet failover-test`. */
import { get as httpGet } from 'node:http'
import { get as httpsGet } from 'node:https'
import type { Clock, Timer } from '../../../lib/clock.ts'
import { type RequestSample, type RequestSummary, summarizeRequests } from './request-gaps.ts'

/** Requests a URL and resolves with the HTTP status, or with 0 if there is no response. Never rejects. */
export type SendRequest = (url: URL) => Promise<number>

const INTERVAL_MS = 200
const REQUEST_TIMEOUT_MS = 2000

/** Sends a GET request like a new client: with a new DNS lookup and connection. Does not follow redirects. */
export const sendHttpRequest: SendRequest = (url) =>
  new Promise((resolve) => {
    const get = url.protocol === 'https:' ? httpsGet : httpGet
    const request = get(url, { agent: false, signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS) }, (response) => {
      resolve(response.statusCode ?? 0)
      request.destroy()
    })
    request.on('error', () => resolve(0)).on('close', () => resolve(0))
  })

/** Starts a request five times per second, without waiting for earlier ones, until it is stopped. */
export class RequestSampler {
  readonly #clock: Clock
  readonly #send: () => Promise<number>
  readonly #samples: Promise<RequestSample>[] = []
  #timer: Timer | undefined

  constructor(clock: Clock, send: () => Promise<number>) {
    this.#clock = clock
    this.#send = send
    this.#sample()
  }

  /** Waits for the requests in flight, and summarizes those that started between two monotonic times. */
  async summarize(fromMs: number, toMs: number): Promise<RequestSummary> {
    return summarizeRequests(await Promise.all(this.#samples), fromMs, toMs)
  }

  stop(): void {
    this.#timer?.cancel()
  }

  #sample(): void {
    const startMs = this.#clock.monotonicMs()
    this.#samples.push(this.#send().then((status) => ({ startMs, status })))
    this.#timer = this.#clock.after(INTERVAL_MS, () => this.#sample())
  }
}
