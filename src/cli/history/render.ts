// SPDX-License-Identifier: Apache-2.0
/** Renders the result of `history` as a table, and below it what the table covers and what it lacks. */
import type { StoredHistory } from '../../diagnostics/cluster-facts.ts'
import type { TotalOutage } from '../../diagnostics/total-outage.ts'
import type { Incident } from '../../findings/incident-history.ts'
import {
  BLACKOUT,
  describeDropped,
  describeDuration,
  describeEffect,
  describeImpact,
  MARK_DEAD_NODE_PODS_ADVICE,
} from '../../findings/incident-text.ts'
import { formatPluralizedCount } from '../../lib/plural.ts'
import { formatPreciseDuration, formatTime } from '../../lib/time-format.ts'
import { formatTable } from '../table.ts'
import { type TerminalLayout, wrapText } from '../terminal.ts'

/** The result of `history`. It has the incidents that lasted into the time from `from` to `at`, the newest first. */
export type HistoryResponse = StoredHistory &
  Readonly<{
    at: string
    from: string
    node?: string
    service?: string
    /** The total time for which no node announced `service`. */
    unannounced?: TotalOutage
    /** The IDs of the incidents that may have affected `service`, but list only some of their Services. */
    possibleIncidents?: readonly string[]
  }>

/** A row without an incident continues the previous one. */
type Row = Readonly<{ incident?: Incident; impact: string }>

/** Renders the history. With `isWide`, each Service of an incident gets a row. */
export function renderHistory(
  response: HistoryResponse,
  { width }: TerminalLayout,
  { isWide }: Readonly<{ isWide: boolean }>,
): string {
  const { incidents, service, at } = response
  const nowMs = Date.parse(at)

  const rows = incidents.flatMap((incident): Row[] => {
    const services = incident.services.filter(({ name }) => service === undefined || name === service)
    const impact = describeImpact(service ? { ...incident, services, omittedServices: 0 } : incident, nowMs)
    const details = isWide && incident.services.length > 1 && !service ? services : []
    return [{ incident, impact }, ...details.map((row) => ({ impact: `  ${row.name} ${describeEffect(row, nowMs)}` }))]
  })
  const table = formatTable(rows, {
    START: ({ incident }) => (incident ? formatTime(incident.start) : ''),
    KIND: ({ incident }) => incident?.kind ?? '',
    DURATION: ({ incident }) => (incident ? describeDuration(incident, nowMs) : ''),
    CAUSE: ({ incident }) => incident?.message ?? '',
    IMPACT: ({ impact }) => impact,
  })

  const notes = listNotes(response).flatMap((note) => wrapText(note, { width, indent: 0 }))
  return `${rows.length > 0 ? `${table}\n` : ''}${notes.join('\n')}\n`
}

function listNotes(response: HistoryResponse): readonly string[] {
  const { incidents, from, unannounced, possibleIncidents = [] } = response
  const dropped = describeDropped(response, Date.parse(from))
  const possible = formatPluralizedCount(possibleIncidents.length, 'other incident')
  const blackoutMs = incidents
    .filter(({ cause }) => cause === BLACKOUT)
    .reduce((sum, { start, end = start }) => sum + Date.parse(end) - Date.parse(start), 0)

  return [
    describeCoverage(response),
    unannounced && `Total time without an announcement: ${describeTotal(unannounced)}.`,
    unannounced &&
      blackoutMs > 0 &&
      `That leaves out an estimated ${formatPreciseDuration(blackoutMs)} without any speaker.`,
    possibleIncidents.length > 0 && `${possible} may have affected this Service. Not all Services could be listed.`,
    dropped,
    incidents.some(({ marksDeadNodePods }) => marksDeadNodePods === false) && MARK_DEAD_NODE_PODS_ADVICE,
  ].filter((note) => typeof note === 'string')
}

/** Counts the incidents, and says since when they were looked for or recorded, whichever is later. */
function describeCoverage({ incidents, service, node, from, since }: HistoryResponse): string {
  const count = incidents.length === 0 ? 'No incident' : formatPluralizedCount(incidents.length, 'incident')
  const name = service ?? node
  const subject = name ? `${count} of ${name}` : count

  if (since === null) return `${subject} since ${formatTime(from)}, but it is not known when the recording began.`
  if (Date.parse(since) <= Date.parse(from)) return `${subject} since ${formatTime(from)}.`
  return `${subject} since the recording began at ${formatTime(since)}.`
}

function describeTotal({ milliseconds, isComplete, unknownGaps }: TotalOutage): string {
  if (isComplete) return milliseconds === 0 ? 'none recorded' : formatPreciseDuration(milliseconds)

  const total = milliseconds === 0 ? 'not known' : `at least ${formatPreciseDuration(milliseconds)}`
  return unknownGaps === 0 ? total : `${total} (${formatPluralizedCount(unknownGaps, 'gap')} not measured)`
}
