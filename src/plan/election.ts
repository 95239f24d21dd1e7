// SPDX-License-Identifier: Apache-2.0
/**
 * Implements the Layer 2 leader election by rendezvous hashing. Every speaker computes it independently and gets the
 * same result, because it depends only on the candidates, the advertisements' node preferences and the address.
 * Upstream MetalLB speakers use the same order and join the same memberlist, so both implementations agree during a
 * migration.
 *
 * Candidates are ordered by descending score, then by the bytes of SHA-256("<node>#<address>"). The election is
 * stateless: losing a node other than the winner changes nothing, and a returning winner wins again.
 *
 * A drained winner hands over to the next node that is not drained and whose speaker supports draining. If there is
 * none, it keeps the address. Speakers without drain support expect the winner to reply, so they neither take over nor
 * interfere.
 */
import { hash } from 'node:crypto'
import type { L2Advertisement } from '../model/advertisement.ts'
import type { World } from './world.ts'

/**
 * Input of the Layer 2 election: the candidate nodes, the advertisements, and the Service's first address in canonical
 * form.
 */
export type Ballot = Pick<World, 'drained' | 'unaware'> &
  Readonly<{ candidates: readonly string[]; ads: readonly L2Advertisement[]; ip: string }>

/**
 * Returns the node that wins the Layer 2 election, or null if there are no candidates. It equals the first entry of
 * `rankCandidates`, but avoids sorting.
 */
export function winnerOf(ballot: Ballot): string | null {
  const first = firstOf(ballot)
  if (first === null || !ballot.drained?.has(first)) return first
  return firstOf({ ...ballot, candidates: ballot.candidates.filter((node) => mayInherit(node, ballot)) }) ?? first
}

/** Reports whether a node may take over from a drained node. */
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

/**
 * Returns all candidates of a Layer 2 election in order: the first announces, and the others are its successors on
 * failover.
 */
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

/**
 * Returns a predicate that reports whether another node outranks `node` by score and hash. Each call computes at most
 * one hash.
 */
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

/**
 * Returns the election hash of a node and an address in hexadecimal, which sorts like the bytes and which node:crypto
 * produces four times faster than a Buffer.
 */
function digestOf(node: string, ip: string): string {
  return hash('sha256', `${node}#${ip}`, 'hex')
}
