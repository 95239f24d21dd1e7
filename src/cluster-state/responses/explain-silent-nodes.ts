// SPDX-License-Identifier: Apache-2.0
/**
 * Finds the nodes that may be down, so that `explain service` blames no other cause for their missing announcements.
 */

import { buildFact, type ExplainFact } from '../../diagnostics/explain-response.ts'
import { findUnresponsiveSpeakers } from '../../diagnostics/speaker-liveness.ts'
import { hasRunningSpeaker } from '../../diagnostics/status-findings.ts'
import { parseSpeakerFinding } from '../../findings/speaker-findings.ts'
import type { PublishedSpeakers } from '../published-cluster-state.ts'
import type { ExplainContext } from './explain-types.ts'

/**
 * A node that may be down. `observation` is the text that follows the node's name. `isConfirmed` is false if only one
 * speaker reports the node, and that speaker may be at fault itself.
 */
export type SilentNode = Readonly<{ node: string; observation: string; isConfirmed: boolean }>

/**
 * Returns, by name, the nodes that do not answer other speakers or do not report to Kubernetes. Missing reports to
 * Kubernetes are ignored for a node that is down for maintenance.
 */
export function findSilentNodes({ status, cluster }: ExplainContext): ReadonlyMap<string, SilentNode> {
  const liveNodes = new Set(status.nodes.filter(hasRunningSpeaker).map(({ name }) => name))
  const liveStates = (cluster.states ?? []).filter(({ node }) => liveNodes.has(node))
  const stoppedNodes = new Set(cluster.states?.flatMap(({ node, hasStopped }) => (hasStopped ? node : [])))
  const silentNodes = new Map<string, SilentNode>()

  for (const { name: node, ready, unresponsive, maintenance } of status.nodes) {
    if (unresponsive && stoppedNodes.has(node)) {
      silentNodes.set(node, { node, observation: 'has stopped its speaker', isConfirmed: true })
    } else if (unresponsive) {
      const reports = liveStates.filter((state) =>
        parseSpeakerFinding(state, 'speakerUnreachable')?.peerNodes?.includes(node),
      )

      // If only one speaker reports the node, that speaker may itself be at fault. Its report is believed only if there
      // is no other live speaker that could confirm it.
      const isDoubtful = reports.length === 1 && liveNodes.size > 1
      const observation = isDoubtful
        ? `does not answer the speaker on ${reports[0]?.node} (no other speaker reports that)`
        : 'does not answer the other speakers'
      silentNodes.set(node, { node, observation, isConfirmed: !isDoubtful })
    } else if (!ready && maintenance !== 'down') {
      silentNodes.set(node, { node, observation: 'does not report to Kubernetes', isConfirmed: true })
    }
  }
  return silentNodes
}

/** Returns what the planner needs to know about the speakers. A node whose silence is doubtful counts as alive. */
export function findPublishedSpeakers(context: ExplainContext): PublishedSpeakers {
  const { speakers, standings, states } = context.cluster
  const unresponsive = findUnresponsiveSpeakers(context.status.nodes, states ?? [])
  const doubtful = [...findSilentNodes(context).values()].flatMap(({ node, isConfirmed }) => (isConfirmed ? [] : node))

  return { speakers, standings, dead: unresponsive.difference(new Set(doubtful)) }
}

/**
 * Builds the fact about a silent node. `consequence` is appended as ", so …", but only if the node's silence is
 * confirmed.
 */
export function buildSilentNodeFact({ node, observation, isConfirmed }: SilentNode, consequence = ''): ExplainFact {
  if (!isConfirmed) return buildFact('note', observation, node)
  return buildFact('problem', consequence === '' ? observation : `${observation}, so ${consequence}`, node)
}
