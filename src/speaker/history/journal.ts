// SPDX-License-Identifier: Apache-2.0
import { randomBytes } from 'node:crypto'
import { Job } from '../../daemon/job.ts'
import { type AffectedService, type Incident, MAX_SERVICES_PER_INCIDENT } from '../../findings/incident-history.ts'
import { type IncidentJournal, MAX_JOURNAL_REPORT_CHARS, MAX_JOURNAL_REPORTS } from '../../findings/incident-journal.ts'
import type { Clock } from '../../lib/clock.ts'

const PUBLISH_DELAY_MS = 1000
/** A tenant can make a Service flap, which must not cost a write each time. */
const WORKLOAD_PUBLISH_DELAY_MS = 10_000
const MINUTE_MS = 60_000
/** A speaker does not learn what the controller has merged. A report therefore stays for longer than a controller is away. */
const MAX_REPORT_AGE_MINUTES = 60

export type JournalOptions = Readonly<{
  clock: Clock
  isApiUnavailable(): boolean
  /** Receives the journal as JSON, or undefined if it is empty. */
  publish(text: string | undefined): void
}>

export type IncidentFacts = Omit<Incident, 'services' | 'omittedServices'>
type Draft = { facts: IncidentFacts; services: Map<string, AffectedService>; omittedServices: number }
type Report = Readonly<{ number: number; incident: Incident; chars: number; minute: number }>

/** Collects news about incidents into numbered reports, and publishes the recent ones (findings/incident-journal.ts). */
export class Journal {
  readonly #options: JournalOptions
  readonly #id = randomBytes(4).toString('hex')
  readonly #drafts = new Map<string, Draft>()
  readonly #open = new Set<string>()
  readonly #publishing: Job
  readonly #aging: Job
  #reports: readonly Report[] = []
  #reportCount = 0
  #witnessCount = 0
  /** Counts only the minutes in which a controller could have read the reports. */
  #minute = 0

  constructor(options: JournalOptions) {
    const { clock } = options
    this.#options = options
    this.#publishing = new Job({ name: 'publishing the journal', run: () => this.#publish(), clock })
    this.#aging = new Job({ name: 'expiring the journal', run: () => this.#age(), clock })
  }

  /** Returns a new value for `Incident.witness`. It tells the controller that this speaker will report the end. */
  follow(): string {
    this.#witnessCount++
    const witness = `${this.#id}/${this.#witnessCount}`
    this.#open.add(witness)
    return witness
  }

  /** Ends what `follow` has begun. It is published with the next report. */
  unfollow(witness: string): void {
    this.#open.delete(witness)
  }

  /** Adds news about an incident. Later facts replace earlier ones. */
  add(facts: IncidentFacts, services: Iterable<AffectedService>, omittedServices = 0): void {
    const draft = this.#drafts.getOrInsertComputed(facts.id, () => ({ facts, services: new Map(), omittedServices: 0 }))
    draft.facts = { ...draft.facts, ...facts }
    draft.omittedServices += omittedServices

    for (const service of services) {
      const key = `${service.effect} ${service.name}`
      if (draft.services.size < MAX_SERVICES_PER_INCIDENT || draft.services.has(key)) draft.services.set(key, service)
      else draft.omittedServices++
    }

    this.#publishing.triggerAfter(facts.kind === 'workload' ? WORKLOAD_PUBLISH_DELAY_MS : PUBLISH_DELAY_MS)
  }

  /** Publishes what is left, so that it becomes part of the speaker's last status. */
  close(): void {
    if (this.#drafts.size > 0) this.#publish()
    this.#publishing.close()
    this.#aging.close()
  }

  #age(): void {
    if (!this.#options.isApiUnavailable()) this.#minute++

    const countBefore = this.#reports.length
    this.#reports = this.#reports.filter(({ minute }) => this.#minute - minute <= MAX_REPORT_AGE_MINUTES)
    if (this.#reports.length < countBefore) this.#publish()
    if (this.#reports.length > 0) this.#aging.triggerAfter(MINUTE_MS)
  }

  #publish(): void {
    const added = Array.from(this.#drafts.values(), ({ facts, services, omittedServices }, index) => {
      const incident = { ...facts, ...(omittedServices > 0 && { omittedServices }), services: [...services.values()] }
      const chars = JSON.stringify(incident).length
      return { number: this.#reportCount + index + 1, incident, chars, minute: this.#minute }
    })
    this.#drafts.clear()
    this.#reportCount += added.length
    this.#reports = selectReportsToKeep([...this.#reports, ...added])
    this.#aging.triggerAfter(MINUTE_MS)

    const reports = this.#reports.map(({ number, incident }) => ({ number, incident }))
    const journal: IncidentJournal = { id: this.#id, count: this.#reportCount, open: [...this.#open], reports }
    const isEmpty = reports.length === 0 && this.#open.size === 0
    this.#options.publish(isEmpty ? undefined : JSON.stringify(journal))
  }
}

/** Returns the newest reports that fit into a journal, in their order. Those about workloads get only what is left. */
function selectReportsToKeep(reports: readonly Report[]): readonly Report[] {
  const { workloads = [], others = [] } = Object.groupBy(reports.toReversed(), ({ incident }) =>
    incident.kind === 'workload' ? 'workloads' : 'others',
  )

  const kept = new Set<Report>()
  let chars = 0
  for (const report of [...others, ...workloads]) {
    if (kept.size === MAX_JOURNAL_REPORTS || chars + report.chars > MAX_JOURNAL_REPORT_CHARS) continue

    kept.add(report)
    chars += report.chars
  }
  return reports.filter((report) => kept.has(report))
}
