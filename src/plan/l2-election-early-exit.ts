// SPDX-License-Identifier: Apache-2.0
/**
 * Implements a shortcut for the Layer 2 election in large clusters. To decide that it does not announce, a speaker only
 * needs to find one node that outranks it, not the owner. Among N nodes this takes about ln N hashes (7 for 1,000
 * nodes), and only the owner runs the full election. Nothing is cached, so the first plan is as fast as later ones.
 */

import { type EligibilityInput, getIneligibleReason } from './eligibility.ts'
import { computeL2Penalty } from './l2-candidates.ts'
import { canTakeOver, createOutranksPredicate } from './l2-election.ts'
import { summarizeMetadata } from './members/known-metadata.ts'
import { MAX_SPEAKERS_FOR_FULL_ELECTION, sampleMatchingNodes } from './plan-node-dependencies.ts'
import { CONTROL_PLANE_PENALTY } from './ranking.ts'

/**
 * Returns a node that definitely outranks `node` in the Layer 2 election for `ip`, or null if only the full election
 * can decide.
 */
export function findHigherRankedNode(node: string, input: EligibilityInput & Readonly<{ ip: string }>): string | null {
  const { clusterState, serving, ads, ip } = input
  const { speakers, metadata, rules } = clusterState
  if ((serving ?? speakers).size <= MAX_SPEAKERS_FOR_FULL_ELECTION) return null

  const localPenalty = getIneligibleReason(node, input) === null ? computeL2Penalty(node, input) : Infinity
  const winsByScoreAndHash = createOutranksPredicate(node, { ads, ip })
  const getFailback = (name: string) => (rules.delaysFailback ? metadata.get(name)?.failback : undefined)
  const isLocalDrained = metadata.get(node)?.drained ?? false
  const localFailback = getFailback(node)
  const { hasDrainedNode } = summarizeMetadata(metadata)

  // Applies the criteria of the full election in order: penalty, draining, failback, and then score and hash. It
  // returns false whenever the outcome depends on third nodes.
  const ranksHigher = (other: string) => {
    // The lower penalty wins. However, a drained node may hand over to a control-plane node with the exclude label. A
    // drained node therefore wins for certain only if it would still have the lower penalty after adding the penalty
    // for that label.
    const otherPenalty = computeL2Penalty(other, input)
    const margin = hasDrainedNode && metadata.get(other)?.drained ? CONTROL_PLANE_PENALTY : 0
    if (otherPenalty !== localPenalty) return otherPenalty + margin < localPenalty

    // Whether a drained node, or a node without drain support, announces depends on third nodes.
    if (hasDrainedNode && !canTakeOver(other, metadata)) return false

    // A node in failback hold-down yields to any node that rejoined before it, which has a lower epoch.
    const { epoch: otherEpoch = 0, holdDown: isOtherInHoldDown = false } = getFailback(other) ?? {}
    if (localFailback?.holdDown && otherEpoch < localFailback.epoch) return true

    return isLocalDrained || (!isOtherInHoldDown && winsByScoreAndHash(other))
  }

  const isEligibleAndHigher = (other: string) =>
    other !== node && ranksHigher(other) && getIneligibleReason(other, input) === null
  return sampleMatchingNodes(serving ?? speakers, { seed: ip, count: 1 }, isEligibleAndHigher)[0] ?? null
}
