// SPDX-License-Identifier: Apache-2.0
/**
 * Tracks this member's local health score (Lifeguard; `awareness` in memberlist), where 0 is healthy. A member that is
 * slow, partitioned or suspected by others becomes slower to suspect them: its probes take `score + 1` times as long.
 */
export class LocalHealthAwareness {
  readonly #maxMultiplier: number
  #score = 0

  /** Creates a health score that starts at 0 and stays below the given multiplier. */
  constructor(maxMultiplier: number) {
    this.#maxMultiplier = maxMultiplier
  }

  get score(): number {
    return this.#score
  }

  applyDelta(delta: number): void {
    this.#score = Math.max(0, Math.min(this.#score + delta, this.#maxMultiplier - 1))
  }

  scaleTimeout(durationMs: number): number {
    return durationMs * (this.#score + 1)
  }
}
