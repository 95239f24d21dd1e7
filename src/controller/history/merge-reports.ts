// SPDX-License-Identifier: Apache-2.0
/** Merges the speakers' reports into the history. A cursor for each journal ensures that each report is merged once. */
import {
  type AffectedService,
  Incident,
  type IncidentHistory,
  MAX_SERVICES_PER_INCIDENT,
} from '../../findings/incident-history.ts'
import type { IncidentJournal } from '../../findings/incident-journal.ts'
import { BLACKOUT } from '../../findings/incident-text.ts'
import { parseOrNull } from '../../model/schema.ts'

/** Reports of one cause whose starts are this close describe one incident. */
const SAME_START_MS = 5000
/** A workload's incident that follows the previous one within this time is merged with it. */
const WORKLOAD_MERGE_MS = 3_600_000
/** A speaker whose clock is further ahead would write incidents that never expire. */
const MAX_CLOCK_LEAD_MS = 3_600_000
/** A cursor outlasts its journal for a while, because another replica may still have that journal in its cache. */
const MAX_SPARE_CURSORS = 500
const EFFECTS_BY_HARM = ['unannounced', 'moved', 'rerouted'] as const

export function hasNewReports({ id, count }: IncidentJournal, { cursors }: IncidentHistory): boolean {
  return count > (cursors[id] ?? 0)
}

/** Returns the history with all new reports of the journals. It yields after each report. */
export function* mergeJournals(
  history: IncidentHistory,
  journals: readonly IncidentJournal[],
  { nowMs, marksDeadNodePods }: Readonly<{ nowMs: number; marksDeadNodePods: boolean }>,
): Generator<void, IncidentHistory> {
  const fresh = journals.filter((journal) => hasNewReports(journal, history))
  if (fresh.length === 0) return history

  const incidents = [...history.incidents]
  const cursors = { ...history.cursors }
  let unread = 0

  for (const { id, count, reports } of fresh) {
    const cursor = cursors[id] ?? 0
    let missing = count - cursor
    cursors[id] = count

    for (const { number, incident } of reports) {
      const report = number > cursor ? parseOrNull(Incident, incident) : null
      if (!report || Date.parse(report.end ?? report.start) > nowMs + MAX_CLOCK_LEAD_MS) continue

      missing--
      const isRefuted = report.cause === BLACKOUT && !report.startEstimate
      if (isRefuted) continue

      mergeReport(incidents, report.cause === 'speakerDied' ? { ...report, marksDeadNodePods } : report)
      yield
    }
    unread += Math.max(0, missing)
  }

  const present = new Set(journals.map(({ id }) => id))
  const spare = Object.keys(cursors).filter((id) => !present.has(id))
  for (const id of spare.slice(0, -MAX_SPARE_CURSORS)) delete cursors[id]

  return countUnread({ ...history, cursors, incidents }, unread, nowMs)
}

/** Returns the history with a note that `count` reports or lines could not be read. */
export function countUnread(history: IncidentHistory, count: number, nowMs: number): IncidentHistory {
  if (count === 0) return history

  const unread = Math.min(history.dropped.unread + count, Number.MAX_SAFE_INTEGER)
  return { ...history, dropped: { ...history.dropped, unread, until: new Date(nowMs).toISOString() } }
}

function mergeReport(incidents: Incident[], report: Incident): void {
  let index = incidents.findIndex(({ id }) => id === report.id)
  if (index < 0) index = incidents.findIndex((incident) => isSameIncident(incident, report))

  // Speakers that start together all report the same blackout.
  const known = incidents[index]
  if (known?.cause === BLACKOUT) return

  const merged = classifyDeath(known ? combine(known, report) : report)
  if (known) incidents[index] = merged
  else incidents.push(merged)
}

/** A drained node may be switched off, which a witness reports as planned. It is a failure if a Service needed the node. */
function classifyDeath(incident: Incident): Incident {
  const { cause, services, omittedServices } = incident
  return cause === 'speakerDied' && (services.length > 0 || omittedServices)
    ? { ...incident, kind: 'failure' }
    : incident
}

function isSameIncident(known: Incident, report: Incident): boolean {
  if (known.cause !== report.cause) return false

  const startMs = Date.parse(report.start)
  if (report.kind === 'workload') {
    const isSameService = known.services[0]?.name === report.services[0]?.name
    return isSameService && (!known.end || startMs - Date.parse(known.end) < WORKLOAD_MERGE_MS)
  }

  const isSameSubject = known.node === report.node && known.peer === report.peer
  return isSameSubject && Math.abs(startMs - Date.parse(known.start)) <= SAME_START_MS
}

function combine(known: Incident, report: Incident): Incident {
  const { end: knownEnd, isEndEstimated: _, ...knownFacts } = known
  const { end: reportedEnd, ...reportedFacts } = report
  const start = selectStart(known, report)

  // A witness knows whether the cause still lasts. A further move only extends an incident that consists of moves.
  let facts: Incident = { ...known, start }
  if (report.witness) {
    facts = { ...knownFacts, ...reportedFacts, id: known.id, start, ...(reportedEnd && { end: reportedEnd }) }
  } else if (!known.witness && knownEnd && reportedEnd && reportedEnd > knownEnd) {
    facts = { ...facts, end: reportedEnd }
  }

  const byKey = new Map(known.services.map((service) => [`${service.effect} ${service.name}`, service]))
  for (const service of report.services) {
    const key = `${service.effect} ${service.name}`
    byKey.set(key, combineServices(byKey.get(key), service))
  }

  const services = [...byKey.values()].toSorted(compareByHarm).slice(0, MAX_SERVICES_PER_INCIDENT)
  const omitted = (known.omittedServices ?? 0) + (report.omittedServices ?? 0) + byKey.size - services.length
  return {
    ...facts,
    ...(isRepetition(known, report) && { count: (known.count ?? 1) + 1 }),
    ...(omitted > 0 && { omittedServices: Math.min(omitted, Number.MAX_SAFE_INTEGER) }),
    services,
  }
}

/** Returns the earlier start. If the clocks disagree, it returns that of the witness, whose clock also gives the end. */
function selectStart(known: Incident, report: Incident): string {
  const leadMs = Date.parse(known.start) - Date.parse(report.start)
  const doClocksDisagree = known.id === report.id && Math.abs(leadMs) > SAME_START_MS
  if (doClocksDisagree) return report.witness ? report.start : known.start

  return leadMs > 0 ? report.start : known.start
}

/** Reports whether the report is about a further incident of a workload, and not about the end of the known one. */
function isRepetition({ kind, services: [known] }: Incident, { services: [reported] }: Incident): boolean {
  if (kind !== 'workload' || known?.isDown) return false
  return reported?.since === undefined || reported.since !== known?.since
}

/** Each gap is reported once, when it has ended, so the gaps of a Service add up. */
function combineServices(known: AffectedService | undefined, reported: AffectedService): AffectedService {
  if (known?.gapMilliseconds === undefined) return reported

  const sumMs = known.gapMilliseconds + (reported.gapMilliseconds ?? 0)
  return { ...reported, gapMilliseconds: Math.min(sumMs, Number.MAX_SAFE_INTEGER) }
}

/** Sorts the Services that were hit hardest first, because the end of a list is the first to be dropped. */
export function compareByHarm(a: AffectedService, b: AffectedService): number {
  const byEffect = EFFECTS_BY_HARM.indexOf(a.effect) - EFFECTS_BY_HARM.indexOf(b.effect)
  return byEffect || (b.gapMilliseconds ?? 0) - (a.gapMilliseconds ?? 0)
}
