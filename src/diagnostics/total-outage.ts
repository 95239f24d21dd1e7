// SPDX-License-Identifier: Apache-2.0
/** Adds up the time for which no node announced a Service. */
import { type AffectedService, type Incident, MAX_SERVICES_PER_INCIDENT } from '../findings/incident-history.ts'
import { measureGapMs } from '../findings/incident-text.ts'

/** `milliseconds` is a lower bound unless `isComplete`. It leaves out `unknownGaps`, which were not measured. */
export type TotalOutage = Readonly<{ milliseconds: number; isComplete: boolean; unknownGaps: number }>

type Interval = Readonly<{ startMs: number; endMs: number }>

/** The Service was down for `gapMs` of this interval. That is less than its length if several outages were merged. */
type Outage = Interval & Readonly<{ gapMs: number }>

/**
 * Returns the time since `fromMs` for which a Service was not announced. Outages that overlap count once. Where it is
 * not known whether they overlap, they are assumed to, so the result never overstates.
 */
export function computeTotalOutage(
  incidents: readonly Incident[],
  name: string,
  { fromMs, nowMs }: Readonly<{ fromMs: number; nowMs: number }>,
): TotalOutage {
  const listRows = ({ services }: Incident) => services.filter((row) => hasGap(row, name))
  const outages = incidents.flatMap((incident) => listOutages(incident, listRows(incident), nowMs))
  const unknownGaps = incidents.flatMap(listRows).filter((row) => measureGapMs(row, nowMs) === undefined).length

  let milliseconds = 0
  let isComplete = unknownGaps === 0 && !incidents.some((incident) => mayOmitService(incident, name))
  let uncounted: readonly Interval[] = [{ startMs: fromMs, endMs: Number.POSITIVE_INFINITY }]

  // The outages whose times are known exactly come first, so that they count in full.
  for (const outage of outages.toSorted((a, b) => measureUptimeMs(a) - measureUptimeMs(b))) {
    const { startMs, endMs, gapMs } = outage
    const newMs = uncounted.reduce((sum, interval) => sum + measureOverlapMs(interval, outage), 0)
    const certainMs = Math.max(0, newMs - measureUptimeMs(outage))
    milliseconds += certainMs
    isComplete &&= certainMs === Math.min(newMs, gapMs)

    uncounted = uncounted
      .flatMap((interval) => [
        { ...interval, endMs: Math.min(interval.endMs, startMs) },
        { ...interval, startMs: Math.max(interval.startMs, endMs) },
      ])
      .filter((interval) => interval.startMs < interval.endMs)
  }
  return { milliseconds, isComplete, unknownGaps }
}

/** Reports whether an incident may have interrupted a Service that it does not list, for lack of space. */
export function mayOmitService({ omittedServices, services }: Incident, name: string): boolean {
  if (!omittedServices || services.some((row) => hasGap(row, name))) return false

  // Rerouted Services are omitted first. Others are omitted beside them only from a list that is nearly full.
  const omitsOnlyRerouted =
    services.length < MAX_SERVICES_PER_INCIDENT / 2 && services.some(({ effect }) => effect === 'rerouted')
  return !omitsOnlyRerouted
}

function hasGap(row: AffectedService, name: string): boolean {
  return row.name === name && row.effect !== 'rerouted'
}

/** Returns the measured outages in one Service's rows of an incident: all that have ended, and the one that lasts. */
function listOutages({ start, end, count }: Incident, rows: readonly AffectedService[], nowMs: number): Outage[] {
  const startMs = Date.parse(start)
  const gapMs = rows.reduce((sum, { gapMilliseconds = 0 }) => sum + gapMilliseconds, 0)

  // A gap may be the sum of several outages, of which only the last has its start in `since`.
  const latestEndsMs = rows.map(({ since = start, isDown, gapMilliseconds = 0 }) => {
    if (isDown) return Date.parse(since)
    return count && end ? Date.parse(end) : Date.parse(since) + gapMilliseconds
  })
  const ended = { startMs, endMs: Math.max(startMs + gapMs, ...latestEndsMs), gapMs }

  const downSinceMs = Date.parse(rows.find(({ isDown }) => isDown)?.since ?? '')
  const lasting = { startMs: downSinceMs, endMs: nowMs, gapMs: nowMs - downSinceMs }
  return [ended, lasting].filter((outage) => outage.gapMs > 0)
}

function measureUptimeMs({ startMs, endMs, gapMs }: Outage): number {
  return endMs - startMs - gapMs
}

function measureOverlapMs(a: Interval, b: Interval): number {
  return Math.max(0, Math.min(a.endMs, b.endMs) - Math.max(a.startMs, b.startMs))
}
