// SPDX-License-Identifier: Apache-2.0
/**
 * Tells why no node announces a Service. Each speaker can compute the plans of all nodes, and one of them does so for each
 * Service (plan/unannounced.ts). The leader copies the reason into the condition `metallb.io/Announced`.
 */
import { isDeepStrictEqual } from 'node:util'
import type { NotAnnouncedEntry } from '../../../advice/silence-report.ts'
import type { Clock, Timer } from '../../../lib/clock.ts'
import { Usual } from './status-forms.ts'

export type SilencesOptions = Readonly<{
  /** The sentence about a Service (`namespace/name`); null: a node announces it, or another speaker tells of it. */
  whySilent(service: string): NotAnnouncedEntry | null
  /** Gets all sentences by Service, after a change. */
  tell(sentences: ReadonlyMap<string, NotAnnouncedEntry>): void
  clock: Clock
}>

/** A reason has to last this long: a Service whose Pods start costs no write, and neither does a fail-over. */
export const LASTS_MS = 6000
/** Plans within this time share a look, so announcements go first. */
const GATHER_MS = 1000
/** Services that are looked at before the event loop gets its turn. */
const SLICE = 32
/** After a bulk change all speakers do this work at once, which must leave CPU time for the API server and the controller. */
const SLICE_INTERVAL_MS = 20
/** Each write carries the whole list, so a long one is written less often. */
const PAUSE_EACH_MS = 2

export class Silences {
  readonly #options: SilencesOptions
  readonly #usual = new Usual<NotAnnouncedEntry>({ same: isDeepStrictEqual })
  /** By Service: when its check is due. Its reason counts from then, so that a bulk change still ends in one write. */
  readonly #planned = new Map<string, number>()
  /** Reasons that have not lasted yet, the oldest first. */
  readonly #fresh = new Map<string, Readonly<{ sentence: NotAnnouncedEntry; sinceMs: number }>>()
  readonly #told = new Map<string, NotAnnouncedEntry>()
  #hasNews = false
  #tellAtMs = Number.NEGATIVE_INFINITY
  #timer: Timer | null = null
  #isClosed = false

  constructor(options: SilencesOptions) {
    this.#options = options
  }

  /** Call this whenever a Service was planned. */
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
