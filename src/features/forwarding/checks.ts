// SPDX-License-Identifier: Apache-2.0
/** Checks that all speakers forward connections if any does, and that nothing prevents load balancing. */

import type { CheckOutcome, ClusterSnapshot, DoctorCheck } from '../../diagnostics/checks/check.ts'
import {
  createSpeakerCheck,
  listLiveSpeakerStates,
  reportNoSpeakerStates,
} from '../../diagnostics/checks/speaker-reports.ts'
import { createFinding, type Finding } from '../../diagnostics/finding.ts'
import { buildTransitionNote } from '../../diagnostics/rollout.ts'
import { formatPluralizedCount } from '../../lib/plural.ts'
import { parseAutoReport } from './auto-scope.ts'
import { FORWARDING_OFF, findNodeObstacle, parseBalancingReports } from './balancing-report.ts'
import { findSpeakersWithoutForwarding } from './status.ts'

const SPEAKER_REPORTS = createSpeakerCheck({
  group: 'nodes',
  subject: 'Connection forwarding',
  codes: ['forwardingDisabled', 'forwardingResetRisk'],
  explainUnused: explainForwardingUnused,
})

export const FORWARDING_CHECK: DoctorCheck = { ...SPEAKER_REPORTS, inputs: ['Node'], run: checkConnectionForwarding }

function explainForwardingUnused({ overview, states }: ClusterSnapshot): string | null {
  return states && !overview.connectionForwarding ? 'no running speaker has connection forwarding on' : null
}

function checkConnectionForwarding(snapshot: ClusterSnapshot): CheckOutcome {
  const outcome = SPEAKER_REPORTS.run(snapshot)
  const { nodes, connectionForwarding } = snapshot.overview
  const isRollingOut = nodes.some(({ maintenance }) => maintenance === 'restarting')
  // A Pod that cannot start stops the rolling update, which leaves the other speakers without forwarding.
  const causedBy = (['containerFailing', 'speakerNotReady', 'speakerMissing'] as const).map((code) => ({ code }))
  const unconfigured = findSpeakersWithoutForwarding(connectionForwarding).map((finding) =>
    isRollingOut
      ? buildTransitionNote('connection forwarding is not active yet while the speakers are replaced', finding.concerns)
      : { ...finding, causedBy },
  )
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
  const isRollingOut = overview.nodes.some(({ maintenance }) => maintenance === 'restarting')
  const ofNodes = states.flatMap((state): Finding | [] => {
    const obstacle = findNodeObstacle(state)
    if (obstacle === null) return []
    const finding = createFinding('notBalanced', `no load balancing: ${obstacle}`, { concerns: [`Node ${state.node}`] })
    // In every other case, another check warns about the cause.
    const isOff =
      obstacle === FORWARDING_OFF
        ? !overview.connectionForwarding?.unconfiguredNodes.length
        : parseAutoReport(state)?.offReason
    return isOff && !isRollingOut ? finding : { ...finding, severity: 'note' }
  })
  const ofServices = parseBalancingReports(states).flatMap(({ node, service, obstacle, ipv4, ipv6 }) => {
    const family = ipv4 || ipv6 ? ` of ${ipv4 ? 'IPv6' : 'IPv4'}` : ''
    const concerns = [`Node ${node}`, `Service ${service}`] as const
    return obstacle && localServices?.has(service)
      ? createFinding('notBalanced', `no load balancing${family}: ${obstacle}`, { concerns })
      : []
  })
  const { length } = rows.filter(({ balancingTargets }) => balancingTargets)
  const hint = length < rows.length ? '; balancing needs a TCP port, and Pods on two nodes of one subnet' : ''
  return {
    findings: [...ofNodes, ...ofServices],
    summary: `${length} of ${formatPluralizedCount(rows.length, 'Service')} balanced${hint}`,
  }
}
