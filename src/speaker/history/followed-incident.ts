// SPDX-License-Identifier: Apache-2.0
import { type AffectedService, MAX_SERVICES_PER_INCIDENT } from '../../findings/incident-history.ts'
import type { Clock } from '../../lib/clock.ts'
import { formatMonotonicTime } from './incident-causes.ts'
import type { IncidentFacts, Journal } from './journal.ts'

/** Each node may route every Service, and a rollout stops each node. So that it stays cheap, few are listed. */
const MAX_REROUTED_SERVICES = 100

/** `startMs` is undefined if the start of the outage was not measured. */
type Outage = { readonly since: string; readonly isListed: boolean; startMs: number | undefined }

/** An incident that this speaker follows from its start to its end. All times are monotonic. */
export class FollowedIncident {
  readonly startMs: number
  /** When this speaker noticed the incident. */
  readonly noticedMs: number
  /** The Services in which the Pods of a dead node are still ready. */
  readonly servicesWithPods = new Set<string>()
  readonly #clock: Clock
  /** Whether the cause has an end of its own, as the absence of a node has. Otherwise the last outage ends it. */
  readonly #hasOwnEnd: boolean
  readonly #outages = new Map<string, Outage>()
  #facts: IncidentFacts
  #listedCount = 0
  /** What the journal has not been told yet. Null if that is nothing. */
  #news: { services: AffectedService[]; omitted: number } | null = null

  constructor(facts: IncidentFacts, options: Readonly<{ clock: Clock; startMs: number; hasOwnEnd: boolean }>) {
    this.#facts = facts
    this.#clock = options.clock
    this.#hasOwnEnd = options.hasOwnEnd
    this.startMs = options.startMs
    this.noticedMs = options.clock.monotonicMs()
    this.#addNews()
  }

  get facts(): IncidentFacts {
    return this.#facts
  }

  /** Whether the cause has ended, and all Services are announced again. */
  get isOver(): boolean {
    return this.#facts.end !== undefined && this.#outages.size === 0
  }

  get isReported(): boolean {
    return this.#facts.witness !== undefined
  }

  addRerouted(name: string): void {
    this.#list({ name, effect: 'rerouted' }, MAX_REROUTED_SERVICES)
  }

  beginOutage(name: string, atMs: number, { isMeasured = true } = {}): void {
    const since = formatMonotonicTime(this.#clock, atMs)
    const isListed = this.#list({ name, effect: 'unannounced', since, isDown: true }, MAX_SERVICES_PER_INCIDENT)
    this.#outages.set(name, { since, isListed, startMs: isMeasured ? atMs : undefined })
  }

  endOutage(name: string, atMs: number): void {
    const { since, isListed, startMs } = this.#outages.get(name) ?? {}
    this.#outages.delete(name)

    const gap = startMs !== undefined && { gapMilliseconds: Math.max(0, Math.round(atMs - startMs)) }
    if (since && isListed) this.#addNews().services.push({ name, effect: 'unannounced', since, ...gap })
    if (!this.#hasOwnEnd && this.#outages.size === 0) this.end(atMs)
  }

  /** Notes that the dead node no longer has a ready Pod in the Service. */
  removePods(name: string, atMs: number): void {
    const wasLast = this.servicesWithPods.delete(name) && this.servicesWithPods.size === 0
    if (wasLast) this.#update({ podsStayedMilliseconds: Math.max(0, Math.round(atMs - this.startMs)) })
  }

  /** Ends the cause. Its outages may go on. */
  end(atMs: number): void {
    this.#update({ end: formatMonotonicTime(this.#clock, atMs) })
    if (this.servicesWithPods.size === 0) return

    this.#update({ podsStayedMilliseconds: Math.round(atMs - this.startMs), podsStayedThroughout: true })
    this.servicesWithPods.clear()
  }

  /** Discards the measurements in progress, because this speaker may miss their ends. */
  stopMeasuring(): void {
    for (const outage of this.#outages.values()) outage.startMs = undefined
    this.servicesWithPods.clear()
  }

  /** Reduces the news to what still lasts, because another witness has reported the rest. */
  dropPastNews(): void {
    const services = this.#addNews().services.filter(
      ({ name, since }) => since && this.#outages.get(name)?.since === since,
    )
    this.#news = { services, omitted: 0 }
  }

  /** Passes the news to the journal. From the first call on, the controller relies on this speaker for the end. */
  report(journal: Journal): void {
    if (!this.#news) return

    const witness = this.#facts.witness ?? journal.follow()
    this.#facts = { ...this.#facts, witness }
    if (this.isOver) journal.unfollow(witness)

    journal.add(this.#facts, this.#news.services, this.#news.omitted)
    this.#news = null
  }

  /** Lists the Service, or only counts it if `maxCount` are listed already. Returns whether it is listed. */
  #list(service: AffectedService, maxCount: number): boolean {
    const news = this.#addNews()
    if (this.#listedCount >= maxCount) {
      news.omitted++
      return false
    }

    this.#listedCount++
    news.services.push(service)
    return true
  }

  #update(facts: Partial<IncidentFacts>): void {
    this.#facts = { ...this.#facts, ...facts }
    this.#addNews()
  }

  #addNews() {
    this.#news ??= { services: [], omitted: 0 }
    return this.#news
  }
}
