// SPDX-License-Identifier: Apache-2.0
/** Decides whether a node has an interface on which it can answer for an L2Advertisement, from what its speaker reports. */
import type { NeighborProtocol } from '../lib/neighbors.ts'
import type { UnusableInterface } from '../lib/unusable-interface.ts'
import type { L2Advertisement } from '../model/advertisement.ts'
import type { Pool } from '../model/pool.ts'

/** Returns the protocols that the addresses of the pool need: ARP for IPv4, and NDP for IPv6. */
export function listProtocols({ blocks }: Pool): readonly NeighborProtocol[] {
  return [...new Set(blocks.map(({ range }) => (range.family === 'ipv4' ? 'arp' : 'ndp')))].toSorted()
}

/** Returns those of a node's unusable interfaces that the advertisement would use for one of the protocols. */
export function filterUnusable(
  unusable: readonly UnusableInterface[],
  { interfaces }: Pick<L2Advertisement, 'interfaces'>,
  protocols: readonly NeighborProtocol[],
): readonly UnusableInterface[] {
  return unusable.filter(
    ({ protocol, name, isNodeWide }) =>
      protocols.includes(protocol) && (interfaces.length === 0 ? isNodeWide : interfaces.includes(name)),
  )
}
