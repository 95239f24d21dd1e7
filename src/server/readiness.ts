// SPDX-License-Identifier: Apache-2.0
/**
 * Tracks the readiness of a daemon as named conditions. `/readyz?verbose` lists them, so that operators can see why a
 * Pod is not ready. Each component of a daemon owns one condition and reports what it is waiting for.
 */
export class ReadinessChecks {
  /**
   * The checks by condition name, in order of first use. Each returns the not-ready reason, or null if the condition is
   * met.
   */
  readonly #conditions = new Map<string, () => string | null>()

  /**
   * Sets a readiness condition that is evaluated on each request. `check` returns the not-ready reason, or null if the
   * condition is met.
   */
  setCheck(condition: string, check: () => string | null): void {
    this.#conditions.set(condition, check)
  }

  /**
   * Marks a condition as unmet, which makes the daemon not ready. `reason` describes what the component is waiting for.
   */
  markNotReady(condition: string, reason: string): void {
    this.setCheck(condition, () => reason)
  }

  /** Marks a readiness condition as met. */
  markReady(condition: string): void {
    this.setCheck(condition, () => null)
  }

  get ready(): boolean {
    return [...this.#conditions.values()].every((check) => check() === null)
  }

  /** Formats one line per readiness condition, like /readyz?verbose of the Kubernetes API server. */
  describe(): string {
    const lines = Array.from(this.#conditions, ([name, check]) => {
      const reason = check()
      return reason === null ? `[+]${name} ok\n` : `[-]${name} ${reason}\n`
    })
    return lines.join('')
  }
}
