// SPDX-License-Identifier: Apache-2.0

import { MAX_SPEAKER_WRITES_PER_SECOND } from '../../daemon/write-rate-limits.ts'
import { awaitWithTimeout, type Clock, sleep } from '../../lib/clock.ts'

export type ClusterRateLimiterOptions = Readonly<{
  node: string
  /** Returns the nodes with a live speaker, which share the rate limit. */
  liveSpeakers(): ReadonlySet<string>
  /** Returns the cluster-wide number of slots per second. Defaults to the rate of status writes. */
  perSecond?(): number
  /** Resolves when the receiver is reachable. If unset, it is assumed to be reachable. */
  waitUntilReachable?(): Promise<void>
  /** Resolves when no more urgent work remains. If unset, there is no such wait. */
  waitUntilIdle?(): Promise<void>
}>

/**
 * Maximum time to yield to more urgent work. Such work may never end, and without this limit no report about it would
 * be written.
 */
const MAX_IDLE_WAIT_MS = 5000

/**
 * Rate limit shared by all speakers of a cluster. Callers are served in FIFO order, after yielding to more urgent work
 * for up to 5 s.
 *
 * It uses time-division slots without any coordination: each speaker uses the recurring wall clock slot that
 * corresponds to its position in the sorted member list. Clock skew or briefly inconsistent member lists make two
 * speakers use the same slot, but neither exceeds its own share.
 */
export class ClusterRateLimiter {
  readonly #clock: Clock
  readonly #options: ClusterRateLimiterOptions
  /** Monotonic time of the slot that this speaker used most recently. */
  #usedSlotMs = Number.NEGATIVE_INFINITY
  /** Resolves when the last queued caller gets its slot. */
  #queue = Promise.resolve()

  constructor(clock: Clock, options: ClusterRateLimiterOptions) {
    this.#clock = clock
    this.#options = options
  }

  /** Resolves at this speaker's next free slot, at least `afterMs` from now. */
  async waitForSlot(afterMs = 0): Promise<void> {
    const { waitUntilReachable, waitUntilIdle } = this.#options
    await waitUntilReachable?.()
    if (waitUntilIdle) await awaitWithTimeout(this.#clock, MAX_IDLE_WAIT_MS, waitUntilIdle())

    this.#queue = this.#queue.then(() => this.#takeSlot(afterMs))
    await this.#queue
  }

  /**
   * Sleeps until this speaker's next unused slot that is at least `afterMs` away.
   *
   * Wall clock time is divided into rounds with one slot for each speaker, in the order of their names. With speakers
   * a, b and c and slots of 100 ms, a round lasts 300 ms, and b owns the slots at 100 ms, 400 ms, 700 ms and so on.
   */
  async #takeSlot(afterMs: number): Promise<void> {
    const { node, liveSpeakers, perSecond } = this.#options
    const slotMs = 1000 / (perSecond?.() ?? MAX_SPEAKER_WRITES_PER_SECOND)

    const nodes = liveSpeakers()
    const roundMs = Math.max(1, nodes.size) * slotMs

    let speakersBefore = 0
    for (const name of nodes) {
      if (name < node) speakersBefore++
    }
    const offsetInRoundMs = speakersBefore * slotMs

    // The search starts half a slot after the slot that was used before, so that it cannot find that slot again.
    const nowMs = this.#clock.monotonicMs()
    const earliestMs = Math.max(nowMs + afterMs, this.#usedSlotMs + slotMs / 2)

    // Only the wall clock is common to all speakers, so it locates the slot. Sleeping uses the monotonic clock.
    const wallClockOffsetMs = this.#clock.wallMs() - nowMs
    const earliestWallMs = earliestMs + wallClockOffsetMs
    const sinceOwnSlotMs = (earliestWallMs - offsetInRoundMs) % roundMs

    // Unless the earliest time is exactly on an own slot, the next one comes a round after the one that has passed.
    this.#usedSlotMs = sinceOwnSlotMs === 0 ? earliestMs : earliestMs + roundMs - sinceOwnSlotMs
    if (this.#usedSlotMs > nowMs) await sleep(this.#clock, this.#usedSlotMs - nowMs)
  }
}
