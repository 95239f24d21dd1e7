// SPDX-License-Identifier: Apache-2.0
/**
 * Decides from gratuitous ARP and NDP packets whether the peers have taken over the addresses of a node that they cannot reach.
 *
 * A single packet is no proof. Its sender may be about to notice that it has lost its own carrier, or may have learned a moment
 * earlier that the address follows a Pod. A node that yielded then would leave all its addresses without an owner.
 */
import { GRATUITOUS_ANNOUNCE_INTERVAL_MS } from '../../l2/gratuitous-announce-schedule.ts'

/**
 * Minimum duration of a conflict that proves a takeover. The third of the five gratuitous ARP rounds comes later than
 * this, and a peer notices a lost carrier sooner.
 */
const MIN_CONFLICT_MS = 2000
/**
 * Maximum gap between packets of one announcement, which allows for one lost round. A later packet belongs to a new
 * announcement.
 */
const MAX_GAP_MS = 2.5 * GRATUITOUS_ANNOUNCE_INTERVAL_MS

export class AddressTakeoverDetector {
  readonly #isAnnounced: (ip: string) => boolean
  #conflict: { ip: string; firstMs: number; lastMs: number } | undefined

  /** Creates a detector. `isAnnounced` returns whether this node currently announces an address. */
  constructor(isAnnounced: (ip: string) => boolean) {
    this.#isAnnounced = isAnnounced
  }

  /**
   * Records a packet in which a peer claims `ip`, and returns whether the conflict has lasted long enough to prove a
   * takeover. Conflicts are rate-limited, so later packets may be about other addresses than the first.
   */
  recordConflict(ip: string, nowMs: number): boolean {
    const conflict = this.#conflict
    if (!conflict || nowMs - conflict.lastMs > MAX_GAP_MS || !this.#isAnnounced(conflict.ip)) {
      this.#conflict = { ip, firstMs: nowMs, lastMs: nowMs }
      return false
    }
    conflict.lastMs = nowMs
    return nowMs - conflict.firstMs >= MIN_CONFLICT_MS
  }
}
