// SPDX-License-Identifier: Apache-2.0
import { probe, REFUSED } from '../../../health/probe.ts'
import type { Clock, Timer } from '../../../lib/clock.ts'

export type WitnessOptions = Readonly<{
  /** An IP address outside all clusters, such as that of a router. */
  address: string
  port: number
  clock: Clock
  /** Called when `isReached` changes. */
  onChange(): void
}>

const INTERVAL_MS = 1000
/** Number of consecutive failures after which the witness is considered unreachable. */
const FAILS = 2

/**
 * Probes the witness, an address outside all clusters, once a second to detect isolation. A TCP connection that is
 * accepted or refused shows that it is reachable.
 */
export class Witness {
  readonly #options: WitnessOptions
  /** Number of consecutive failures. The witness is considered unreachable until its first response. */
  #failures = FAILS
  #timer: Timer | null

  constructor(options: WitnessOptions) {
    this.#options = options
    this.#timer = options.clock.after(0, () => this.#ask())
  }

  get isReached(): boolean {
    return this.#failures < FAILS
  }

  close(): void {
    this.#timer?.cancel()
    this.#timer = null
  }

  #ask(): void {
    const { address, port, clock } = this.#options
    this.#timer = clock.after(INTERVAL_MS, () => this.#ask())
    probe({ host: address, port, path: null, timeoutMs: INTERVAL_MS }, (why) => {
      if (this.#timer === null) return
      const wasReached = this.isReached
      this.#failures = why === '' || why === REFUSED ? 0 : this.#failures + 1
      if (this.isReached !== wasReached) this.#options.onChange()
    })
  }
}
