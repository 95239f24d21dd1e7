// SPDX-License-Identifier: Apache-2.0
/**
 * Reports why no node announces a Service. Every speaker can compute the plans of all nodes, and one speaker per
 * Service does so. The leading controller copies the reason into the Service condition `metallb.io/Announced`.
 */
import { isDeepStrictEqual } from 'node:util'
import type { NotAnnouncedEntry } from '../../../advice/silence-report.ts'
import type { Clock, Timer } from '../../../lib/clock.ts'
import { Usual } from './status-forms.ts'

export type SilencesOptions = Readonly<{
  /**
   * Returns the reason why no node announces a Service (`namespace/name`), or null if a node announces it or another
   * speaker reports on it.
   */
  whySilent(service: string): NotAnnouncedEntry | null
  /** Called after each change with the reasons of all unannounced Services, by Service key. */
  tell(sentences: ReadonlyMap<string, NotAnnouncedEntry>): void
  clock: Clock
}>

/** Time for which a reason must persist before it is published, so that starting Pods or a failover cause no write. */
export const LASTS_MS = 6000
/** Debounce delay between planning a Service and checking it, so that announcements go first. */
const GATHER_MS = 1000
/** Number of Services checked before yielding to the event loop. */
const SLICE = 32
/**
 * Delay between batches. After a bulk change all speakers do this work at once, and must leave CPU time for the API
 * server and the controller.
 */
const SLICE_INTERVAL_MS = 20
/**
 * Additional delay between writes per published entry. Each write carries the whole list, so a long list is written
 * less often.
 */
const PAUSE_EACH_MS = 2

/** Publishes the persistent reasons why Services are not announced by any node. */
export class Silences {
  readonly #options: SilencesOptions
  readonly #usual = new Usual<NotAnnouncedEntry>({ same: isDeepStrictEqual })
  /**
   * Due time of each Service's check. A reason's age is measured from that time, so that a bulk change still results in
   * one write.
   */
  readonly #planned = new Map<string, number>()
  /** Reasons that have not persisted long enough yet, oldest first. */
  readonly #fresh = new Map<string, Readonly<{ sentence: NotAnnouncedEntry; sinceMs: number }>>()
  readonly #told = new Map<string, NotAnnouncedEntry>()
  #hasNews = false
  #tellAtMs = Number.NEGATIVE_INFINITY
  #timer: Timer | null = null
  #isClosed = false

  constructor(options: SilencesOptions) {
    this.#options = options
  }

  /** Schedules a check of the Service. Must be called whenever it was planned. */
  planned(service: string): void {
    this.#planned.set(service, Math.ceil(this.#options.clock.monotonicMs()) + GATHER_MS)
    this.#later(GATHER_MS)
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
  }

  #later(delayMs: number): void {
    if (!this.#isClosed) this.#timer ??= this.#options.clock.after(delayMs, () => this.#work())
  }

  #work(): void {
    const nowMs = this.#options.clock.monotonicMs()
    this.#timer = null
    for (const [service, dueMs] of this.#planned.entries().take(SLICE)) this.#look(service, Math.min(dueMs, nowMs))
    for (const [service, { sentence, sinceMs }] of this.#fresh) {
      if (nowMs - sinceMs < LASTS_MS) break
      if (this.#planned.has(service)) continue
      this.#fresh.delete(service)
      this.#told.set(service, sentence)
      this.#hasNews = true
    }
    if (this.#hasNews && nowMs >= this.#tellAtMs) {
      this.#hasNews = false
      this.#tellAtMs = nowMs + GATHER_MS + this.#told.size * PAUSE_EACH_MS
      this.#options.tell(this.#told)
    }
    if (this.#planned.size > 0) this.#later(SLICE_INTERVAL_MS)
    else if (this.#fresh.size > 0 || this.#hasNews) this.#later(GATHER_MS)
  }

  #look(service: string, sinceMs: number): void {
    this.#planned.delete(service)
    const sentence = this.#options.whySilent(service)
    if (sentence !== null && isDeepStrictEqual(sentence, this.#fresh.get(service)?.sentence)) return
    this.#fresh.delete(service)
    if (sentence === null) this.#hasNews = this.#told.delete(service) || this.#hasNews
    else if (!isDeepStrictEqual(sentence, this.#told.get(service))) {
      this.#fresh.set(service, { sentence: this.#usual.share(sentence), sinceMs })
    }
  }
}
