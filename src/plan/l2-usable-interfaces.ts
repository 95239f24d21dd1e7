// SPDX-License-Identifier: Apache-2.0
/** Determines whether a node can answer ARP/NDP for an L2Advertisement, given the interfaces that it reports. */

import type { UnusableInterface } from '../lib/unusable-interface.ts'
import type { L2Advertisement } from '../model/advertisement/advertisement.ts'
import type { ConfigModel } from '../model/config/config-model.ts'
import { doesPoolOverlapNetwork, type Pool } from '../model/pool/pool.ts'
import { type Link, listAttachedNetworks } from '../net/links.ts'
import type { NeighborProtocol } from '../net/neighbor-fast-path.ts'
import type { Cidr } from '../net/prefix.ts'

/** Cache for `listLinkNetworks`, which is called for each pair of a pool and a link. */
const NETWORKS_CACHE = new WeakMap<Link, readonly Cidr[]>()

/** Returns the networks to which one link is attached. */
export function listLinkNetworks(link: Link): readonly Cidr[] {
  return NETWORKS_CACHE.getOrInsertComputed(link, () => listAttachedNetworks([link]))
}

/** Returns the neighbor protocols that a pool's addresses need: ARP for IPv4, and NDP for IPv6. */
export function listPoolNeighborProtocols({ blocks }: Pool): readonly NeighborProtocol[] {
  return [...new Set(blocks.map(({ range }) => (range.family === 'ipv4' ? 'arp' : 'ndp')))].toSorted()
}

/**
 * Returns those of a node's links on which the clients of a Layer 2 pool reach it: the ones that an L2Advertisement
 * names or, if it names none, the ones in a network of the pool.
 */
export function listPoolLinks(
  pool: Pool,
  { node, model, links }: Readonly<{ node: string; model: ConfigModel | null; links: readonly Link[] }>,
): readonly Link[] {
  const ads = model?.l2ByPool.get(pool.name)?.filter((ad) => ad.nodes.has(node)) ?? []
  const isPoolLink = (link: Link, { interfaces }: L2Advertisement) =>
    interfaces.length > 0
      ? interfaces.includes(link.name)
      : listLinkNetworks(link).some((network) => doesPoolOverlapNetwork(pool, network))
  return links.filter((link) => ads.some((ad) => isPoolLink(link, ad)))
}

/** Returns those of a node's unusable interfaces that an L2Advertisement would use for one of the given protocols. */
export function filterUnusableInterfaces(
  unusable: readonly UnusableInterface[],
  { interfaces }: Pick<L2Advertisement, 'interfaces'>,
  protocols: readonly NeighborProtocol[],
): readonly UnusableInterface[] {
  // An advertisement without `interfaces` uses all of them, so only a problem of the whole node affects it.
  return unusable.filter(
    ({ protocol, name, isNodeWide }) =>
      protocols.includes(protocol) && (interfaces.length === 0 ? isNodeWide : interfaces.includes(name)),
  )
}
