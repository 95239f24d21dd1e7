// SPDX-License-Identifier: Apache-2.0
/** Checks that all speakers forward connections if any does, and that nothing prevents load balancing. */

import type { CheckOutcome, ClusterSnapshot, DoctorCheck } from '../../diagnostics/checks/check.ts'
import {
  createSpeakerCheck,
  listLiveSpeakerStates,
  reportNoSpeakerStates,
} from '../../diagnostics/checks/speaker-reports.ts'
import { buildTransitionNote } from '../../diagnostics/rollout.ts'
import { createFinding, type Finding } from '../../findings/finding.ts'
import { formatPluralizedCount } from '../../lib/plural.ts'
import type { ConfigurationState } from '../../model/configuration-state.ts'
import { findNodeObstacle, OBSTACLE_MESSAGES, parseBalancingReports } from './balancing-report.ts'
import { findSpeakersWithoutForwarding } from './status.ts'

const SPEAKER_REPORTS = createSpeakerCheck({
  group: 'nodes',
  subject: 'Connection forwarding',
  codes: ['forwardingDisabled', 'forwardingResetRisk'],
  explainUnused: explainForwardingUnused,
})

export const FORWARDING_CHECK: DoctorCheck = { ...SPEAKER_REPORTS, inputs: ['Node'], run: checkConnectionForwarding }

function explainForwardingUnused({ overview, states }: ClusterSnapshot): string | null {
  return states && !overview.connectionForwarding ? 'no running speaker reports that it forwards connections' : null
}

/**
 * Returns the forwarding problems that the speakers report. Adds a finding for each speaker that runs without
 * forwarding, because such a speaker cannot report that itself.
 */
function checkConnectionForwarding(snapshot: ClusterSnapshot): CheckOutcome {
  const outcome = SPEAKER_REPORTS.run(snapshot)

  // A Pod that cannot start stops the rolling update, which leaves the other speakers without forwarding.
  const causedBy = (['containerFailing', 'speakerNotReady', 'speakerMissing'] as const).map((code) => ({ code }))
  const explainUnconfigured = (finding: Finding) => {
    if (!isRollingOut(snapshot)) return { ...finding, causedBy }

    const note = 'Connection forwarding is not active yet, because the speakers are being replaced.'
    return buildTransitionNote(note, finding.concerns)
  }
  const unconfigured = findSpeakersWithoutForwarding(snapshot.overview.connectionForwarding).map(explainUnconfigured)
  if (unconfigured.length === 0) return outcome

  const findings = [...('findings' in outcome ? outcome.findings : []), ...unconfigured]
  return { findings, summary: `not configured on ${formatPluralizedCount(unconfigured.length, 'node')}` }
}

export const BALANCING_CHECK: DoctorCheck = {
  group: 'nodes',
  subject: 'Load balancing',
  inputs: ['Node', 'ConfigurationState'],
  isInstalled: ({ lintContext }) => lintContext.draft.model.pools.some(({ loadBalancing }) => loadBalancing),
  run: checkBalancing,
}

function checkBalancing(snapshot: ClusterSnapshot): CheckOutcome {
  const { overview, lintContext, localServices } = snapshot
  const pools = lintContext.draft.model.pools.filter(({ loadBalancing }) => loadBalancing)
  const rows = overview.services.filter(
    ({ service, pool }) => localServices?.has(service) && pools.some(({ name }) => name === pool),
  )
  if (rows.length === 0) return { notApplicable: 'no Service of a pool with spec.loadBalancing has the policy Local' }

  const states = listLiveSpeakerStates(snapshot)
  if (states.length === 0) return reportNoSpeakerStates(snapshot)

  const balanced = rows.filter(({ balancingTargets }) => balancingTargets)
  const hint = balanced.length < rows.length ? ' (balancing needs a TCP port, and Pods on two nodes of one subnet)' : ''
  return {
    findings: [...states.flatMap((state) => checkNode(state, snapshot) ?? []), ...checkServices(states, snapshot)],
    summary: `${balanced.length} of ${formatPluralizedCount(rows.length, 'Service')} balanced${hint}`,
  }
}

function checkNode(state: ConfigurationState, snapshot: ClusterSnapshot): Finding | null {
  const obstacle = findNodeObstacle(state)
  if (!obstacle) return null

  const { cause, message } = obstacle
  const finding = createFinding('notBalanced', `The node takes no part in load balancing. ${message}`, {
    concerns: [`Node ${state.node}`],
  })

  const hasUnconfiguredNodes = Boolean(snapshot.overview.connectionForwarding?.unconfiguredNodes.length)
  const isReportedElsewhere = cause === 'failed' || (cause === 'notConfigured' && hasUnconfiguredNodes)
  return isReportedElsewhere || isRollingOut(snapshot) ? { ...finding, severity: 'note' } : finding
}

function checkServices(states: readonly ConfigurationState[], { localServices }: ClusterSnapshot): readonly Finding[] {
  return parseBalancingReports(states).flatMap(({ node, service, obstacle, ipv4, ipv6 }) => {
    if (!obstacle || !localServices?.has(service)) return []

    // If one IP family has buckets, the obstacle concerns the other.
    const otherFamily = ipv4 ? 'IPv6 ' : 'IPv4 '
    const family = ipv4 || ipv6 ? otherFamily : ''
    const concerns = [`Node ${node}`, `Service ${service}`] as const
    return createFinding(
      'notBalanced',
      `The node does not balance the ${family}traffic of Service ${service}. ${OBSTACLE_MESSAGES[obstacle]}`,
      { concerns },
    )
  })
}

function isRollingOut({ overview }: ClusterSnapshot): boolean {
  return overview.nodes.some(({ maintenance }) => maintenance === 'restarting')
}
