// SPDX-License-Identifier: Apache-2.0
/**
 * The Layer 2 election. Every speaker computes it alone, and all get the same result, because it depends only on the
 * candidates, the advertisements' preferences and the address. MetalLB's speakers use the same order and are members of
 * the same ring, so both kinds agree while one replaces the other.
 *
 * The order: higher score first, then by the bytes of SHA-256("<node>#<address>"). No state is kept: when a node that
 * did not win goes away, nothing changes; when the winner comes back, it wins again.
 *
 * A drained winner hands over to the next node that is not drained and whose speaker knows of this. If there is none, it
 * keeps the address. Speakers that do not know of draining expect the winner to answer, and neither take over nor
 * disturb.
 */
import { hash } from 'node:crypto'
import type { L2Advertisement } from '../model/advertisement.ts'
import type { World } from './world.ts'

/** The candidates of an election, and the address (canonical text, the first one of the Service). */
export type Ballot = Pick<World, 'drained' | 'unaware'> &
  Readonly<{ candidates: readonly string[]; ads: readonly L2Advertisement[]; ip: string }>

/** The first of `rankingOf`, found without sorting; null: there are no candidates. */
export function winnerOf(ballot: Ballot): string | null {
  const first = firstOf(ballot)
  if (first === null || !ballot.drained?.has(first)) return first
  return firstOf({ ...ballot, candidates: ballot.candidates.filter((node) => mayInherit(node, ballot)) }) ?? first
}

/** Whether the node may take over from one that is drained. */
function mayInherit(node: string, { drained, unaware }: Ballot): boolean {
  return !drained?.has(node) && !unaware?.has(node)
}

function withBestScore(ballot: Ballot): string[] {
  let best = -Infinity
  let tied: string[] = []
  for (const node of ballot.candidates) {
    const score = scoreOf(node, ballot)
    if (score > best) [best, tied] = [score, [node]]
    else if (score === best) tied.push(node)
  }
  return tied
}

function firstOf(ballot: Ballot): string | null {
  const { ip } = ballot
  const [first, ...rest] = withBestScore(ballot)
  if (first === undefined || rest.length === 0) return first ?? null
  let winner = { node: first, digest: digestOf(first, ip) }
  for (const node of rest) {
    const digest = digestOf(node, ip)
    if (digest < winner.digest) winner = { node, digest }
  }
  return winner.node
}

/** All candidates in order: the first one answers, and the others would take over one after another. */
export function rankingOf(ballot: Ballot): string[] {
  const entries = ballot.candidates.map((node) => {
    return { node, score: scoreOf(node, ballot), digest: digestOf(node, ballot.ip) }
  })
  entries.sort((a, b) => b.score - a.score || (a.digest < b.digest ? -1 : 1))
  const order = entries.map(({ node }) => node)
  const firstDrained = order.findIndex((node) => ballot.drained?.has(node))
  const heirs =
    firstDrained === -1 ? [] : [...order.slice(0, firstDrained), ...order.filter((node) => mayInherit(node, ballot))]
  return [...new Set([...heirs, ...order])]
}

/** Tells for any other node whether it comes before `node` by score and hash. Each answer costs at most one hash. */
export function comesBefore(node: string, ballot: Pick<Ballot, 'ads' | 'ip'>): (other: string) => boolean {
  const [score, digest] = [scoreOf(node, ballot), digestOf(node, ballot.ip)]
  return (other) => {
    const theirs = scoreOf(other, ballot)
    return theirs === score ? digestOf(other, ballot.ip) < digest : theirs > score
  }
}

function scoreOf(node: string, { ads }: Pick<Ballot, 'ads'>): number {
  let score = 0
  for (const { scores } of ads) score += scores.get(node) ?? 0
  return score
}

/** As hexadecimal text: it sorts like the bytes, and node:crypto makes it four times faster than a Buffer. */
function digestOf(node: string, ip: string): string {
  return hash('sha256', `${node}#${ip}`, 'hex')
}
