// SPDX-License-Identifier: Apache-2.0
/**
 * Applies the metallb.io/replaces annotation (replaces.ts): addresses or BGP sessions that two objects have in common
 * go to the replacing object.
 */
import { formatRange, gapsIn, overlap } from '../lib/prefix.ts'
import { type Node, shareNode } from './node.ts'
import type { Peer } from './peer.ts'
import { describePlace } from './peer-conflicts.ts'
import type { AddressBlock, Pool } from './pool.ts'
import { type Replacements, withPartners } from './replaces.ts'

/**
 * Assigns overlapping addresses to the replacing pools. Returns the pools with all addresses of their specs (`full`),
 * and without the addresses that newer pools take over (`inUse`).
 */
export function handOverPools(
  pools: readonly Pool[],
  replacements: Replacements,
): Readonly<{ whole: readonly Pool[]; inUse: readonly Pool[] }> {
  const pairs = replacements.pairsOf(pools).filter(({ newer, older }) => {
    const rest = without(older.blocks, [newer])
    return rest.length !== older.blocks.length || rest.some(({ entry }) => entry !== undefined)
  })
  const whole = withPartners(pools, pairs)
  const byOlder = Map.groupBy(pairs, ({ older }) => older.name)
  const inUse = whole.map((pool) => {
    const newers = byOlder.get(pool.name)?.map(({ newer }) => newer)
    return newers ? { ...pool, blocks: without(pool.blocks, newers) } : pool
  })
  return { whole, inUse }
}

/** Returns the address blocks in their original order, without the addresses of these pools. */
function without(blocks: readonly AddressBlock[], pools: readonly Pool[]): readonly AddressBlock[] {
  const ranges = pools.flatMap((pool) => pool.blocks.map(({ range }) => range))
  const taken = ranges.toSorted((a, b) => (a.first < b.first ? -1 : 1))
  return blocks.flatMap((block) => {
    const inside = taken.filter((range) => overlap(range, block.range))
    if (inside.length === 0) return block
    return gapsIn(block.range, inside).map((range) => ({ text: formatRange(range), range, entry: block.text }))
  })
}

/** Returns the BGP peers, removing from each the nodes on which a replacing peer connects to the same router. */
export function handOverPeers(
  peers: readonly Peer[],
  replacements: Replacements,
  nodes: ReadonlyMap<string, Node>,
): readonly Peer[] {
  const pairs = replacements.pairsOf(peers).filter(({ newer, older }) => {
    return describePlace(newer) === describePlace(older) && shareNode(newer.nodes, older.nodes, nodes)
  })
  const byOlder = Map.groupBy(pairs, ({ older }) => older.name)
  return withPartners(peers, pairs).map((peer) => {
    const taken = byOlder.get(peer.name)?.flatMap(({ newer }) => [...newer.nodes])
    return taken ? { ...peer, nodes: peer.nodes.difference(new Set(taken)) } : peer
  })
}
