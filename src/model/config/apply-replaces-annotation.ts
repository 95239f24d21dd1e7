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
 * the pools with all addresses of their specs (`full`), and without the addresses that newer pools take over (`inUse`).
 */
export function applyPoolReplacements(
  pools: readonly Pool[],
  replacements: ReplacementGraph,
): Readonly<{ full: readonly Pool[]; inUse: readonly Pool[] }> {
  const pairs = replacements.listPairs(pools).filter(({ newer, older }) => {
    const remaining = subtractPools(older.blocks, [newer])
    // Only a block that has been cut has an `entry`.
    const hasCutBlock = remaining.some(({ entry }) => entry !== undefined)
    return remaining.length !== older.blocks.length || hasCutBlock
  })

  const full = addReplacementOverlaps(pools, pairs)
  const byOlder = Map.groupBy(pairs, ({ older }) => older.name)

  const inUse = full.map((pool) => {
    const replacing = byOlder.get(pool.name)?.map(({ newer }) => newer)
    return replacing ? { ...pool, blocks: subtractPools(pool.blocks, replacing) } : pool
  })
  return { full, inUse }
}

/** Returns the address blocks in their original order, without the addresses of these pools. */
function subtractPools(blocks: readonly AddressBlock[], pools: readonly Pool[]): readonly AddressBlock[] {
  const ranges = pools.flatMap((pool) => pool.blocks.map(({ range }) => range))
  const replaced = ranges.toSorted((a, b) => (a.first < b.first ? -1 : 1))

  return blocks.flatMap((block) => {
    const inside = replaced.filter((range) => doRangesOverlap(range, block.range))
    if (inside.length === 0) return block
    return subtractRanges(block.range, inside).map((range) => ({ text: formatRange(range), range, entry: block.text }))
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

  const byOlder = Map.groupBy(pairs, ({ older }) => older.name)
  return addReplacementOverlaps(peers, pairs).map((peer) => {
    const replaced = byOlder.get(peer.name)?.flatMap(({ newer }) => [...newer.nodes])
    return replaced ? { ...peer, nodes: peer.nodes.difference(new Set(replaced)) } : peer
  })
}
