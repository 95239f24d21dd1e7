// SPDX-License-Identifier: Apache-2.0
/**
 * Tracks whether a router may still have the old BFD session, which belonged to this node's previous speaker. FRR
 * ignores a new session until the old one has timed out, and then ends whichever BGP session it has by then.
 *
 * The timeout depends on the router's settings, so it cannot be computed here. But the old session sends packets in
 * state Up for as long as it lasts. It is considered gone once they have stopped.
 */
import type { Clock, Timer } from '../lib/clock.ts'
import type { SharedBfdSession } from './shared-session.ts'
import { SLOW_TX_INTERVAL_US } from './timing.ts'

/** Time that the router gets to report the timeout to its BGP daemon. It also allows for late packets. */
const MARGIN_MS = 1000
/** Every wait ends by this time, so that forged packets cannot prolong it. It is half of the default restart time. */
const MAX_TRACKING_MS = 60_000

export class OldBfdSessionTracker {
  readonly #clock: Clock
  readonly #onGone: (() => void) | undefined
  readonly #endMs: number
  readonly #timers = new Map<SharedBfdSession, Timer>()

  constructor(clock: Clock, onGone: (() => void) | undefined) {
    this.#clock = clock
    this.#onGone = onGone
    this.#endMs = clock.monotonicMs() + MAX_TRACKING_MS
  }

  /**
   * Starts or restarts the wait for the next packet of the old session, which `peer` replaces. `transmitUs` is the
   * router's transmit interval. Until a packet has revealed it, the slow rate is assumed.
   */
  expectPacket(peer: SharedBfdSession, transmitUs = SLOW_TX_INTERVAL_US): void {
    const intervalMs = Math.max(peer.shared.config.timers.receiveMs, transmitUs / 1000)
    const waitMs = Math.min(intervalMs + MARGIN_MS, this.#endMs - this.#clock.monotonicMs())
    if (waitMs <= 0) return

    const timer = this.#clock.after(waitMs, () => {
      this.#timers.delete(peer)
      this.#onGone?.()
    })

    this.#timers.get(peer)?.cancel()
    this.#timers.set(peer, timer)
  }

  /** Returns whether the router may still have the old session that `peer` replaces. */
  has(peer: SharedBfdSession): boolean {
    return this.#timers.has(peer)
  }

  close(): void {
    for (const timer of this.#timers.values()) timer.cancel()
  }
}
