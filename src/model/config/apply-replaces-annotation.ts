// SPDX-License-Identifier: Apache-2.0
/**
 * Applies the metallb.io/replaces annotation (replaces-annotation.ts): addresses or BGP sessions that two objects have
 * in common go to the replacing object.
 */
import { doRangesOverlap, formatRange, subtractRanges } from '../../net/prefix.ts'
import type { Node } from '../node/node.ts'
import { haveCommonNode } from '../node/node-overlap.ts'
import type { Peer } from '../peer/peer.ts'
import { describePeerEndpoint } from '../peer/peer-conflicts.ts'
import type { AddressBlock, Pool } from '../pool/pool.ts'
import { addReplacementOverlaps, type ReplacementGraph } from './replaces-annotation.ts'

/**
 * Assigns addresses that two IPAddressPools share to the pool that replaces the other (metallb.io/replaces). Returns
 * the pools with all addresses of their specs (`asWritten`), and without the addresses that newer pools take over
 * (`inUse`).
 */
export function applyPoolReplacements(
  pools: readonly Pool[],
  replacements: ReplacementGraph,
): Readonly<{ asWritten: readonly Pool[]; inUse: readonly Pool[] }> {
  const overlappingPairs = replacements.listPairs(pools).filter(({ newer, older }) => doPoolsOverlap(newer, older))

  const asWritten = addReplacementOverlaps(pools, overlappingPairs)
  const pairsByOlderName = Map.groupBy(overlappingPairs, ({ older }) => older.name)

  const inUse = asWritten.map((pool) => {
    const newerPools = pairsByOlderName.get(pool.name)?.map(({ newer }) => newer)
    return newerPools ? { ...pool, blocks: subtractPools(pool.blocks, newerPools) } : pool
  })
  return { asWritten, inUse }
}

/** Returns whether the pools share an address, so that subtracting `newer` removes or cuts a block of `older`. */
function doPoolsOverlap(newer: Pool, older: Pool): boolean {
  const remaining = subtractPools(older.blocks, [newer])
  // Only a block that has been cut has an `entry`.
  const hasCutBlock = remaining.some(({ entry }) => entry !== undefined)
  return remaining.length !== older.blocks.length || hasCutBlock
}

/**
 * Returns the address blocks in their original order, without the addresses of these pools. A block that loses some of
 * its addresses is cut into the remaining ranges, each of which keeps the text of the original block in `entry`.
 */
function subtractPools(blocks: readonly AddressBlock[], pools: readonly Pool[]): readonly AddressBlock[] {
  const ranges = pools.flatMap((pool) => pool.blocks.map(({ range }) => range))
  const rangesToRemove = ranges.toSorted((a, b) => (a.first < b.first ? -1 : 1))

  return blocks.flatMap((block) => {
    const overlapping = rangesToRemove.filter((range) => doRangesOverlap(range, block.range))
    if (overlapping.length === 0) return block

    const remaining = subtractRanges(block.range, overlapping)
    return remaining.map((range) => ({ text: formatRange(range), range, entry: block.text }))
  })
}

/** Returns the BGP peers, removing from each the nodes on which a replacing peer connects to the same router. */
export function applyPeerReplacements(
  peers: readonly Peer[],
  replacements: ReplacementGraph,
  nodes: ReadonlyMap<string, Node>,
): readonly Peer[] {
  const pairs = replacements.listPairs(peers).filter(({ newer, older }) => {
    return describePeerEndpoint(newer) === describePeerEndpoint(older) && haveCommonNode(newer, older, nodes)
  })

  const pairsByOlderName = Map.groupBy(pairs, ({ older }) => older.name)
  return addReplacementOverlaps(peers, pairs).map((peer) => {
    const nodesTakenOver = pairsByOlderName.get(peer.name)?.flatMap(({ newer }) => [...newer.nodes])
    return nodesTakenOver ? { ...peer, nodes: peer.nodes.difference(new Set(nodesTakenOver)) } : peer
  })
}
