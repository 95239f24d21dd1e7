// SPDX-License-Identifier: Apache-2.0
/** Names and classifies the causes of incidents. */
import type { AddressMove } from '../../findings/address-move.ts'
import type { Incident } from '../../findings/incident-history.ts'
import { BLACKOUT } from '../../findings/incident-text.ts'
import type { Clock } from '../../lib/clock.ts'
import { explainDeparture, type MoveCause } from '../../plan/move-cause.ts'
import { CONFIGURATION_CHANGED } from '../../plan/outage-cause.ts'
import type { Departure } from '../membership/membership.ts'
import type { IncidentFacts } from './journal.ts'

export type IncidentCause = Pick<Incident, 'cause' | 'message' | 'node' | 'peer'>

/** Every other cause is a failure. */
const KINDS: Readonly<Record<string, Incident['kind']>> = {
  speakerStopped: 'planned',
  drained: 'planned',
  nodeLeaving: 'planned',
  failback: 'planned',
  failbackPending: 'planned',
  bootDelay: 'planned',
  controlPlane: 'planned',
  notSelected: 'planned',
  configurationChanged: 'planned',
  noEndpoints: 'workload',
  podMoved: 'workload',
  sharedAddress: 'workload',
  healthCheckFailing: 'workload',
} satisfies Partial<Record<MoveCause, Incident['kind']>>

/** Converts a monotonic time to an RFC 3339 timestamp. */
export function formatMonotonicTime(clock: Clock, atMs: number): string {
  return new Date(clock.wallMs() - (clock.monotonicMs() - atMs)).toISOString()
}

/** Returns what all news of one incident have in common. Only a workload's incident is particular to the `service`. */
export function identifyIncident({ cause, node, peer }: IncidentCause, service = ''): string {
  return `${cause}/${KINDS[cause] === 'workload' ? service : (node ?? peer ?? '')}`
}

/** Returns the facts about an incident that has just begun. */
export function describeIncident(cause: IncidentCause, start: string, service?: string): IncidentFacts {
  const id = `${identifyIncident(cause, service)}/${start}`
  return { id, kind: KINDS[cause.cause] ?? 'failure', ...cause, start }
}

/** Returns the facts about a speaker that is gone. All witnesses give it the same ID, whatever their clocks say. */
export function describeDeparture(node: string, { isDead, id }: Departure, start: string): IncidentFacts {
  const { code, phrase } = explainDeparture(node, isDead)
  const facts = describeIncident({ cause: code, message: phrase, node }, start)
  return id === undefined ? facts : { ...facts, id: `${code}/${node}/${id}` }
}

/** Returns the facts about a time without speakers, which the one on `node` has ended. The controller finds the start. */
export function describeBlackout(node: string, end: string): IncidentFacts {
  return { ...describeIncident({ cause: BLACKOUT, message: 'no speaker was running on any node', node }, end), end }
}

/** Returns the facts about the incident that has moved a Service from a live speaker to the node `to`. */
export function describeMoveCause(service: string, to: string, move: AddressMove): IncidentFacts {
  const { cause, from, time } = move

  let subject: IncidentCause = { cause, message: move.message, node: from }
  if (cause === 'failback') subject = { cause, message: `${to} took its addresses back`, node: to }
  if (cause === 'configurationChanged') subject = CONFIGURATION_CHANGED

  // The moves of one second share a report.
  const start = time.replace(/\.\d+Z$/, '.000Z')
  return { ...describeIncident(subject, start, service), end: start }
}
