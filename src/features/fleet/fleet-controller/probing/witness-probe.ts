// SPDX-License-Identifier: Apache-2.0
import { sendHealthProbe } from '../../../../health/probe.ts'
import type { Clock, Timer } from '../../../../lib/clock.ts'

export type WitnessProbeOptions = Readonly<{
  /** An IP address outside all clusters, such as that of a router. */
  address: string
  port: number
  clock: Clock
  /** Called when `isReachable` changes. */
  onChange(): void
}>

const INTERVAL_MS = 1000
/** Number of consecutive failures after which the witness is considered unreachable. */
const FAILURE_THRESHOLD = 2

/**
 * Probes the witness, an address outside all clusters, once a second to detect isolation. A TCP connection that is
 * accepted or refused shows that it is reachable.
 */
export class WitnessProbe {
  readonly #options: WitnessProbeOptions
  /** Number of consecutive failures. The witness is considered unreachable until its first response. */
  #failures = FAILURE_THRESHOLD
  #timer: Timer | null

  constructor(options: WitnessProbeOptions) {
    this.#options = options
    this.#timer = options.clock.after(0, () => this.#probe())
  }

  get isReachable(): boolean {
    return this.#failures < FAILURE_THRESHOLD
  }

  close(): void {
    this.#timer?.cancel()
    this.#timer = null
  }

  #probe(): void {
    const { address, port, clock } = this.#options
    this.#timer = clock.after(INTERVAL_MS, () => this.#probe())
    sendHealthProbe({ host: address, port, path: null, timeoutMs: INTERVAL_MS }, ({ isUnresponsive }) => {
      if (this.#timer === null) return
      const wasReachable = this.isReachable
      this.#failures = isUnresponsive ? this.#failures + 1 : 0
      if (this.isReachable !== wasReachable) this.#options.onChange()
    })
  }
}
