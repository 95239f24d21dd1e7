// SPDX-License-Identifier: Apache-2.0
/**
 * Distributes the buckets of a balanced address over nodes (docs/guides/load-balancing.md). The results depend only on
 * names and weights, so the speakers need no agreement protocol.
 */
import { hash } from 'node:crypto'
import type { OnLinkNode } from '../../plan/on-link-nodes.ts'
import { type Bucket, MAX_NODES_PER_FORWARDED_PACKET } from './plan.ts'

/** Number of buckets of a balanced address. It equals BUCKETS of the nftables agent. */
export const BUCKET_COUNT = 256

/**
 * Factor by which a node may exceed its share of the buckets, if there are more nodes than a forwarded packet can
 * visit. This slack keeps the owner of a bucket among the nodes that the packet visits.
 */
const MAX_LOAD_RATIO = 1.05

/**
 * Returns the name of each bucket's owner, by weighted rendezvous hashing with bounded loads. `weights` maps node names to
 * positive numbers. If it is empty, no bucket has an owner.
 */
export function assignBucketOwners(weights: ReadonlyMap<string, number>): readonly (string | undefined)[] {
  const totalWeight = weights.values().reduce((sum, weight) => sum + weight, 0)
  const capacity = BUCKET_COUNT * (weights.size > MAX_NODES_PER_FORWARDED_PACKET ? MAX_LOAD_RATIO : 1)

  // Each node bids a score for each bucket. All its bids share `room`, the number of buckets that it may still win.
  const bids = [...weights].flatMap(([name, weight]) => {
    const bidder = { name, room: Math.ceil((capacity * weight) / totalWeight) }
    return computeScores(name).map((score, bucket) => ({ bidder, bucket, score: score / weight }))
  })

  // A bucket goes to the node with the lowest score that still has room.
  const owners = Array.from<string | undefined>({ length: BUCKET_COUNT })
  for (const { bidder, bucket } of bids.toSorted((a, b) => a.score - b.score)) {
    if (owners[bucket] !== undefined || bidder.room === 0) continue
    owners[bucket] = bidder.name
    bidder.room--
  }
  return owners
}

/**
 * Returns the buckets of the node named `self`. `searched` has the nodes that may hold flows, including all nodes in
 * `weights`.
 *
 * A packet of an unknown flow searches the nodes in the order of their scores for its bucket. `first` is where that
 * search starts, `next` is the node that follows `self` in it, and `owner` gets the packet if no node knows the flow.
 * `first` and `owner` are undefined if they would be `self`.
 *
 * The order of a search ignores the weights, so that nodes which disagree about the weights still find every flow. A
 * node that cannot forward comes last, so that its own connections are found and no other connections depend on it.
 */
export function planBuckets(
  self: string,
  searched: readonly OnLinkNode[],
  weights: ReadonlyMap<string, number>,
): readonly Bucket[] {
  const ownScores = computeScores(self)
  const scored = searched.map((node) => ({ node, scores: computeScores(node.name) }))
  const omitSelf = (node: OnLinkNode | undefined) => (node?.name === self ? undefined : node)

  return assignBucketOwners(weights).map((owner, bucket) => {
    const byScore = scored
      .map(({ node, scores }) => ({ node, score: scores[bucket] ?? 0 }))
      .toSorted((a, b) => a.score - b.score)
    const visited = byScore.slice(0, MAX_NODES_PER_FORWARDED_PACKET)
    const order = [...visited.filter(({ node }) => node.canForward), ...visited.filter(({ node }) => !node.canForward)]

    // The successor is the forwarding node with the next higher score, or else the first node that cannot forward.
    const ownScore = ownScores[bucket] ?? 0
    const successor = order.find(({ node, score }) => !node.canForward || score > ownScore)
    const ownerNode = searched.find(({ name }) => name === owner)
    return {
      first: omitSelf(order[0]?.node),
      next: successor?.node,
      owner: omitSelf(ownerNode),
    }
  })
}

/**
 * Returns a node's score for each bucket. The lowest score wins. The scores are exponentially distributed, so dividing
 * them by a weight gives the node a share in proportion to that weight.
 */
function computeScores(name: string): readonly number[] {
  const bytes = hash('shake128', name, { outputEncoding: 'buffer', outputLength: 4 * BUCKET_COUNT })
  return Array.from({ length: BUCKET_COUNT }, (_, bucket) => {
    const uniform = (bytes.readUInt32BE(4 * bucket) + 1) / 2 ** 32
    return -Math.log(uniform)
  })
}
