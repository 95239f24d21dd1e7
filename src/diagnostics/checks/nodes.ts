// SPDX-License-Identifier: Apache-2.0
/** Checks the nodes, their speaker Pods and what the speakers report about their hosts. */

import { formatPluralizedCount } from '../../lib/plural.ts'
import { findSpeakersWithoutForwarding } from '../conn-forwarding-status.ts'
import { checkNodeStatus } from '../status-findings.ts'
import {
  type CheckOutcome,
  type ClusterSnapshot,
  type DoctorCheck,
  explainBgpUnused,
  explainLayer2Unused,
  reportUnreadable,
} from './check.ts'
import { createSpeakerCheck } from './speaker-reports.ts'

const FORWARDING_AGENT_CHECK = createSpeakerCheck({
  group: 'nodes',
  subject: 'Connection forwarding agents',
  codes: ['forwardingAgentMissing'],
  explainUnused: explainForwardingUnused,
})

export const NODE_CHECKS: readonly DoctorCheck[] = [
  { group: 'nodes', subject: 'Nodes', inputs: ['Node', 'Pod'], run: checkNodes },
  createSpeakerCheck({ group: 'nodes', subject: 'Reverse-path filter', codes: ['reversePathFilter'] }),
  createSpeakerCheck({ group: 'nodes', subject: 'MTU', codes: ['mtuMismatch'] }),
  createSpeakerCheck({
    group: 'nodes',
    subject: 'Other BGP daemons on the nodes',
    codes: ['bgpSessionConflict', 'bgpSessionsNotChecked'],
    explainUnused: explainBgpUnused,
  }),
  createSpeakerCheck({ group: 'nodes', subject: 'Host ports', codes: ['hostPortInUse'] }),
  createSpeakerCheck({ group: 'nodes', subject: 'Checkpoints', codes: ['checkpointFailed'] }),
  createSpeakerCheck({
    group: 'nodes',
    subject: 'Interfaces named in advertisements',
    codes: ['interfaceMissing'],
    explainUnused: explainLayer2Unused,
  }),
  createSpeakerCheck({
    group: 'nodes',
    subject: 'Carrier of Layer 2 interfaces',
    codes: ['noCarrier'],
    explainUnused: explainLayer2Unused,
  }),
  createSpeakerCheck({
    group: 'nodes',
    subject: 'Failback',
    codes: ['failbackPending'],
    explainUnused: explainLayer2Unused,
  }),
  createSpeakerCheck({
    group: 'nodes',
    subject: 'Connection forwarding',
    codes: ['forwardingDisabled', 'forwardingResetRisk'],
    explainUnused: explainForwardingUnused,
  }),
  { ...FORWARDING_AGENT_CHECK, inputs: ['Node'], run: checkForwardingAgents },
]

function checkNodes({ overview, lintContext: { draft } }: ClusterSnapshot): CheckOutcome {
  const { nodes } = overview
  const ads = [...draft.l2, ...draft.bgp].map(({ advertisement }) => advertisement)
  // A node that no advertisement selects does not need a speaker Pod.
  const expectedNodes = nodes.filter(
    ({ name, speaker, pod }) => speaker !== false || pod !== undefined || ads.some((ad) => ad.nodes.has(name)),
  )
  const findings = expectedNodes.flatMap((node) => checkNodeStatus(node) ?? [])
  if (findings.length === 0 && nodes.some(({ speaker }) => speaker === null)) return reportUnreadable(overview, 'Pod')
  if (expectedNodes.length === 0) return { notApplicable: 'no node is known to need a speaker' }
  const running = expectedNodes.filter(({ ready, speaker, pod }) => ready && speaker === true && pod === undefined)
  return { findings, summary: `${running.length} of ${expectedNodes.length} ready with a running speaker` }
}

function explainForwardingUnused({ overview, states }: ClusterSnapshot): string | null {
  return states && !overview.connectionForwarding ? 'no running speaker has connection forwarding on' : null
}

function checkForwardingAgents(snapshot: ClusterSnapshot): CheckOutcome {
  const outcome = FORWARDING_AGENT_CHECK.run(snapshot)
  const unconfigured = findSpeakersWithoutForwarding(snapshot.overview.connectionForwarding)
  if (unconfigured.length === 0) return outcome
  const findings = [...('findings' in outcome ? outcome.findings : []), ...unconfigured]
  return { findings, summary: `missing on ${formatPluralizedCount(findings.length, 'node')}` }
}
