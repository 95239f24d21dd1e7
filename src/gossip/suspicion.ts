// SPDX-License-Identifier: Apache-2.0
/**
 * Lifeguard's dynamic suspicion timeout: the time that a suspect has to refute. It starts at `maxMs` and falls to
 * `minMs` with the logarithm of the number of independent confirmations.
 */
export type SuspicionTimes = Readonly<{
  /** Number of confirmations at which the timeout reaches `minMs`. With 0, `minMs` applies from the start. */
  wanted: number
  minMs: number
  maxMs: number
}>

type Knobs = Readonly<{ suspicionMult: number; suspicionMaxTimeoutMult: number; probeIntervalMs: number }>

/** Returns the suspicion timeouts for a cluster of `members` members, including the local member and the suspect. */
export function suspicionTimes(knobs: Knobs, members: number): SuspicionTimes {
  const { suspicionMult, suspicionMaxTimeoutMult, probeIntervalMs } = knobs
  // Expect two confirmations fewer than the multiplier, because other members need two intervals to probe the suspect
  // themselves.
  const confirmations = suspicionMult - 2
  const scale = Math.max(1, Math.log10(Math.max(1, members)))
  const minMs = (suspicionMult * Math.floor(scale * 1000) * probeIntervalMs) / 1000
  // If too few members could confirm, the minimum timeout applies immediately.
  const wanted = members - 2 < confirmations ? 0 : Math.max(0, confirmations)
  return { wanted, minMs, maxMs: suspicionMaxTimeoutMult * minMs }
}

/**
 * Grace period for a suspect that BFD considers alive. A live member refutes within a second; if it does not, it needs
 * fresh proof of life after this period.
 */
const SPARED_MS = 3000

export class Suspicion {
  #times: SuspicionTimes
  /** The members that suspect this one. The first of them is not a confirmation. */
  readonly #from: Set<string>
  /**
   * Whether the suspect has acked a probe since it was suspected. If so, it is reachable and only its refutation is
   * outstanding.
   */
  hasAnswered = false
  #isSpared = false
  #startMs: number

  constructor(from: string, times: SuspicionTimes, nowMs: number) {
    this.#from = new Set([from])
    this.#times = times
    this.#startMs = nowMs
  }

  get confirmations(): number {
    return this.#from.size - 1
  }

  /**
   * Records a confirmation. Returns true if it is new and should be rebroadcast. Confirmations beyond the expected
   * number are ignored.
   */
  confirm(from: string): boolean {
    if (this.confirmations >= this.#times.wanted || this.#from.has(from)) return false
    this.#from.add(from)
    return true
  }

  /**
   * Grants a 3 s grace period to a suspect that BFD considers alive. Returns false if the grace period was already
   * used.
   */
  spare(nowMs: number): boolean {
    if (this.#isSpared) return false
    this.#isSpared = true
    this.prolong(nowMs)
    return true
  }

  /** Sets the suspicion deadline to 3 s from now. */
  prolong(nowMs: number): void {
    this.#times = { wanted: 0, minMs: SPARED_MS, maxMs: SPARED_MS }
    this.#startMs = nowMs
  }

  /** Returns when the suspect is declared dead, in monotonic milliseconds. */
  get deadlineMs(): number {
    const { wanted, minMs, maxMs } = this.#times
    if (wanted < 1) return this.#startMs + minMs
    const fraction = Math.log(this.confirmations + 1) / Math.log(wanted + 1)
    return this.#startMs + Math.max(minMs, Math.floor(maxMs - fraction * (maxMs - minMs)))
  }

  /** Extends the deadline by the time for which this process was paused and may have missed the refutation. */
  shift(byMs: number): void {
    this.#startMs += byMs
  }
}
