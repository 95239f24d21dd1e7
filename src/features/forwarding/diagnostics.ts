// SPDX-License-Identifier: Apache-2.0

import type { DiagnosticsFeature } from '../../cluster-state/diagnostics/feature.ts'
import { FORWARDING_CHECK } from './checks.ts'
import { explainConnectionForwarding, summarizeConnectionForwarding } from './status.ts'

export const FORWARDING_DIAGNOSTICS: DiagnosticsFeature = {
  checks: { nodes: [FORWARDING_CHECK] },
  summarize({ states, nodes }) {
    const connectionForwarding = summarizeConnectionForwarding(states, nodes)
    return connectionForwarding ? { connectionForwarding } : {}
  },
  explainAnnounced({ service, endpoints, clusterState, status: { connectionForwarding: summary } }) {
    const facts = clusterState ? explainConnectionForwarding(service, { endpoints, clusterState, summary }) : []
    return facts.length > 0 ? [{ title: 'Open connections', facts }] : []
  },
}
