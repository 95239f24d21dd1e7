// SPDX-License-Identifier: Apache-2.0
/**
 * Drains and undrains this node on Layer 2 using make-before-break, so that some node always replies to ARP/NDP. Both
 * directions pass through the same overlap step, in which peers see this node as drained while it still replies. On a
 * drain, the peers therefore start replying before this node stops. On an undrain, this node starts replying before the
 * peers stop.
 */
import type { Clock, Timer } from '../../lib/clock.ts'

/**
 * One step in draining a node's Layer 2 addresses. `drained` is the state published to the other speakers.
 * `isOverlapping` means that this node answers ARP/NDP requests regardless of that state.
 */
export type Layer2DrainStep = Readonly<{ drained: boolean; isOverlapping: boolean }>

/**
 * Duration of the overlap step. It is long enough for gossip to reach a thousand speakers, and for one of them to take
 * over thousands of Services.
 */
export const DRAIN_OVERLAP_MS = 3000

/** Time in which the peers learn of an undrain, before a drain may follow it. */
const MIN_UNDRAINED_MS = 1000

const BASE_SHUTDOWN_OVERLAP_MS = 500
const SHUTDOWN_OVERLAP_MS_PER_SERVICE = 0.5

/** Returns how long a stopping speaker keeps replying while its peers plan and announce this many Services. */
export function computeShutdownOverlapMs(serviceCount: number): number {
  if (serviceCount === 0) return 0

  return Math.min(BASE_SHUTDOWN_OVERLAP_MS + serviceCount * SHUTDOWN_OVERLAP_MS_PER_SERVICE, DRAIN_OVERLAP_MS)
}

/** Emits the steps of a make-before-break drain or undrain of this node's Layer 2 addresses. */
export class Layer2DrainSequencer {
  readonly #clock: Clock
  readonly #onStep: (step: Layer2DrainStep) => void
  #isDrained = false
  /** Set while a drain or an undrain is in progress. */
  #timer: Timer | undefined

  constructor(clock: Clock, onStep: (step: Layer2DrainStep) => void) {
    this.#clock = clock
    this.#onStep = onStep
  }

  /**
   * Starts a drain or an undrain. The overlap step is skipped unless `isAnnouncing` is set, because there is nothing
   * to hand over.
   */
  set(isDrained: boolean, { isAnnouncing }: Readonly<{ isAnnouncing: boolean }>): void {
    if (isDrained === this.#isDrained) return

    // A transition in progress goes in the opposite direction, because the requested state has just changed.
    const isInTransition = this.#timer !== undefined
    const isInterruptingUndrain = isDrained && isInTransition
    this.#isDrained = isDrained
    this.#timer?.cancel()

    if (!isAnnouncing) {
      this.finish()
      return
    }
    if (!isInterruptingUndrain) {
      this.#beginOverlap()
      return
    }

    // This drain interrupts an undrain, during which this node has already attracted the traffic. A peer sends new
    // gratuitous ARP/NDP frames only for addresses that it has released first. The peers must therefore see this node
    // as undrained for a moment before the overlap begins.
    this.#timer = this.#clock.after(MIN_UNDRAINED_MS, () => this.#beginOverlap())
    this.#onStep({ drained: false, isOverlapping: false })
  }

  #beginOverlap(): void {
    this.#timer = this.#clock.after(DRAIN_OVERLAP_MS, () => this.finish())
    this.#onStep({ drained: true, isOverlapping: true })
  }

  /** Ends the drain or undrain in progress, without waiting for the rest of its overlap. */
  finish(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    this.#onStep({ drained: this.#isDrained, isOverlapping: false })
  }

  /** Whether this node is to be drained, even if the overlap has not begun or finished yet. */
  get isDrained(): boolean {
    return this.#isDrained
  }

  /** Whether a drain is in progress, and not an undrain. */
  get isDraining(): boolean {
    return this.#isDrained && this.#timer !== undefined
  }

  close(): void {
    this.#timer?.cancel()
  }
}
