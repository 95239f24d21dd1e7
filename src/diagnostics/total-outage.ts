// SPDX-License-Identifier: Apache-2.0
/** Adds up the time for which no node announced a Service. */
import type { AffectedService, Incident } from '../findings/incident-history.ts'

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
  const entries = incidents.flatMap((incident) =>
    incident.services.flatMap((row) => (row.name === name && row.effect !== 'rerouted' ? { incident, row } : [])),
  )
  const unknownGaps = entries.filter(
    ({ row }) => row.gapMilliseconds === undefined && !(row.isDown && row.since),
  ).length
  const outages = entries.flatMap(({ incident, row }) => listOutages(incident, row, nowMs))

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

/** Reports whether an incident may have affected a Service that it does not list, for lack of space. */
export function mayOmitService({ omittedServices, services }: Incident, name: string): boolean {
  return Boolean(omittedServices) && !services.some((row) => row.name === name)
}

/** Returns the measured outages of a Service in one incident: those that have ended, and the one that lasts. */
function listOutages({ start, end = start, count = 1 }: Incident, row: AffectedService, nowMs: number): Outage[] {
  const { since = start, isDown, gapMilliseconds: gapMs = 0 } = row
  const sinceMs = Date.parse(since)

  // `since` is the start of the last outage. Earlier ones lie anywhere between the start of the incident and that time.
  const hasEarlierOutages = isDown ?? count > 1
  const startMs = hasEarlierOutages ? Date.parse(start) : sinceMs
  const latestEndMs = count > 1 && !isDown ? Date.parse(end) : sinceMs
  const ended = { startMs, endMs: Math.max(latestEndMs, startMs + gapMs), gapMs }

  const lasting = isDown && row.since ? [{ startMs: sinceMs, endMs: nowMs, gapMs: nowMs - sinceMs }] : []
  return [ended, ...lasting].filter((outage) => outage.gapMs > 0)
}

function measureUptimeMs({ startMs, endMs, gapMs }: Outage): number {
  return endMs - startMs - gapMs
}

function measureOverlapMs(a: Interval, b: Interval): number {
  return Math.max(0, Math.min(a.endMs, b.endMs) - Math.max(a.startMs, b.startMs))
}
