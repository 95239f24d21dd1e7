// SPDX-License-Identifier: Apache-2.0
/**
 * Reports why no node announces a Service. Every speaker can compute the plans of all nodes, and one speaker per
 * Service does so. The leading controller copies the reason into the Service condition `metallb.io/Announced`.
 */

import { isDeepStrictEqual } from 'node:util'
import { Job } from '../../daemon/job.ts'
import type { NotAnnouncedEntry } from '../../findings/not-announced-report.ts'
import type { Clock } from '../../lib/clock.ts'
import { LastValueInterner } from './service-status-kinds.ts'

export type NotAnnouncedReporterOptions = Readonly<{
  /**
   * Returns the reason why no node announces a Service (`namespace/name`), or null if a node announces it or another
   * speaker reports on it.
   */
  explainNotAnnounced(service: string): NotAnnouncedEntry | null
  /** Called after each change with the reasons of all unannounced Services, by Service key. */
  publish(entries: ReadonlyMap<string, NotAnnouncedEntry>): void
  clock: Clock
}>

/**
 * Time for which the reason why a Service is not announced must persist before it is published, so that starting Pods
 * or a failover cause no status write.
 */
export const NOT_ANNOUNCED_REPORT_DELAY_MS = 6000
/** Debounce delay between planning a Service and checking it, so that announcements go first. */
const DEBOUNCE_MS = 1000
/** Number of Services checked before yielding to the event loop. */
const BATCH_SIZE = 32
/**
 * Delay between batches. After a bulk change all speakers do this work at once, and must leave CPU time for the API
 * server and the controller.
 */
const BATCH_INTERVAL_MS = 20
/**
 * Additional delay between writes per published entry. Each write carries the whole list, so a long list is written
 * less often.
 */
const DELAY_PER_ENTRY_MS = 2

/** Publishes the persistent reasons why Services are not announced by any node. */
export class NotAnnouncedReporter {
  readonly #options: NotAnnouncedReporterOptions
  readonly #interner = new LastValueInterner<NotAnnouncedEntry>({ same: isDeepStrictEqual })
  /**
   * The time at which each Service's check is due. A reason's age is measured from this time rather than from when the
   * check runs. The reasons from one bulk change thus come of age together and need only one write.
   */
  readonly #planned = new Map<string, number>()
  /** Reasons that have not persisted long enough yet, oldest first. */
  readonly #unconfirmed = new Map<string, Readonly<{ entry: NotAnnouncedEntry; sinceMs: number }>>()
  readonly #published = new Map<string, NotAnnouncedEntry>()
  #hasChanged = false
  #nextPublishMs = Number.NEGATIVE_INFINITY
  readonly #job: Job

  constructor(options: NotAnnouncedReporterOptions) {
    this.#options = options
    this.#job = new Job({ name: 'reporting unannounced Services', run: () => this.#work(), clock: options.clock })
  }

  /** Schedules a check of the Service. Must be called whenever it was planned. */
  onServicePlanned(service: string): void {
    this.#planned.set(service, Math.ceil(this.#options.clock.monotonicMs()) + DEBOUNCE_MS)
    this.#job.triggerAfter(DEBOUNCE_MS)
  }

  close(): void {
    this.#job.close()
  }

  /**
   * Moves Services through three stages. A planned Service is checked. If no node announces it, its reason is
   * unconfirmed at first. A reason that has persisted long enough is published.
   */
  #work(): void {
    const nowMs = this.#options.clock.monotonicMs()
    for (const [service, dueMs] of this.#planned.entries().take(BATCH_SIZE)) {
      this.#checkService(service, Math.min(dueMs, nowMs))
    }

    for (const [service, { entry, sinceMs }] of this.#unconfirmed) {
      if (nowMs - sinceMs < NOT_ANNOUNCED_REPORT_DELAY_MS) break // All following reasons are younger.
      if (this.#planned.has(service)) continue // The pending check may find another reason.

      this.#unconfirmed.delete(service)
      this.#published.set(service, entry)
      this.#hasChanged = true
    }

    // Each write carries the whole list, so a longer list is written less often.
    if (this.#hasChanged && nowMs >= this.#nextPublishMs) {
      this.#hasChanged = false
      this.#nextPublishMs = nowMs + DEBOUNCE_MS + this.#published.size * DELAY_PER_ENTRY_MS
      this.#options.publish(this.#published)
    }

    if (this.#planned.size > 0) this.#job.triggerAfter(BATCH_INTERVAL_MS)
    else if (this.#unconfirmed.size > 0 || this.#hasChanged) this.#job.triggerAfter(DEBOUNCE_MS)
  }

  /**
   * Determines why no node announces a Service. A new reason is unconfirmed from `sinceMs` on. If there is nothing for
   * this speaker to report, a published reason is withdrawn without that delay.
   */
  #checkService(service: string, sinceMs: number): void {
    this.#planned.delete(service)

    const entry = this.#options.explainNotAnnounced(service)
    if (entry === null) {
      this.#unconfirmed.delete(service)
      const wasPublished = this.#published.delete(service)
      if (wasPublished) this.#hasChanged = true
      return
    }

    const isAwaitingConfirmation = isDeepStrictEqual(entry, this.#unconfirmed.get(service)?.entry)
    if (isAwaitingConfirmation) return

    this.#unconfirmed.delete(service)
    const isPublished = isDeepStrictEqual(entry, this.#published.get(service))
    if (!isPublished) this.#unconfirmed.set(service, { entry: this.#interner.intern(entry), sinceMs })
  }
}
