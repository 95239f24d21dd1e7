// SPDX-License-Identifier: Apache-2.0
/**
 * The short cut of the election in a large ring. A speaker needs not know the owner of an address to stay silent: one
 * node that comes before it is enough. Among N nodes it finds that node after about ln N hashes, 7 among 1,000, and only
 * the owner holds the whole election. Nothing is remembered, so the first plan is as fast as every later one.
 */
import { crc32 } from 'node:zlib'
import { comesBefore } from './election.ts'
import { obstacleOn, type Qualification, shortcomingsOf } from './eligibility.ts'

/** Up to this number of speakers the whole election costs as little, and names the owner. */
const FEW = 16

/** A node that certainly comes before `node` for the address `ip`. Null: only the whole election can tell. */
export function nodeAheadOf(node: string, contest: Qualification & Readonly<{ ip: string }>): string | null {
  const { world, serving, ads, ip } = contest
  const { speakers, drained, unaware, seniority } = world
  if ((serving ?? speakers).size <= FEW) return null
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
  return findAround(serving ?? speakers, crc32(ip), found)
}

const listed = new WeakMap<ReadonlySet<string>, readonly string[]>()

/** Each address has its own `start`: each node is then found for few addresses, and its death concerns only these. */
function findAround(nodes: ReadonlySet<string>, start: number, isWanted: (node: string) => boolean): string | null {
  const all = listed.get(nodes) ?? [...nodes]
  listed.set(nodes, all)
  for (let step = 0; step < all.length; step++) {
    const node = all[(start + step) % all.length]
    if (node !== undefined && isWanted(node)) return node
  }
  return null
}
