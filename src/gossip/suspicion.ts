// SPDX-License-Identifier: Apache-2.0
/**
 * How long a suspect has to refute (Lifeguard's dynamic timeout): the more members suspect it independently, the
 * shorter. It starts at `maxMs` and falls with the logarithm of the confirmations to `minMs`.
 */
export type SuspicionTimes = Readonly<{
  /** Confirmations after which the time is `minMs`; 0: from the start. */
  wanted: number
  minMs: number
  maxMs: number
}>

type Knobs = Readonly<{ suspicionMult: number; suspicionMaxTimeoutMult: number; probeIntervalMs: number }>

/** The times in a ring of `members`, including ourselves and the suspect. */
export function suspicionTimes(knobs: Knobs, members: number): SuspicionTimes {
  const { suspicionMult, suspicionMaxTimeoutMult, probeIntervalMs } = knobs
  // Two fewer than the multiplier: others need two intervals to probe the suspect themselves.
  const confirmations = suspicionMult - 2
  const scale = Math.max(1, Math.log10(Math.max(1, members)))
  const minMs = (suspicionMult * Math.floor(scale * 1000) * probeIntervalMs) / 1000
  // If too few members could confirm, the shortest time applies at once.
  const wanted = members - 2 < confirmations ? 0 : Math.max(0, confirmations)
  return { wanted, minMs, maxMs: suspicionMaxTimeoutMult * minMs }
}

/** A live member refutes within a second. If it does not, it needs a fresh proof of its life after this time. */
const SPARED_MS = 3000

export class Suspicion {
  #times: SuspicionTimes
  /** The members that suspect it. The first one is no confirmation. */
  readonly #from: Set<string>
  /** The suspect has answered a probe since. It hears and sends, and only its refutation has not arrived yet. */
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

  /** Adds a confirmation. True: others should hear of it, too. No more are kept than count. */
  confirm(from: string): boolean {
    if (this.confirmations >= this.#times.wanted || this.#from.has(from)) return false
    this.#from.add(from)
    return true
  }

  /** The suspect would be dead now, but there is proof of its life: it gets 3 s more. False: it has had them. */
  spare(nowMs: number): boolean {
    if (this.#isSpared) return false
    this.#isSpared = true
    this.prolong(nowMs)
    return true
  }

  /** The suspect has 3 s from now on. */
  prolong(nowMs: number): void {
    this.#times = { wanted: 0, minMs: SPARED_MS, maxMs: SPARED_MS }
    this.#startMs = nowMs
  }

  /** When the suspect counts as dead. */
  get deadlineMs(): number {
    const { wanted, minMs, maxMs } = this.#times
    if (wanted < 1) return this.#startMs + minMs
    const fraction = Math.log(this.confirmations + 1) / Math.log(wanted + 1)
    return this.#startMs + Math.max(minMs, Math.floor(maxMs - fraction * (maxMs - minMs)))
  }

  /** This process was stopped for so long, and may have missed the refutation. */
  shift(byMs: number): void {
    this.#startMs += byMs
  }
}
