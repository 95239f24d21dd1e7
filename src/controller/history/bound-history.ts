// SPDX-License-Identifier: Apache-2.0
import {
  EMPTY_HISTORY,
  HISTORY_RETENTION_MS,
  type Incident,
  type IncidentHistory,
  sortNewestFirst,
} from '../../findings/incident-history.ts'
import { compareByHarm } from './merge-reports.ts'

/**
 * The space for each kind of incident. No kind can push out another, so neither a tenant nor a rollout can erase a
 * failure. A ConfigMap holds 1 MiB.
 */
const MAX_BYTES = { failure: 300_000, planned: 150_000, workload: 100_000 } as const
const KINDS = ['failure', 'planned', 'workload'] as const

const measureBytes = (value: unknown) => Buffer.byteLength(JSON.stringify(value)) + 1

/** Reports whether the cause of an incident still lasts, or one of its Services is still unannounced. */
export function isOpen({ end, services }: Incident): boolean {
  return end === undefined || services.some(({ isDown }) => isDown)
}

/** Returns the history without the incidents that have expired, or `history` itself if none has. */
export function expireIncidents(history: IncidentHistory, nowMs: number): IncidentHistory {
  const isExpired = (time: string | null | undefined) => !!time && nowMs - Date.parse(time) > HISTORY_RETENTION_MS

  const incidents = history.incidents.filter((incident) => !isExpired(incident.end) || isOpen(incident))
  const dropped = isExpired(history.dropped.until) ? EMPTY_HISTORY.dropped : history.dropped
  const isUnchanged = incidents.length === history.incidents.length && dropped === history.dropped
  return isUnchanged ? history : { ...history, dropped, incidents }
}

/**
 * Returns the history cut to its size, with a count of what was dropped. The oldest incidents of a kind lose their lists
 * of Services first. They are dropped themselves only once they would take more than half of the space even without
 * these lists. It yields after each incident.
 */
export function* boundHistory(history: IncidentHistory): Generator<void, IncidentHistory> {
  const newestFirst = sortNewestFirst(history.incidents)
  const dropped = { ...history.dropped }
  const incidents: Incident[] = []

  for (const kind of KINDS) {
    // A workload's incident means nothing without its one Service.
    const isListOptional = kind !== 'workload'
    const reservedBytes = isListOptional ? MAX_BYTES[kind] / 2 : 0
    let freeBytes: number = MAX_BYTES[kind]
    const kept: Incident[] = []

    for (const incident of newestFirst.filter((other) => other.kind === kind)) {
      const bytes = measureBytes(isListOptional ? { ...incident, services: [] } : incident)
      if (freeBytes - bytes >= reservedBytes) {
        freeBytes -= bytes
        kept.push(incident)
      } else {
        dropped[kind]++
        if (dropped.until === null || incident.start > dropped.until) dropped.until = incident.start
      }
      yield
    }

    for (const incident of kept) {
      const fitted = isListOptional ? fitServices(incident, freeBytes) : { incident, bytes: 0 }
      freeBytes -= fitted.bytes
      incidents.push(fitted.incident)
      yield
    }
  }

  return { ...history, dropped, incidents: sortNewestFirst(incidents) }
}

/** Returns the incident with the hardest-hit Services that fit into `maxBytes`, and the bytes that they take. */
function fitServices(incident: Incident, maxBytes: number): Readonly<{ incident: Incident; bytes: number }> {
  const sorted = incident.services.toSorted(compareByHarm)
  let bytes = 0

  for (const [index, service] of sorted.entries()) {
    const serviceBytes = measureBytes(service)
    if (bytes + serviceBytes > maxBytes) {
      const omittedServices = (incident.omittedServices ?? 0) + sorted.length - index
      return { incident: { ...incident, services: sorted.slice(0, index), omittedServices }, bytes }
    }
    bytes += serviceBytes
  }
  return { incident, bytes }
}
