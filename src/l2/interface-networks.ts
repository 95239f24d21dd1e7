// SPDX-License-Identifier: Apache-2.0
/**
 * Selects the interfaces on which an address is announced or probed. In another network, the same address may belong to
 * another host, and an announcement there would divert that host's traffic.
 */
import { parseIp } from '../net/ip.ts'
import { type Link, listAttachedNetworks } from '../net/links.ts'
import { type Cidr, formatCidr, isIpInCidrPrefix, isSameCidr } from '../net/prefix.ts'
import type { AddressClaim } from './claimed-address-table.ts'
import { explainUnusableLink } from './interface-filter.ts'

/** States that the interface with this name is in a network. */
export type InterfaceNetwork = Readonly<{
  name: string
  network: Cidr
  /** Set if no interface is in the network any longer, so that it is only remembered. */
  isLost?: true
  /** When the network will be forgotten. Set while the interface itself is gone, or is a port of a bridge or bond. */
  expiresMs?: number
}>

/** Limits how many vanished networks are remembered, because router advertisements can add any number of prefixes. */
const MAX_LOST_ENTRIES = 256
/** How long the networks of an interface are remembered after it has gone. A restart of the network takes less time. */
const GONE_INTERFACE_MEMORY_MS = 20_000

/**
 * Returns the networks of the links that can use ARP once they are up. A macvlan and its parent are in the same
 * networks. A bridge without uplinks is in none, because no client arrives there.
 *
 * If a network in `previous` has vanished from all links, its entries are kept, because the carrier or the DHCP lease
 * may soon return. They expire if their interface stays away. The caller must remove the excluded links.
 */
export function listInterfaceNetworks(
  links: Iterable<Link>,
  previous: readonly InterfaceNetwork[] = [],
  nowMs = 0,
): readonly InterfaceNetwork[] {
  const usable = [...links].filter((link) => [null, 'down'].includes(explainUnusableLink(link, 'arp')))

  // A card is a link together with its macvlans.
  const cards = Map.groupBy(usable, ({ macvlanParent, index }) => macvlanParent ?? index)
  const current = [...cards.values()].flatMap((card) => {
    const networks = listAttachedNetworks(card.filter(({ isHostOnly }) => !isHostOnly))
    return networks.flatMap((network) => card.map(({ name }) => ({ name, network })))
  })

  const prefixes = new Set(current.map(({ network }) => formatCidr(network)))
  const names = new Set(usable.map(({ name }) => name))
  const lost = previous.flatMap(({ name, network, expiresMs = nowMs + GONE_INTERFACE_MEMORY_MS }) => {
    if (prefixes.has(formatCidr(network))) return []

    const entry = { name, network, isLost: true } as const
    if (names.has(name)) return [entry]
    return nowMs < expiresMs ? [{ ...entry, expiresMs }] : []
  })
  return [...current, ...lost.slice(0, MAX_LOST_ENTRIES)]
}

/**
 * Returns the interfaces on which a claim applies. A claim for 'all' is narrowed to the interfaces in the network of
 * its address and its `namedInterfaces`. It stays 'all' only if no interface is in that network, as for a routed pool.
 */
export function selectInterfaces(
  { ip, interfaces, namedInterfaces = [] }: AddressClaim,
  networks: readonly InterfaceNetwork[],
): AddressClaim['interfaces'] {
  if (interfaces !== 'all') return interfaces

  const address = parseIp(ip)
  const matches = networks.filter(({ network }) => address && isIpInCidrPrefix(network, address))
  if (matches.length === 0) return 'all'

  // As in routing, the address belongs to the most specific of nested networks.
  const longestBits = Math.max(...matches.map(({ network }) => network.prefixBits))
  const inNetwork = matches.filter(({ network }) => network.prefixBits === longestBits).map(({ name }) => name)
  return [...new Set([...inNetwork, ...namedInterfaces])].toSorted()
}

/**
 * Returns the network from which `inner` takes its addresses in `selectInterfaces`: the next wider one on another
 * interface. The election needs it, to rank the nodes in the way in which a responder ranks its interfaces.
 */
export function findOuterNetwork(networks: readonly InterfaceNetwork[], inner: Cidr): Cidr | undefined {
  const innerNames = new Set(networks.flatMap(({ name, network }) => (isSameCidr(network, inner) ? name : [])))
  const [outer] = networks
    .flatMap(({ name, network }) => (innerNames.has(name) ? [] : network))
    .filter((network) => network.prefixBits < inner.prefixBits)
    .filter((network) => isIpInCidrPrefix(network, { family: inner.family, bits: inner.first }))
    .toSorted((a, b) => b.prefixBits - a.prefixBits)
  return outer
}

/** Reports whether a result of `selectInterfaces` includes an interface. */
export function isSelected(interfaces: AddressClaim['interfaces'], name: string): boolean {
  return interfaces === 'all' || interfaces.includes(name)
}
