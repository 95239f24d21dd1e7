// SPDX-License-Identifier: Apache-2.0

import type { StatusWriteQueue } from '../../daemon/status-write-queue.ts'
import type { StatusWrite } from '../../lib/kube-object.ts'
import type { ClusterRateLimiter } from './cluster-rate-limiter.ts'

type RateLimit = Pick<ClusterRateLimiter, 'waitForSlot'>

/**
 * Writes the speaker's ConfigurationState. Urgent and rate-limited writes share one queue because each replaces the
 * whole status: an older write still waiting for the rate limit would otherwise undo an urgent write that overtook it.
 */
export class ConfigurationStateWriter {
  readonly #writer: StatusWriteQueue
  /** The number of writes so far. */
  #count = 0
  /** The sequence number of the last urgent write, or 0 once it has been sent. */
  #urgentNumber = 0
  /** Releases the request that waits for the rate limit. There is at most one. */
  #release: () => void = () => {}

  /** `createWriter` returns a writer whose requests wait for the given rate limit. */
  constructor(rateLimit: RateLimit, createWriter: (rateLimit: RateLimit) => StatusWriteQueue) {
    const waitForSlot = async () => {
      if (this.#urgentNumber > 0) return

      const slot = rateLimit.waitForSlot()
      const released = new Promise<void>((resolve) => {
        this.#release = resolve
      })
      await Promise.race([slot, released])
    }

    this.#writer = createWriter({ waitForSlot })
  }

  /**
   * Replaces the pending status. If `isUrgent`, the rate limit is lifted until this status or a later one is written.
   */
  write(write: StatusWrite, isUrgent: boolean): void {
    this.#count++
    const sequenceNumber = this.#count
    if (isUrgent) {
      this.#urgentNumber = sequenceNumber
      this.#release()
    }

    this.#writer.enqueueStatus(write, () => {
      if (sequenceNumber >= this.#urgentNumber) this.#urgentNumber = 0
    })
  }

  /** Drops the writes that have not been sent yet. */
  close(): void {
    this.#writer.close()
  }
}
