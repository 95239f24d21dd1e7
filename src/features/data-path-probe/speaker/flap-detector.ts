// SPDX-License-Identifier: Apache-2.0
/**
 * Detects targets whose probes alternate between failure and success, as they do if only some Pods of a Service can be
 * reached. The retries that confirm a complete failure would hide that.
 */

/**
 * Number of recoveries that confirm an intermittent failure. A recovery is a success directly after a failure, so one
 * outage of any length counts once. Random packet loss of 1% rarely causes this many recoveries in a short series.
 */
const RECOVERIES_TO_CONFIRM = 4
/**
 * Number of consecutive successes that end the observation of a target. A confirmed failure needs the higher number
 * PASSES_TO_CLEAR, so that its report does not flap.
 */
const PASSES_TO_DISMISS = 12
const PASSES_TO_CLEAR = 24
/** Bounds the additional probes, and the time that it takes to clear all reports after a repair. */
const MAX_TARGETS = 4

export class FlapDetector<Target> {
  /**
   * `recoveries` counts the successes that directly followed a failure. `passes` counts the successes since the last
   * failure.
   */
  readonly #observed = new Map<Target, { recoveries: number; passes: number }>()

  /** Starts to observe a target, unless too many are observed already. */
  observe(target: Target): void {
    if (this.#observed.has(target) || this.#observed.size >= MAX_TARGETS) return
    this.#observed.set(target, { recoveries: 0, passes: 0 })
  }

  delete(target: Target): void {
    this.#observed.delete(target)
  }

  /** Records a successful probe. `isRecovery` means that the previous probe of the target failed. */
  recordPass(target: Target, isRecovery: boolean): void {
    const counts = this.#observed.get(target)
    if (!counts) return

    if (isRecovery) counts.recoveries++
    counts.passes = isRecovery ? 1 : counts.passes + 1

    const requiredPasses = this.isFlapping(target) ? PASSES_TO_CLEAR : PASSES_TO_DISMISS
    if (counts.passes >= requiredPasses) this.delete(target)
  }

  isObserved(target: Target): boolean {
    return this.#observed.has(target)
  }

  /** Reports whether a target has failed repeatedly, but not yet often enough to be reported. */
  isSuspected(target: Target): boolean {
    return (this.#observed.get(target)?.recoveries ?? 0) > 1 && !this.isFlapping(target)
  }

  isFlapping(target: Target): boolean {
    return (this.#observed.get(target)?.recoveries ?? 0) >= RECOVERIES_TO_CONFIRM
  }
}
