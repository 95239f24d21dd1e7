// SPDX-License-Identifier: Apache-2.0
/** Counts the connections that still pass through a drained node, for `kubectl metallb drain`. */
import { type Clock, sleep } from '../../../lib/clock.ts'
import { supervise } from '../../../lib/supervise.ts'

export type DrainCounterOptions = Readonly<{
  clock: Clock
  /** Resolves to null if the number is not known. */
  count(): Promise<number | null>
  /** Gets each result, and null when the node is not drained any more. */
  onCount(openConnections: number | null): void
}>

/** Each count reads the whole conntrack table, and each changed result is a write to the API server. */
const INTERVAL_MS = 5000

export class DrainCounter {
  readonly #options: DrainCounterOptions
  #running: AbortController | null = null

  constructor(options: DrainCounterOptions) {
    this.#options = options
  }

  /** Starts or stops counting. A node is drained only after its handover, so it gets no new connections meanwhile. */
  setDrained(isDrained: boolean): void {
    if (isDrained === (this.#running !== null)) return
    this.#running?.abort()
    this.#running = isDrained ? new AbortController() : null
    if (this.#running) supervise('counting open connections', this.#run(this.#running.signal))
    else this.#options.onCount(null)
  }

  /** Stops counting, and leaves the last result as it is. */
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
