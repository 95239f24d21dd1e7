// SPDX-License-Identifier: Apache-2.0
import type { DiagnosticsFeature } from '../../cluster-state/responses/feature.ts'
import { buildFact } from '../../diagnostics/explain-response.ts'

export const DEAD_NODES_DIAGNOSTICS: DiagnosticsFeature = {
  explainNode({ node }, view) {
    const findings = view.getFindings().find(({ topic }) => topic === 'deadNodes')?.findings
    // A finding about this node says more. Without the controller's report, nothing is known.
    const hasOwnFinding = findings?.some(({ concerns }) => concerns?.includes(`Node ${node}`))
    if (hasOwnFinding || view.unreadable?.ControllerReport) return []

    const text = findings
      ? 'if this node dies, its Pods leave their Services within seconds, where another node serves them'
      : 'if this node dies, its Pods stay in their Services for about 50 s (to shorten that, set the Helm value controller.markDeadNodePods=true)'
    return [{ title: 'Pods', facts: [buildFact('note', text)] }]
  },
}
