// SPDX-License-Identifier: Apache-2.0
/**
 * HTTP client that requests a URL in a loop, one request at a time and each on a new connection, and records the
 * results.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { E2eCluster } from '../../test/framework/cluster/e2e-cluster.ts'
import type { NetnsHost } from '../../test/framework/netns/netns-host.ts'

export type RequestStats = Readonly<{
  succeeded: number
  failed: number
  /** Longest interval between two successful responses. */
  maxGapMs: number
  /** Error of the last failed request. */
  reason: string
}>

/** Record of one HTTP request. `endMs` comes from `performance.now()`, and `reason` is the error, or null on success. */
type RequestRecord = Readonly<{
  endMs: number
  reason: string | null
}>

const REQUEST_INTERVAL_MS = 50
const TIMEOUT_MS = 1000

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

  getStatsSince(mark: number): RequestStats {
    const requests = this.#requests.slice(mark)
    const successes = requests.filter(({ reason }) => reason === null)
    const failures = requests.filter(({ reason }) => reason !== null)

    // The first gap starts with the last request before the mark, or with the first request if there is none.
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
      const response = await this.#client.fetch(url, TIMEOUT_MS)
      this.#requests.push({ endMs: performance.now(), reason: response.ok ? null : response.reason })
      await sleep(REQUEST_INTERVAL_MS)
    }
  }
}

/** Formats request statistics, for example `120 requests succeeded, none failed, longest wait 60 ms`. */
export function formatRequestStats({ succeeded, failed, maxGapMs, reason }: RequestStats): string {
  const missed = failed === 0 ? 'none failed' : `${failed} failed (${reason})`
  return `${succeeded} requests succeeded, ${missed}, longest wait ${Math.round(maxGapMs)} ms`
}

/** The cluster of the demo, and the client that runs through its steps. */
export type ClusterDemo = E2eCluster & Readonly<{ traffic: PollingHttpClient }>
