// SPDX-License-Identifier: Apache-2.0
/**
 * Builds the interface information that a speaker publishes in its memberlist metadata, so that all speakers know where
 * clients can reach it.
 */
import type { Responder } from '../../../l2/responder.ts'
import { isPlugged } from '../../../l2/scan.ts'
import { protocolOf } from '../../../lib/neighbors.ts'
import { type Link, networksOf } from '../../../lib/net.ts'
import type { Cidr } from '../../../lib/prefix.ts'
import type { Model } from '../../../model/model.ts'
import { isInNetwork, type Pool } from '../../../model/pool.ts'
import type { Metadata } from './ring-metadata.ts'

/** The interface names that L2Advertisements list, and the pools that they announce. */
export type Advertised = Readonly<{ named: ReadonlySet<string>; pools: readonly Pool[] }>

/** Returns the interface names and pools that the L2Advertisements of a configuration refer to. */
export function advertisedIn({ l2ByPool, pools }: Model): Advertised {
  const named = new Set([...l2ByPool.values()].flat().flatMap(({ interfaces }) => interfaces))
  return { named, pools: pools.filter(({ name }) => (l2ByPool.get(name) ?? []).length > 0) }
}

/**
 * Builds the interface fields of this node's memberlist metadata. `local` holds the links that Layer 2 may use, by
 * name. Carrier state is published only for interfaces that an advertisement lists. Networks are published even before
 * they have a pool; otherwise every speaker would consider itself the only one in the network of a new pool.
 */
export function ownLinks(
  local: ReadonlyMap<string, Link>,
  { named, pools }: Advertised,
  responder: Pick<Responder, 'findUnusable'>,
): Pick<Metadata, 'lacking' | 'unplugged' | 'networks' | 'macs'> {
  const links = [...local.values()]
  // Clients in a network can reach the node only if it replies to that network's protocol (ARP or NDP) on the link.
  const networks = networksOf(
    links.filter(isPlugged).map((link) => {
      const isAnswered = (address: string) => responder.findUnusable(protocolOf(address), [link.name]).length === 0
      const addresses = link.addresses.filter(({ address }) => isAnswered(address))
      return { ...link, addresses, onLinkPrefixes: link.onLinkPrefixes?.filter(isAnswered) ?? [] }
    }),
  )
  const hasPool = (network: Cidr) => pools.some((pool) => isInNetwork(pool, network))
  return {
    lacking: named.difference(local),
    unplugged: named.intersection(new Set(links.flatMap(({ name, carrier }) => (carrier ? [] : [name])))),
    // The end of each list may not fit into the metadata, so the important entries come first. Most replies are sent
    // from links that have an address.
    networks: [...new Set([...networks.filter(hasPool), ...networks])],
    macs: [...new Set([links.filter(({ addresses }) => addresses.length > 0), links].flatMap(macsOf))],
  }
}

function macsOf(links: readonly Link[]): readonly string[] {
  return links.flatMap(({ mac }) => mac ?? []).toSorted()
}
