// SPDX-License-Identifier: Apache-2.0
/** Tracks what one replica knows about each node. It counts rounds of probes, because time would include its own pauses. */
import type { ControllerFinding } from '../../findings/controller-findings.ts'
import { createFinding } from '../../findings/finding.ts'

export type ProbeResult = 'open' | 'refused' | 'timeout'

export type NodeState = {
  /** The result of the latest probe. A refusal is an answer, because it comes from the node's kernel. */
  result: ProbeResult
  silentRounds: number
  /** Whether this replica and the API server have ever reached the speaker. Otherwise, silence means nothing. */
  isVerified: boolean
  /** How often in a row they have failed to, and when that is checked again. */
  failedChecks: number
  roundsUntilCheck: number
  /** `refuted` means that the node is still silent, but its kubelet has removed the speaker's mark, and so is alive. */
  verdict: 'none' | 'dead' | 'refuted'
  /** Whether the node's silence is confirmed, but a failing rollout of the speakers forbids the marks. */
  isHeldBack?: boolean
}

const SUSPECT_ROUNDS = 3
/** A finding needs this many failures in a row, so that a speaker's restart causes none. */
const MIN_FAILED_CHECKS = 5

/** Applies a round of probes to `states`, and reports whether a result differs from that of the round before. */
export function recordRound(states: Map<string, NodeState>, results: ReadonlyMap<string, ProbeResult>): boolean {
  for (const node of states.keys()) if (!results.has(node)) states.delete(node)

  // If most nodes are silent, this replica's own network is probably at fault.
  const verified = [...results].filter(([node]) => states.get(node)?.isVerified)
  const hasHalfAnswered = 2 * verified.filter(([, result]) => result !== 'timeout').length >= verified.length

  let hasChanged = false
  for (const [node, result] of results) {
    const state = states.get(node) ?? {
      result,
      silentRounds: 0,
      isVerified: false,
      failedChecks: 0,
      roundsUntilCheck: 0,
      verdict: 'none',
    }
    states.set(node, state)
    hasChanged ||= result !== state.result

    // A speaker that has just started is checked at once, so that its first TLS handshake delays no second opinion.
    state.roundsUntilCheck = result === 'open' && state.result !== 'open' ? 0 : state.roundsUntilCheck - 1
    state.silentRounds = result === 'timeout' && hasHalfAnswered ? state.silentRounds + 1 : 0
    state.result = result
    if (result !== 'timeout') state.isHeldBack = false

    // A node that refuses the probe may have rebooted. Only its kubelet knows which Pods still run, and removes the marks.
    if (result === 'refused' || (result === 'open' && state.verdict === 'refuted')) state.verdict = 'none'
  }
  return hasChanged
}

/** Reports whether a node has been silent for long enough to ask for a second opinion. */
export function isSuspect({ isVerified, silentRounds, verdict }: NodeState): boolean {
  return isVerified && silentRounds >= SUSPECT_ROUNDS && verdict === 'none'
}

/** Returns the findings about the nodes that are dead, and about those whose death would go unnoticed. */
export function listFindings(states: ReadonlyMap<string, NodeState>): readonly ControllerFinding[] {
  return [...states].flatMap(([node, { verdict, isHeldBack, failedChecks, result }]) => {
    const concerns = [`Node ${node}` as const]
    if (verdict === 'dead') {
      const message = `Node ${node} is silent, so its Pods are marked as not ready where another node serves their Services.`
      return createFinding('podsMarked', message, { concerns, fix: "Check the node's power and its network." })
    }
    if (isHeldBack) {
      const message = `Node ${node} is silent, but its Pods are not marked, because a newer speaker Pod is not ready.`
      const fix = "Check the node's power and its network. Then finish or roll back the rollout of the speakers."
      return createFinding('podMarkingBlocked', message, { concerns, fix })
    }
    if (failedChecks < MIN_FAILED_CHECKS) return []

    const cause =
      result === 'open'
        ? "the API server cannot reach its speaker's HTTPS port"
        : "the controller cannot reach its speaker's memberlist port over TCP"
    const message = `The Pods of node ${node} might not be marked if it dies: ${cause}.`
    const fix = 'Allow this connection in the firewalls and NetworkPolicies.'
    return createFinding('podMarkingBlocked', message, { concerns, fix })
  })
}
