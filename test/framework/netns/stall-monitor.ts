// SPDX-License-Identifier: Apache-2.0
import { availableParallelism, loadavg } from 'node:os'
import type { NetnsHost } from './netns-host.ts'

type Client = Pick<NetnsHost, 'pingAgent'>

const PING_INTERVAL_MS = 50

/**
 * Measures for how long a test's client did not run. In the results of the requests, such a stall looks like an outage.
 * The client consists of two processes: this one starts the requests, and the host's agent sends them. A stall of
 * either process delays a ping of the agent.
 */
export class StallMonitor {
  #timer: NodeJS.Timeout | undefined
  #lastSampleMs = performance.now()
  #maxStallMs = 0
  #maxLoad = 0

  /** Starts measuring once the agent runs, so that its startup does not count. */
  static async start(client: Client): Promise<StallMonitor> {
    await client.pingAgent()
    return new StallMonitor(client)
  }

  private constructor(client: Client) {
    this.#timer = setInterval(() => void client.pingAgent().then(() => this.#sample()), PING_INTERVAL_MS).unref()
  }

  /** Stops measuring. A stall that is still in progress counts up to the first call of this method. */
  stop(): void {
    this.#sample()
    clearInterval(this.#timer)
    this.#timer = undefined
  }

  /** Describes the longest stall and the highest load, for a failure message. */
  describe(): string {
    const load = `a load average of up to ${this.#maxLoad.toFixed(1)} on ${availableParallelism()} CPUs`
    return `the test's own client stalled for up to ${this.#maxStallMs.toFixed(0)} ms, at ${load}`
  }

  #sample(): void {
    if (this.#timer === undefined) return

    const nowMs = performance.now()
    this.#maxStallMs = Math.max(this.#maxStallMs, nowMs - this.#lastSampleMs - PING_INTERVAL_MS)
    this.#maxLoad = Math.max(this.#maxLoad, loadavg()[0] ?? 0)
    this.#lastSampleMs = nowMs
  }
}
