// SPDX-License-Identifier: Apache-2.0
/**
 * Implements a shortcut for the Layer 2 election in large clusters. To decide that it does not announce, a speaker only
 * needs to find one node that outranks it, not the owner. Among N nodes this takes about ln N hashes (7 for 1,000
 * nodes), and only the owner runs the full election. Nothing is cached, so the first plan is as fast as later ones.
 */
import { comesBefore } from './election.ts'
import { obstacleOn, type Qualification, shortcomingsOf } from './eligibility.ts'
import { FEW_SPEAKERS, findAround } from './grounds.ts'

/**
 * Returns a node that definitely outranks `node` in the Layer 2 election for `ip`, or null if only the full election
 * can decide.
 */
export function nodeAheadOf(node: string, contest: Qualification & Readonly<{ ip: string }>): string | null {
  const { world, serving, ads, ip } = contest
  const { speakers, drained, unaware, seniority } = world
  if ((serving ?? speakers).size <= FEW_SPEAKERS) return null
  const ungated = { ...contest, gate: null }
  const shortcomings = shortcomingsOf(contest)
  const own = obstacleOn(node, ungated) === null ? shortcomings(node) : Infinity
  const isBefore = comesBefore(node, { ads, ip })
  const isDrained = drained?.has(node) ?? false
  const ours = seniority?.get(node)
  const isAhead = (other: string) => {
    const theirs = shortcomings(other)
    if (theirs !== own) return theirs < own
    // Whether a drained node, or a node without drain support, announces depends on third nodes.
    if (drained?.size && (drained.has(other) || unaware?.has(other))) return false
    const { turn = 0, waits = false } = seniority?.get(other) ?? {}
    if (ours?.waits && turn < ours.turn) return true
    return isDrained || (!waits && isBefore(other))
  }
  const found = (other: string) => other !== node && isAhead(other) && obstacleOn(other, ungated) === null
  return findAround(serving ?? speakers, { seed: ip, count: 1 }, found)[0] ?? null
}
