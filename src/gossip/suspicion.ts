// SPDX-License-Identifier: Apache-2.0
/**
 * Lifeguard's dynamic suspicion timeout: the time that a suspect has to refute. It starts at `maxMs` and falls to
 * `minMs` with the logarithm of the number of independent confirmations.
 */
export type SuspicionTimeouts = Readonly<{
  /** Number of confirmations at which the timeout reaches `minMs`. With 0, `minMs` applies from the start. */
  expectedConfirmations: number
  minMs: number
  maxMs: number
}>

type SuspicionConfig = Readonly<{ suspicionMult: number; suspicionMaxTimeoutMult: number; probeIntervalMs: number }>

/** Returns the suspicion timeouts for a cluster of `members` members, including the local member and the suspect. */
export function computeSuspicionTimeouts(config: SuspicionConfig, members: number): SuspicionTimeouts {
  const { suspicionMult, suspicionMaxTimeoutMult, probeIntervalMs } = config

  // Expect two confirmations fewer than the multiplier, because other members need two intervals to probe the suspect
  // themselves.
  const confirmations = suspicionMult - 2

  // The timeout grows with the logarithm of the cluster size. memberlist rounds that factor down to three decimals.
  const scale = Math.max(1, Math.log10(Math.max(1, members)))
  const scaleInThousandths = Math.floor(scale * 1000)
  const minMs = (suspicionMult * scaleInThousandths * probeIntervalMs) / 1000

  // If too few members could confirm, the minimum timeout applies immediately.
  const possibleConfirmers = members - 2 // Neither the local member nor the suspect counts.
  const expectedConfirmations = possibleConfirmers < confirmations ? 0 : Math.max(0, confirmations)
  return { expectedConfirmations, minMs, maxMs: suspicionMaxTimeoutMult * minMs }
}

/**
 * Grace period for a suspect that BFD considers alive. A live member refutes within a second; if it does not, it needs
 * fresh proof of life after this period.
 */
const GRACE_PERIOD_MS = 3000

export class SuspicionTimer {
  #times: SuspicionTimeouts
  /** The members that suspect this member. The first of them is not a confirmation. */
  readonly #suspectedBy: Set<string>
  /**
   * Whether the suspect has acked a probe since it was suspected. If so, it is reachable and only its refutation is
   * outstanding.
   */
  hasAcked = false
  #hasUsedGrace = false
  #startMs: number

  constructor(from: string, times: SuspicionTimeouts, nowMs: number) {
    this.#suspectedBy = new Set([from])
    this.#times = times
    this.#startMs = nowMs
  }

  get confirmations(): number {
    return this.#suspectedBy.size - 1
  }

  /**
   * Records a confirmation. Returns true if it is new and should be rebroadcast. Confirmations beyond the expected
   * number are ignored.
   */
  confirm(from: string): boolean {
    if (this.confirmations >= this.#times.expectedConfirmations || this.#suspectedBy.has(from)) return false
    this.#suspectedBy.add(from)
    return true
  }

  /**
   * Grants a 3 s grace period to a suspect that BFD considers alive. Returns false if the grace period was already
   * used.
   */
  grantGraceOnce(nowMs: number): boolean {
    if (this.#hasUsedGrace) return false
    this.#hasUsedGrace = true
    this.restartGrace(nowMs)
    return true
  }

  /** Sets the suspicion deadline to 3 s from now. */
  restartGrace(nowMs: number): void {
    this.#times = { expectedConfirmations: 0, minMs: GRACE_PERIOD_MS, maxMs: GRACE_PERIOD_MS }
    this.#startMs = nowMs
  }

  /** Returns when the suspect is declared dead, in monotonic milliseconds. */
  get deadlineMs(): number {
    const { expectedConfirmations, minMs, maxMs } = this.#times
    if (expectedConfirmations < 1) return this.#startMs + minMs

    const fraction = Math.log(this.confirmations + 1) / Math.log(expectedConfirmations + 1)
    return this.#startMs + Math.max(minMs, Math.floor(maxMs - fraction * (maxMs - minMs)))
  }

  /** Extends the deadline by the time for which this process was paused and may have missed the refutation. */
  extend(byMs: number): void {
    this.#startMs += byMs
  }
}
