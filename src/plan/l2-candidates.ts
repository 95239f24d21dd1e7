// SPDX-License-Identifier: Apache-2.0
/** Narrows the eligible nodes of a Layer 2 election down to those among which the preferences and the hash decide. */
import { type EligibilityInput, getIneligibleReason } from './eligibility.ts'
import { canTakeOver } from './l2-election.ts'
import type { ClusterState } from './planner-input.ts'
import { CONTROL_PLANE_PENALTY, rankForLayer2, sumPenalties } from './ranking.ts'

/** Returns a node's penalty in a Layer 2 election. */
export function computeL2Penalty(node: string, input: EligibilityInput): number {
  return sumPenalties(rankForLayer2(node, input))
}

/**
 * Returns the candidates of a Layer 2 election: the eligible nodes with the lowest penalty, in no particular order. The
 * subnet rule and the health check never exclude all nodes: a condition that no remaining node meets is ignored.
 */
export function findL2Candidates(input: EligibilityInput): string[] {
  let minPenalty = Infinity
  let best: string[] = []
  for (const node of input.serving ?? input.clusterState.speakers) {
    const penalty = computeL2Penalty(node, input)
    if (penalty > minPenalty || getIneligibleReason(node, input) !== null) continue
    if (penalty < minPenalty) {
      minPenalty = penalty
      best = []
    }
    best.push(node)
  }

  const successors = findSuccessorsOfDrained(best, minPenalty, input)
  return applyFailbackHoldDown([...best, ...successors], input.clusterState)
}

/**
 * Returns the further candidates that can take over when all `best` nodes are drained. Returns an empty list if any of
 * the best nodes is not drained. `penalty` is the penalty of the best nodes.
 *
 * A successor is a control-plane node that would have the same penalty if it did not have the exclude label. MetalLB's
 * speakers are never successors, because they expect a drained node to answer.
 */
function findSuccessorsOfDrained(best: readonly string[], penalty: number, input: EligibilityInput): string[] {
  const { speakers, metadata } = input.clusterState
  if (!best.every((node) => metadata.get(node)?.drained)) return []

  const isSuccessor = (node: string) => {
    const rank = rankForLayer2(node, input)
    if (!rank.keys().some(({ code }) => code === 'controlPlane')) return false
    if (sumPenalties(rank) !== penalty + CONTROL_PLANE_PENALTY) return false

    return canTakeOver(node, metadata) && getIneligibleReason(node, input) === null
  }
  return [...(input.serving ?? speakers)].filter(isSuccessor)
}

/**
 * Delays failback. A node that has just rejoined is in hold-down, and is removed from the candidates if an undrained
 * candidate has been a member for longer. A node's `epoch` tells when it rejoined; higher is later.
 */
function applyFailbackHoldDown(nodes: string[], { rules, metadata }: ClusterState): string[] {
  if (!rules.delaysFailback) return nodes

  const getEpoch = (node: string) => metadata.get(node)?.failback?.epoch ?? 0
  let earliestEpoch = Infinity
  for (const node of nodes) {
    if (!metadata.get(node)?.drained) earliestEpoch = Math.min(earliestEpoch, getEpoch(node))
  }

  return nodes.filter((node) => !metadata.get(node)?.failback?.holdDown || getEpoch(node) <= earliestEpoch)
}
