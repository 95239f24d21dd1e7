// SPDX-License-Identifier: Apache-2.0
/** Checks the BGP sessions. */

import { checkBgpSession, checkNodeStatus } from '../status-findings.ts'
import {
  type CheckOutcome,
  type ClusterSnapshot,
  type DoctorCheck,
  explainBgpUnused,
  reportUnreadable,
} from './check.ts'
import { listLiveSpeakerStates } from './speaker-reports.ts'

export const BGP_CHECKS: readonly DoctorCheck[] = [
  { group: 'bgp sessions', subject: 'BGP sessions', inputs: ['BGPPeer', 'Node'], run: checkSessions },
]

function checkSessions(snapshot: ClusterSnapshot): CheckOutcome {
  const { sessions, nodes } = snapshot.overview
  if (!sessions || sessions.length === 0) {
    const notApplicable = explainBgpUnused(snapshot)
    if (notApplicable !== null) return { notApplicable }
    if (!sessions) return reportUnreadable(snapshot.overview, 'BGPSessionState')
    const hasSpeakers = listLiveSpeakerStates(snapshot).length > 0
    return {
      unknown: hasSpeakers ? 'no speaker has reported a BGP session' : 'no running speaker has reported its state',
    }
  }
  const nodeFindings = new Map(nodes.map((node) => [node.name, checkNodeStatus(node)]))
  const established = sessions.filter(({ state }) => state === 'Established')
  return {
    findings: sessions.flatMap((row) => checkBgpSession(row, nodeFindings.get(row.node) ?? null) ?? []),
    summary: `${established.length} of ${sessions.length} established`,
  }
}
