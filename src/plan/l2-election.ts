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
import type { L2Advertisement } from '../model/advertisement/advertisement.ts'
import type { MetadataByNode } from './members/known-metadata.ts'

/**
 * Input of the Layer 2 election. `ip` is the Service's first address in canonical form.
 */
export type ElectionInput = Readonly<{
  candidates: readonly string[]
  ads: readonly L2Advertisement[]
  ip: string
  /** Without it, no candidate is drained. */
  metadata?: MetadataByNode
  pastElections?: PastElections | undefined
}>

/**
 * For each address, the nodes whose hashes were last compared, and the one with the lowest. It takes memory for each
 * node and address, so only `simulate` keeps it.
 */
export type PastElections = Map<string, Readonly<{ nodes: readonly string[]; winner: string }>>

/**
 * Returns the node that wins the Layer 2 election, or null if there are no candidates. It equals the first entry of
 * `rankL2Candidates`, but avoids sorting.
 */
export function electL2OwnerNode(input: ElectionInput): string | null {
  const first = findTopCandidate(input)
  if (first === null || !input.metadata?.get(first)?.drained) return first

  const successors = input.candidates.filter((node) => canTakeOver(node, input.metadata))
  return findTopCandidate({ ...input, candidates: successors }) ?? first
}

/** Reports whether a node may take over from a drained node. */
export function canTakeOver(node: string, metadata: MetadataByNode | undefined): boolean {
  const known = metadata?.get(node)
  return !known?.drained && !known?.isUpstream
}

/** Returns the candidates that have the highest preference score. */
function filterByBestScore(input: ElectionInput): string[] {
  let best = -Infinity
  let tied: string[] = []
  for (const node of input.candidates) {
    const score = getPreferenceScore(node, input)
    if (score > best) {
      best = score
      tied = [node]
    } else if (score === best) {
      tied.push(node)
    }
  }
  return tied
}

/** Returns the candidate with the highest score and, among those, the lowest hash. Returns null if there is none. */
function findTopCandidate(input: ElectionInput): string | null {
  const { ip, pastElections } = input
  const nodes = filterByBestScore(input)

  // A node that has lost to another one loses again, so its hash is not needed while that one is a candidate.
  const past = pastElections?.get(ip)
  const losers = past && nodes.includes(past.winner) ? new Set(past.nodes) : null
  const [first, ...rest] = losers ? nodes.filter((node) => node === past?.winner || !losers.has(node)) : nodes
  if (first === undefined || rest.length === 0) return first ?? null

  let winner = { node: first, digest: hashCandidate(first, ip) }
  for (const node of rest) {
    const digest = hashCandidate(node, ip)
    if (digest < winner.digest) winner = { node, digest }
  }

  pastElections?.set(ip, { nodes, winner: winner.node })
  return winner.node
}

/**
 * Returns all candidates of a Layer 2 election in order: the first announces, and the others are its successors on
 * failover.
 */
export function rankL2Candidates(input: ElectionInput): string[] {
  const entries = input.candidates.map((node) => {
    return { node, score: getPreferenceScore(node, input), digest: hashCandidate(node, input.ip) }
  })
  entries.sort((a, b) => b.score - a.score || (a.digest < b.digest ? -1 : 1))
  const order = entries.map(({ node }) => node)

  const firstDrained = order.findIndex((node) => input.metadata?.get(node)?.drained)
  if (firstDrained === -1) return [...new Set(order)]

  // From the first drained node on, the nodes that may take over move ahead of the others. The Set keeps only the first
  // occurrence of each node. For example, [a, drained, upstream, b] becomes [a, b, drained, upstream].
  const successors = order.filter((node) => canTakeOver(node, input.metadata))
  return [...new Set([...order.slice(0, firstDrained), ...successors, ...order])]
}

/**
 * Returns a predicate that reports whether another node outranks `node` in the Layer 2 election, by score and hash.
 * Each call computes at most one hash.
 */
export function createOutranksPredicate(
  node: string,
  input: Pick<ElectionInput, 'ads' | 'ip'>,
): (other: string) => boolean {
  const score = getPreferenceScore(node, input)
  const digest = hashCandidate(node, input.ip)
  return (other) => {
    const otherScore = getPreferenceScore(other, input)
    return otherScore === score ? hashCandidate(other, input.ip) < digest : otherScore > score
  }
}

function getPreferenceScore(node: string, { ads }: Pick<ElectionInput, 'ads'>): number {
  let score = 0
  for (const { scores } of ads) score += scores.get(node) ?? 0
  return score
}

/**
 * Returns the election hash of a node and an address in hexadecimal. Hexadecimal text sorts like the bytes, and
 * node:crypto produces it four times faster than a Buffer.
 */
function hashCandidate(node: string, ip: string): string {
  return hash('sha256', `${node}#${ip}`, 'hex')
}
