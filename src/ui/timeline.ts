// SPDX-License-Identifier: Apache-2.0
/**
 * Lays out the web UI's timeline of incidents. Time is divided into slots, and the incidents that begin in one slot of
 * a row share a mark. A short incident is therefore as easy to select as a long one, and none hides another.
 */
import type { Incident } from '../findings/incident-history.ts'
import { lastsUntil } from '../findings/incident-text.ts'
import { buildSelectionHref } from './selection.ts'

const HOUR_MS = 3_600_000

export type TimeRange = Readonly<{ label: string; spanMs: number; slotMs: number }>

const MONTH = { label: '30 d', spanMs: 720 * HOUR_MS, slotMs: 48 * HOUR_MS }
export const TIME_RANGES: readonly TimeRange[] = [
  { label: '1 h', spanMs: HOUR_MS, slotMs: HOUR_MS / 20 },
  { label: '24 h', spanMs: 24 * HOUR_MS, slotMs: 2 * HOUR_MS },
  { label: '7 d', spanMs: 168 * HOUR_MS, slotMs: 12 * HOUR_MS },
  MONTH,
]

/** The kinds of incidents, the most important first. */
const KINDS = ['failure', 'workload', 'planned']

/** A part of a row, in fractions of its width. */
export type TimelineSpan = Readonly<{ left: number; width: number; incident: Incident }>
export type TimelineRow = Readonly<{
  title: string
  href: string | null
  /** A mark's `incident` is the most important of its `incidents`. */
  marks: readonly (TimelineSpan & Readonly<{ incidents: readonly Incident[] }>)[]
  /** How long each incident lasted. */
  bars: readonly TimelineSpan[]
}>
export type Timeline = Readonly<{ fromMs: number; rows: readonly TimelineRow[] }>

/** Returns the shortest range that contains the starts of the given incidents, or the longest if there is none. */
export function fitTimeRange(incidents: readonly (Incident | undefined)[], nowMs: number): TimeRange {
  const fits = ({ spanMs }: TimeRange) => incidents.every((one) => !one || nowMs - Date.parse(one.start) <= spanMs)
  return (incidents.some(Boolean) ? TIME_RANGES.find(fits) : undefined) ?? MONTH
}

/** Orders incidents by importance. The sort is stable, so the newest of a kind stays first. */
export function sortByKind(incidents: readonly Incident[]): readonly Incident[] {
  return incidents.toSorted((a, b) => KINDS.indexOf(a.kind) - KINDS.indexOf(b.kind))
}

/** Returns the row of an incident: its node, else its BGPPeer, else one for all others of its kind. */
export function findIncidentRow({ node, peer, kind }: Partial<Incident>): Pick<TimelineRow, 'title' | 'href'> {
  if (node) return { title: node, href: buildSelectionHref('node', node) }
  if (peer) return { title: `BGPPeer ${peer}`, href: buildSelectionHref('peer', peer) }
  return { title: kind === 'workload' ? 'Workloads' : 'Cluster', href: null }
}

/** Builds a row for each node and each other subject of an incident. Rows with the most important incidents come first. */
export function buildTimeline(
  incidents: readonly Incident[],
  { nodes, range, nowMs }: Readonly<{ nodes: readonly string[]; range: TimeRange; nowMs: number }>,
): Timeline {
  // The slots begin at round times, so that the marks do not regroup with each update.
  const { spanMs, slotMs } = range
  const fromMs = Math.floor((nowMs - spanMs) / slotMs) * slotMs
  const slotCount = spanMs / slotMs + 1

  // The clock of a node may be ahead.
  const locate = (ms: number) => (Math.max(fromMs, Math.min(ms, nowMs)) - fromMs) / slotMs
  const buildBar = (incident: Incident): TimelineSpan => {
    const start = locate(Date.parse(incident.start))
    const end = locate(incident.end === undefined ? nowMs : Date.parse(incident.end))
    return { left: start / slotCount, width: (end - start) / slotCount, incident }
  }

  const visible = sortByKind(incidents.filter((incident) => lastsUntil(incident, fromMs)))
  const byTitle = Map.groupBy(visible, (incident) => findIncidentRow(incident).title)
  const quietNodes = nodes.filter((node) => !byTitle.has(node))
  for (const node of quietNodes.toSorted((a, b) => a.localeCompare(b, 'en', { numeric: true }))) byTitle.set(node, [])

  const rows = Array.from(byTitle, ([title, own]): TimelineRow => {
    const bySlot = Map.groupBy(own, ({ start }) => Math.floor(locate(Date.parse(start))))
    const marks = [...bySlot].flatMap(([slot, group]) => {
      const [incident] = group
      return incident ? { left: slot / slotCount, width: 1 / slotCount, incident, incidents: group } : []
    })

    const subject = findIncidentRow(own[0] ?? { node: title })
    return { ...subject, marks: marks.toSorted((a, b) => a.left - b.left), bars: own.toReversed().map(buildBar) }
  })
  return { fromMs, rows }
}
