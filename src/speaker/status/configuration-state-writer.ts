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
  /** The sequence number of the latest urgent write that has not been sent yet, or null if there is none. */
  #pendingUrgentNumber: number | null = null
  /** Releases the request that waits for the rate limit. There is at most one. */
  #release: () => void = () => {}

  /** `createWriter` returns a writer whose requests wait for the given rate limit. */
  constructor(rateLimit: RateLimit, createWriter: (rateLimit: RateLimit) => StatusWriteQueue) {
    // An urgent write lifts the rate limit: new requests do not wait, and the waiting request is released.
    const waitForSlot = async () => {
      const isUrgentWritePending = this.#pendingUrgentNumber !== null
      if (isUrgentWritePending) return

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
      this.#pendingUrgentNumber = sequenceNumber
      this.#release()
    }

    // Each write replaces the whole status, so a later write also delivers the urgent change.
    const onOutcome = () => {
      const coversUrgentWrite = this.#pendingUrgentNumber !== null && sequenceNumber >= this.#pendingUrgentNumber
      if (coversUrgentWrite) this.#pendingUrgentNumber = null
    }
    this.#writer.enqueueStatus(write, onOutcome)
  }

  /** Drops the writes that have not been sent yet. */
  close(): void {
    this.#writer.close()
  }
}
