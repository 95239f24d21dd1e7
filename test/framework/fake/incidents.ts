// SPDX-License-Identifier: Apache-2.0
/** Builds incidents, and the ConfigMap that stores them. */
import {
  EMPTY_HISTORY,
  encodeHistory,
  HISTORY_CONFIG_MAP,
  type Incident,
  type IncidentHistory,
  sortNewestFirst,
} from '../../../src/findings/incident-history.ts'

type IncidentFields = Partial<Incident> & Readonly<{ startMs?: number; durationMs?: number | null }>

/**
 * Returns an incident. By default, node-1 stops responding for a minute, and default/web moves to node-2. With a
 * `durationMs` of null, the incident still lasts. An incident with another `cause` has no default node and Services.
 */
export function buildIncident({
  startMs = Date.parse('2026-01-31T09:05:00Z'),
  durationMs = 60_000,
  ...fields
}: IncidentFields = {}): Incident {
  const { cause = 'speakerDied', node = 'node-1' } = fields
  const death = {
    node,
    message: `${node} stopped responding`,
    services: [{ name: 'default/web', effect: 'moved', to: 'node-2', gapMilliseconds: 4780 }],
  } as const

  return {
    id: `${cause}/${fields.peer ?? node}/${startMs}`,
    kind: 'failure',
    cause,
    ...(cause === 'speakerDied' ? death : { message: cause, services: [] }),
    start: new Date(startMs).toISOString(),
    ...(durationMs !== null && { end: new Date(startMs + durationMs).toISOString() }),
    ...fields,
  }
}

export function buildHistory(incidents: readonly Incident[], fields: Partial<IncidentHistory> = {}): IncidentHistory {
  return { ...EMPTY_HISTORY, since: '2026-01-01T00:00:00.000Z', incidents: sortNewestFirst(incidents), ...fields }
}

export function buildHistoryConfigMap(history: IncidentHistory, namespace = 'metallb-system') {
  return { metadata: { namespace, name: HISTORY_CONFIG_MAP }, data: encodeHistory(history) }
}
