// SPDX-License-Identifier: Apache-2.0
/**
 * Open-loop HTTP load generator. It sends requests at a constant rate, each on a new connection, without waiting for
 * responses.
 */
import type { Host } from '../../lab/host.ts'
import { until } from '../../lab/wait.ts'

const INTERVAL_MS = 10
/** Response timeout for one connection. */
const TRY_MS = 3000
/** Allowance for how late a busy machine observes a path change or a response. */
const NOTICED_MS = 500

/** A connection that got no response, with its start and end times from performance.now(). */
export type Cut = Readonly<{ fromMs: number; toMs: number; reason: string }>

/**
 * Sends HTTP requests at a constant rate and records outages and lost requests. When the path to an address changes,
 * open connections reach a node that does not know them and resets them. If the node has an older conntrack entry with
 * the same ports, the kernel drops the packets instead. This happens with every load balancer whose nodes do not share
 * connection state. The client therefore retries once, as browsers do, and a request is lost only if the retry fails
 * too.
 */
export class Requests {
  readonly #client: Host
  readonly #url: string
  readonly #timer: NodeJS.Timeout
  #underWay = 0
  #answered = 0
  #lastMs = performance.now()
  /** Longest interval in which no connection got a response. */
  #outageMs = 0
  /** First attempts that got no response. */
  readonly cuts: Cut[] = []
  readonly lost: string[] = []

  constructor(client: Host, url: string, intervalMs = INTERVAL_MS) {
    this.#client = client
    this.#url = url
    this.#timer = setInterval(() => void this.#ask(), intervalMs)
  }

  /** Stops sending and resolves when all pending requests have finished. */
  async stop(): Promise<void> {
    clearInterval(this.#timer)
    await until(
      () => (this.#underWay === 0 ? true : undefined),
      () => `${this.#underWay} requests did not finish`,
      3 * TRY_MS,
    )
  }

  get outageMs(): number {
    return Math.max(this.#outageMs, performance.now() - this.#lastMs)
  }

  /** Returns the failed connections that do not coincide with any of the given path changes. */
  cutsBesides(momentsMs: readonly number[]): readonly Cut[] {
    const isDuring = (cut: Cut) => (atMs: number) => cut.fromMs - NOTICED_MS < atMs && atMs < cut.toMs + NOTICED_MS
    return this.cuts.filter((cut) => !momentsMs.some(isDuring(cut)))
  }

  describe(): string {
    const answered = `${this.#answered} answered, ${this.cuts.length} of them on a second connection`
    return `${answered}, longest outage ${this.#outageMs.toFixed(0)} ms, ${this.lost.length} lost`
  }

  async #ask(): Promise<void> {
    this.#underWay++
    const fromMs = performance.now()
    let answer = await this.#client.fetch(this.#url, TRY_MS)
    if (answer.ok) {
      this.#outageMs = this.outageMs
      this.#lastMs = performance.now()
    } else {
      this.cuts.push({ fromMs, toMs: performance.now(), reason: answer.reason })
      answer = await this.#client.fetch(this.#url, TRY_MS)
    }
    this.#underWay--
    if (answer.ok) this.#answered++
    else this.lost.push(`${new Date().toISOString()} ${answer.reason}`)
  }
}
