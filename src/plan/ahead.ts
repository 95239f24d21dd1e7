// SPDX-License-Identifier: Apache-2.0
/**
 * The short cut of the election in a large ring. A speaker needs not know the owner of an address to stay silent: one
 * node that comes before it is enough. Among N nodes it finds that node after about ln N hashes, 7 among 1,000, and only
 * the owner holds the whole election. Nothing is remembered, so the first plan is as fast as every later one.
 */
import { comesBefore } from './election.ts'
import { obstacleOn, type Qualification, shortcomingsOf } from './eligibility.ts'
import { FEW_SPEAKERS, findAround } from './grounds.ts'

/** A node that certainly comes before `node` for the address `ip`. Null: only the whole election can tell. */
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
    // Whether a drained node, or one that knows nothing of draining, answers depends on third nodes.
    if (drained?.size && (drained.has(other) || unaware?.has(other))) return false
    const { turn = 0, waits = false } = seniority?.get(other) ?? {}
    if (ours?.waits && turn < ours.turn) return true
    return isDrained || (!waits && isBefore(other))
  }
  const found = (other: string) => other !== node && isAhead(other) && obstacleOn(other, ungated) === null
  return findAround(serving ?? speakers, { seed: ip, count: 1 }, found)[0] ?? null
}
