// SPDX-License-Identifier: Apache-2.0
/** Checks that all speakers forward connections if any does. */

import type { CheckOutcome, ClusterSnapshot, DoctorCheck } from '../../diagnostics/checks/check.ts'
import { createSpeakerCheck } from '../../diagnostics/checks/speaker-reports.ts'
import { buildTransitionNote } from '../../diagnostics/rollout.ts'
import { formatPluralizedCount } from '../../lib/plural.ts'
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
