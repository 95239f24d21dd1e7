// SPDX-License-Identifier: Apache-2.0
/** Checks the BGP sessions and their BFD sessions. */

import { BFD_DOWN_GRACE_MS, describeBfdDown } from '../../findings/bfd-down.ts'
import { createFinding, type Finding } from '../../findings/finding.ts'
import { formatPluralizedCount, pluralize } from '../../lib/plural.ts'
import { endSentence } from '../../lib/sentences.ts'
import { formatNamedList } from '../../model/message-format.ts'
import { ROUTER_POLICY_LIMIT } from '../explain-response.ts'
import { buildTransitionNote } from '../rollout.ts'
import { checkBgpSession, checkNodeStatus, listNodeOptOutReasons } from '../status-findings.ts'
import { type BgpSessionStatusRow, type NodeStatusRow, UNKNOWN_SESSION_STATE } from '../status-response.ts'
import {
  type CheckOutcome,
  type ClusterSnapshot,
  type DoctorCheck,
  explainBgpUnused,
  reportUnreadable,
} from './check.ts'
import { areAllSpeakersRestarting, listLiveSpeakerStates, reportNoSpeakerStates } from './speaker-reports.ts'

const NEIGHBOR_HINT =
  "Other nodes have a session with this router, so check that the router has this node's address as a neighbor."

export const BGP_CHECKS: readonly DoctorCheck[] = [
  { group: 'bgp sessions', subject: 'BGP sessions', inputs: ['BGPPeer', 'Node'], run: checkSessions },
  { group: 'bgp sessions', subject: 'BFD with routers', inputs: ['BGPSessionState'], run: checkBfdSessions },
]

function checkSessions(snapshot: ClusterSnapshot): CheckOutcome {
  const { sessions, nodes } = snapshot.overview
  if (!sessions || sessions.length === 0) return explainMissingSessions(snapshot)

  const nodesByName = new Map(nodes.map((node) => [node.name, node]))
  const established = sessions.filter(({ state }) => state === 'Established')
  const workingPeers = new Set(established.map(({ peer }) => peer))

  const notChecked: string[] = []
  const localPeers = [...new Set(established.flatMap(({ peer, isLocal }) => (isLocal ? peer : [])))]
  if (localPeers.length > 0) {
    notChecked.push(
      `${formatNamedList('BGPPeer', localPeers)} ${pluralize(localPeers.length, 'points', 'point')} to a BGP daemon on the node itself. The sessions between that daemon and the routers are not checked.`,
    )
  }
  if (established.length > 0) notChecked.push(ROUTER_POLICY_LIMIT)

  return {
    findings: sessions.flatMap((row) => checkSession(row, nodesByName.get(row.node), workingPeers) ?? []),
    summary: `${established.length} of ${sessions.length} established`,
    notChecked,
    verified: `${formatPluralizedCount(established.length, 'BGP session')} established`,
  }
}

function explainMissingSessions(snapshot: ClusterSnapshot): CheckOutcome {
  const notApplicable = explainBgpUnused(snapshot)
  if (notApplicable !== null) return { notApplicable }
  if (!snapshot.overview.sessions) return reportUnreadable(snapshot.overview, 'BGPSessionState')
  if (areAllSpeakersRestarting(snapshot)) return reportNoSpeakerStates(snapshot)

  const hasSpeakers = listLiveSpeakerStates(snapshot).length > 0
  return {
    unknown: hasSpeakers ? 'no speaker has reported a BGP session' : 'no running speaker has reported its state',
  }
}

/**
 * Returns the finding for a session that is down, taking its node into account. A node closes its sessions when it
 * stops announcing, and needs a moment to reopen them after a restart or drain. `workingPeers` are the BGPPeers that
 * have an established session with any node.
 */
function checkSession(
  row: BgpSessionStatusRow,
  node: NodeStatusRow | undefined,
  workingPeers: ReadonlySet<string>,
): Finding | null {
  const nodeFinding = node ? checkNodeStatus(node) : null
  const finding = checkBgpSession(row, nodeFinding)
  if (!finding || !node) return finding

  const isExplainedByNode = row.state === UNKNOWN_SESSION_STATE && nodeFinding !== null
  if (isExplainedByNode) return finding
  if (listNodeOptOutReasons(node).length > 0) return null

  const isInMaintenance = node.maintenance !== undefined
  if (!isInMaintenance) {
    const mayLackNeighbor = row.state === 'Active' && !row.isLocal && workingPeers.has(row.peer)
    return mayLackNeighbor ? { ...finding, message: `${endSentence(finding.message)} ${NEIGHBOR_HINT}` } : finding
  }

  // Planned work does not excuse a cluster that has no established session at all.
  if (workingPeers.size === 0) return finding

  const concerns = [`Node ${row.node}`, `BGPPeer ${row.peer}`] as const
  return buildTransitionNote('A BGP session is not established yet after a restart or a drain.', concerns)
}

function checkBfdSessions({ overview: { sessions, nodes }, nowMs }: ClusterSnapshot): CheckOutcome {
  const withBfd = (sessions ?? []).filter(({ state, bfd }) => state === 'Established' && ['up', 'down'].includes(bfd))
  if (withBfd.length === 0) return { notApplicable: 'no established BGP session has a BFD profile' }

  const settling = new Set(nodes.flatMap(({ name, maintenance }) => (maintenance ? name : [])))
  const down = withBfd.filter(({ bfd }) => bfd === 'down')
  const findings = down.map(({ node, peer, router, bfdDownSince = '' }): Finding => {
    const concerns = [`Node ${node}`, `BGPPeer ${peer}`] as const
    const isWithinGrace = nowMs - Date.parse(bfdDownSince) < BFD_DOWN_GRACE_MS
    return settling.has(node) || isWithinGrace
      ? buildTransitionNote('A BFD session is not up yet.', concerns)
      : createFinding('bfdDown', describeBfdDown(router), { concerns })
  })

  return { findings, summary: `${withBfd.length - down.length} of ${withBfd.length} up` }
}
