// SPDX-License-Identifier: Apache-2.0
/** Counts the connections that still pass through a drained node, for `kubectl metallb drain`. */

import { runInBackground } from '../../../lib/background-task.ts'
import { type Clock, sleep } from '../../../lib/clock.ts'

export type DrainConnectionCounterOptions = Readonly<{
  clock: Clock
  /** Counts the open connections. Resolves to null if the number is unknown. */
  count(): Promise<number | null>
  /** Called with each count, and with null when the node is no longer drained. */
  onCount(openConnections: number | null): void
}>

/**
 * Interval between connection counts. Each count reads the whole conntrack table, and each changed result causes an API
 * server write.
 */
const INTERVAL_MS = 5000

/** Periodically counts the open connections through this node while it is drained. */
export class DrainConnectionCounter {
  readonly #options: DrainConnectionCounterOptions
  #running: AbortController | null = null

  constructor(options: DrainConnectionCounterOptions) {
    this.#options = options
  }

  /**
   * Starts or stops counting connections. A node is marked drained only after it has handed over its addresses, so it
   * receives no new connections during the count.
   */
  setDrained(isDrained: boolean): void {
    const isCounting = this.#running !== null
    if (isDrained === isCounting) return

    if (isDrained) {
      this.#running = new AbortController()
      runInBackground('counting open connections', this.#run(this.#running.signal))
    } else {
      this.#running?.abort()
      this.#running = null
      this.#options.onCount(null)
    }
  }

  /** Stops counting connections without clearing the last reported count. */
  close(): void {
    this.#running?.abort()
  }

  async #run(signal: AbortSignal): Promise<void> {
    const { clock, count, onCount } = this.#options
    while (!signal.aborted) {
      const openConnections = await count()
      if (signal.aborted) return

      onCount(openConnections)
      await sleep(clock, INTERVAL_MS, signal)
    }
  }
}
