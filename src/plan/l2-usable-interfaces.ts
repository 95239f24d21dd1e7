// SPDX-License-Identifier: Apache-2.0
/** Determines from a speaker's reported interfaces whether its node can answer ARP/NDP for an L2Advertisement. */

import type { UnusableInterface } from '../lib/unusable-interface.ts'
import type { L2Advertisement } from '../model/advertisement.ts'
import type { Pool } from '../model/pool.ts'
import type { NeighborProtocol } from '../net/neighbor-fast-path.ts'

/** Returns the neighbor protocols that a pool's addresses need: ARP for IPv4, and NDP for IPv6. */
export function listPoolNeighborProtocols({ blocks }: Pool): readonly NeighborProtocol[] {
  return [...new Set(blocks.map(({ range }) => (range.family === 'ipv4' ? 'arp' : 'ndp')))].toSorted()
}

/** Returns those of a node's unusable interfaces that an L2Advertisement would use for one of the given protocols. */
export function filterUnusableInterfaces(
  unusable: readonly UnusableInterface[],
  { interfaces }: Pick<L2Advertisement, 'interfaces'>,
  protocols: readonly NeighborProtocol[],
): readonly UnusableInterface[] {
  return unusable.filter(
    ({ protocol, name, isNodeWide }) =>
      protocols.includes(protocol) && (interfaces.length === 0 ? isNodeWide : interfaces.includes(name)),
  )
}
