// SPDX-License-Identifier: Apache-2.0
/**
 * Drains and undrains this node on Layer 2 using make-before-break, so that some node always replies to ARP/NDP. Both
 * directions pass through the same handover step, in which peers see this node as drained while it replies. On a drain
 * the peers therefore start before it stops, and on an undrain it starts before they stop. It sends no gratuitous packets
 * during that step.
 */
import type { Clock, Timer } from '../../lib/clock.ts'

/**
 * One step in draining a node's Layer 2 addresses. `drained` is the state published to the other speakers.
 * `isHandingOver` means that this node answers ARP/NDP requests regardless of that state.
 */
export type Layer2DrainStep = Readonly<{ drained: boolean; isHandingOver: boolean }>

/**
 * Duration of the handover step. It is long enough for gossip to reach a thousand speakers, and for one of them to take
 * over thousands of Services.
 */
export const HANDOVER_MS = 3000

/** Emits the steps of a make-before-break drain or undrain of this node's Layer 2 addresses. */
export class Layer2DrainSequencer {
  readonly #clock: Clock
  readonly #onStep: (step: Layer2DrainStep) => void
  #isDrained = false
  #timer: Timer | undefined

  constructor(clock: Clock, onStep: (step: Layer2DrainStep) => void) {
    this.#clock = clock
    this.#onStep = onStep
  }

  /**
   * Starts a drain or an undrain. The handover step is skipped unless `isAnnouncing` is set, because there is nothing
   * to hand over.
   */
  set(isDrained: boolean, { isAnnouncing }: Readonly<{ isAnnouncing: boolean }>): void {
    if (isDrained === this.#isDrained) return
    this.#isDrained = isDrained
    this.#timer?.cancel()
    const finalStep = { drained: isDrained, isHandingOver: false }
    if (!isAnnouncing) return this.#onStep(finalStep)
    this.#onStep({ drained: true, isHandingOver: true })
    this.#timer = this.#clock.after(HANDOVER_MS, () => this.#onStep(finalStep))
  }

  close(): void {
    this.#timer?.cancel()
  }
}
