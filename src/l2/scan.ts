// SPDX-License-Identifier: Apache-2.0
/** Selects the links that Layer 2 may use. */
import type { NeighborProtocol } from '../lib/neighbors.ts'
import { hasVirtualMac, type Link } from '../lib/net.ts'
import type { UnusableInterface, UnusableReason } from '../lib/unusable-interface.ts'

/** A regular expression or an equivalent, which returns the position of its match in the name, or -1. */
export type NamePattern = Readonly<{ [Symbol.search](name: string): number }>

/**
 * The links, by name, that no exclude pattern matches and that have no virtual MAC address, up or down. `interfaces` of
 * an advertisement may name them.
 */
export function localLinks(links: readonly Link[], exclude: readonly NamePattern[]): Map<string, Link> {
  return new Map(links.filter((link) => checkExclusion(link, exclude) === null).map((link) => [link.name, link]))
}

function checkExclusion(link: Link, exclude: readonly NamePattern[]): UnusableReason | null {
  if (exclude.some((pattern) => link.name.search(pattern) >= 0)) return 'excluded'
  return hasVirtualMac(link) ? 'virtualMac' : null
}

/**
 * The one definition of a usable interface, for the responder and for the election. Returns why the protocol is not
 * answered on the link, or null if it is.
 *
 * The link must be an Ethernet interface that is up. For a port of a bridge, bond or VRF, the interface above it answers.
 * ARP needs no address on the link, but neighbour advertisements are sent from its link-local address.
 */
export function checkLink(
  link: Link,
  protocol: NeighborProtocol,
  exclude: readonly NamePattern[] = [],
): UnusableReason | null {
  if (link.hasMaster) return 'port'
  if (link.mac === null) return 'notEthernet'
  const exclusion = checkExclusion(link, exclude)
  if (exclusion) return exclusion
  if (link.noArp) return 'noArp'
  if (!link.up) return 'down'
  if (protocol === 'arp') return link.broadcast ? null : 'noBroadcast'
  if (!link.multicast) return 'noMulticast'
  return link.linkLocal === null ? 'noLinkLocal' : null
}

/** Whether ARP is answered on the link, unless it is excluded by name. */
export function answersArp(link: Link): boolean {
  return checkLink(link, 'arp') === null
}

/** Whether neighbour discovery is answered on the link, unless it is excluded by name. */
export function answersNdp(link: Link): boolean {
  return checkLink(link, 'ndp') === null
}

/** The links of a node, and whether its responder has a socket for the protocol on the link with a name. */
type ResponderLinks = Readonly<{
  links: readonly Link[]
  exclude: readonly NamePattern[]
  hasSocket(name: string): boolean
}>

/**
 * Returns the named interfaces on which the protocol is not answered. For 'all' it returns nothing if any interface is
 * usable, and otherwise one entry, about the interface that the user most likely expected to work.
 */
export function findUnusableInterfaces(
  protocol: NeighborProtocol,
  names: 'all' | readonly string[],
  { links, exclude, hasSocket }: ResponderLinks,
): readonly UnusableInterface[] {
  const findMaster = (link: Link | undefined) => links.find(({ index }) => index === link?.master)
  const explain = (name: string): UnusableInterface => {
    const link = links.find((one) => one.name === name)
    const reason = link ? (checkLink(link, protocol, exclude) ?? 'socketFailed') : 'missing'
    const master = findMaster(link)
    // A bond is often a port of a bridge itself.
    const replacement = [master, findMaster(master)].find((one) => one && hasSocket(one.name))?.name ?? ''
    return { protocol, name, reason, master: master?.name ?? '', replacement, isNodeWide: names === 'all' }
  }
  if (names !== 'all') return names.filter((name) => !hasSocket(name)).map(explain)
  if (links.some(({ name }) => hasSocket(name))) return []
  const ethernet = links.filter(({ name, mac }) => mac !== null && name !== 'lo')
  return [explain((ethernet.find(({ addresses }) => addresses.length > 0) ?? ethernet[0])?.name ?? '')]
}

/** Whether clients can reach this node by the link now: it has a carrier, and ARP is answered on it. */
export function isPlugged(link: Link): boolean {
  return link.carrier && answersArp(link)
}
