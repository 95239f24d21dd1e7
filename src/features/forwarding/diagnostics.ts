// SPDX-License-Identifier: Apache-2.0

import type { DiagnosticsFeature } from '../../cluster-state/responses/feature.ts'
import { listLiveSpeakerStates } from '../../diagnostics/checks/speaker-reports.ts'
import { buildFact } from '../../diagnostics/explain-response.ts'
import type { SpeakerStanding } from '../../findings/speaker-standing.ts'
import { addBalancingTargets, findNodeObstacle } from './balancing-report.ts'
import { BALANCING_CHECK, FORWARDING_CHECK } from './checks.ts'
import { explainBalancing } from './shares.ts'
import { explainConnectionForwarding, summarizeConnectionForwarding } from './status.ts'

export const FORWARDING_DIAGNOSTICS: DiagnosticsFeature = {
  checks: { nodes: [FORWARDING_CHECK, BALANCING_CHECK] },
  summarize({ states, nodes }) {
    const connectionForwarding = summarizeConnectionForwarding(states, nodes)
    return connectionForwarding ? { connectionForwarding } : {}
  },
  extendSnapshot(snapshot) {
    const services = addBalancingTargets(snapshot.overview.services, listLiveSpeakerStates(snapshot))
    return { ...snapshot, overview: { ...snapshot.overview, services } }
  },
  explainLayer2Node(state, standing, pod) {
    const obstacle = findNodeObstacle(state)
    const lines = [describeFailoverTime(standing), ...(obstacle ? [obstacle.message] : [])]
    if (obstacle && pod && !pod.hasHandover) {
      lines.push('an upgrade moves its addresses too (to keep them in place, set the Helm value speaker.handover=true)')
    }
    return [{ title: 'Layer 2 failover', facts: lines.map((text) => buildFact('note', text)) }]
  },
  explainPath(explained) {
    const facts = explainBalancing(explained)
    return facts.length > 0 ? [{ title: 'Load balancing', facts }] : []
  },
  explainAnnounced({ service, row, endpoints, clusterState, states, status: { connectionForwarding: summary } }) {
    const isBalanced = row.balancingTargets !== undefined
    const facts = clusterState
      ? explainConnectionForwarding(service, { endpoints, clusterState, summary, isBalanced, states })
      : []
    return facts.length > 0 ? [{ title: 'Open connections', facts }] : []
  },
}

/** A node keeps its forwarding rules when its agent stops, so only the speaker knows whether it has a grace period. */
function describeFailoverTime(standing: SpeakerStanding | undefined): string {
  if (!standing) return 'how soon another node takes over is not known, because the speaker has published no state'
  if (!standing.metadata) return 'if this node fails, no other node takes over, because the memberlist is disabled'

  return standing.metadata.forwardsConnections
    ? 'if this node fails, another node takes over after 0.5 s by default (the delay is short because connection forwarding keeps connections open when an address moves)'
    : 'if this node fails, another node takes over after 4.7 s by default (the delay is long because moving an address can break open connections)'
}
