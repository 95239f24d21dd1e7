// SPDX-License-Identifier: Apache-2.0
/** Draws conclusions from the history of incidents. */
import { createFinding } from '../../findings/finding.ts'
import { countRecentNodeLosses, MIN_FLAPPING_LOSSES } from '../../findings/incident-history.ts'
import { describeDamage, describeIncident, lastsUntil } from '../../findings/incident-text.ts'
import type { ClusterFacts } from '../cluster-facts.ts'
import type { StatusResponse } from '../status-response.ts'
import { type CheckOutcome, type ClusterSnapshot, type DoctorCheck, summarizeFindings } from './check.ts'

const DAY_MS = 86_400_000

export const NODE_LOSSES_CHECK: DoctorCheck = {
  group: 'nodes',
  subject: 'Repeated losses of nodes',
  inputs: ['Node'],
  isInstalled: ({ history }) => history !== undefined,
  run: checkNodeLosses,
}

/** Returns the field of `status` about the newest unplanned incident that lasted into the past day, if there is one. */
export function findLastFailure({ history }: ClusterFacts, nowMs: number): Pick<StatusResponse, 'lastFailure'> {
  const incidents = history && 'value' in history ? history.value.incidents : []
  const failure = incidents.find((incident) => incident.kind === 'failure' && lastsUntil(incident, nowMs - DAY_MS))
  if (!failure) return {}

  const { id, start, cause } = failure
  return { lastFailure: { id, start, cause, description: describeIncident(failure, nowMs) } }
}

function checkNodeLosses({ history = { error: '' }, overview, nowMs }: ClusterSnapshot): CheckOutcome {
  if ('error' in history) {
    return {
      notApplicable: 'the history is not known',
      notChecked: [`Past incidents are not known: ${history.error}.`],
    }
  }

  // The warning ends once the node is drained or deleted, because nothing else can be done about the past.
  const losses = countRecentNodeLosses(history.value.incidents, nowMs)
  const findings = overview.nodes.flatMap(({ name, drained }) => {
    const count = losses.get(name) ?? 0
    if (count < MIN_FLAPPING_LOSSES || drained !== null) return []

    const message =
      `Node ${name} has stopped responding ${count} times in the past hour. ` +
      'Each loss interrupts the Services that it announces. ' +
      `"kubectl metallb history node ${name}" lists the times. ` +
      "Check the node's link, power and load, and its speaker's restarts. Drain it until it is repaired."
    return createFinding('nodeFlapping', message, { fix: `kubectl metallb drain ${name}`, concerns: [`Node ${name}`] })
  })

  const damage = describeDamage(history.value)
  const often = `lost ${MIN_FLAPPING_LOSSES} times or more in the past hour`
  return {
    ...summarizeFindings(findings, { passed: `no undrained node was ${often}`, failed: `a node was ${often}` }),
    notChecked: damage === null ? [] : [`Some past incidents are not known: ${damage}.`],
  }
}
