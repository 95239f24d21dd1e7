// SPDX-License-Identifier: Apache-2.0
/** Selects the network interfaces that layer 2 mode may use. */

import type { UnusableInterface, UnusableInterfaceReason } from '../lib/unusable-interface.ts'
import { hasVirtualMac, type Link } from '../net/links.ts'
import type { NeighborProtocol } from '../net/neighbor-fast-path.ts'

/** A predicate on interface names, such as a regular expression. */
export type InterfaceNamePattern = Readonly<{ test(name: string): boolean }>

/**
 * Returns, by name, the links that match no exclude pattern and have no virtual MAC address, whether they are up or
 * down. These are the links that `spec.interfaces` of an L2Advertisement may name.
 */
export function filterExcludedLinks(
  links: readonly Link[],
  exclude: readonly InterfaceNamePattern[],
): Map<string, Link> {
  return new Map(links.filter((link) => checkExclusion(link, exclude) === null).map((link) => [link.name, link]))
}

function checkExclusion(link: Link, exclude: readonly InterfaceNamePattern[]): UnusableInterfaceReason | null {
  if (exclude.some((pattern) => pattern.test(link.name))) return 'excluded'
  return hasVirtualMac(link) ? 'virtualMac' : null
}

/**
 * Checks whether ARP or NDP can be answered on a link. Returns the reason why not, or null if it can. Both the
 * responder and the election use this definition of a usable interface.
 *
 * The link must be an Ethernet interface that is up. For a port of a bridge or bond, the master interface replies
 * instead. A VRF device has no link layer, so its members reply themselves. ARP needs no address on the link. NDP needs
 * a link-local address, because neighbor advertisements are sent from that address.
 */
export function explainUnusableLink(
  link: Link,
  protocol: NeighborProtocol,
  exclude: readonly InterfaceNamePattern[] = [],
): UnusableInterfaceReason | null {
  if (link.hasMaster && !link.isVrfMember) return 'port'
  if (link.mac === null) return 'notEthernet'
  const exclusion = checkExclusion(link, exclude)
  if (exclusion) return exclusion
  if (link.noArp) return 'noArp'
  if (!link.up) return 'down'
  if (protocol === 'arp') return link.broadcast ? null : 'noBroadcast'
  if (!link.multicast) return 'noMulticast'
  return link.linkLocal === null ? 'noLinkLocal' : null
}

/**
 * Returns whether ARP can be answered on a network interface, regardless of whether its name matches an exclude
 * pattern.
 */
export function supportsArp(link: Link): boolean {
  return explainUnusableLink(link, 'arp') === null
}

/**
 * Returns whether NDP can be answered on a network interface, regardless of whether its name matches an exclude
 * pattern.
 */
export function supportsNdp(link: Link): boolean {
  return explainUnusableLink(link, 'ndp') === null
}

/** The links of a node, the exclude patterns, and a test for whether the responder has a socket on a named link. */
type ResponderLinks = Readonly<{
  links: readonly Link[]
  exclude: readonly InterfaceNamePattern[]
  hasSocket(name: string): boolean
}>

/**
 * Returns the named interfaces on which this node cannot answer ARP or NDP. If `names` is 'all', the result is empty as
 * long as any interface is usable. If none is usable, the result has one entry, for the interface that the user most
 * likely expected to work.
 */
export function findUnusableInterfaces(
  protocol: NeighborProtocol,
  names: 'all' | readonly string[],
  { links, exclude, hasSocket }: ResponderLinks,
): readonly UnusableInterface[] {
  const findMaster = (link: Link | undefined) => links.find(({ index }) => index === link?.master)

  const explain = (name: string): UnusableInterface => {
    const link = links.find((candidate) => candidate.name === name)
    // Only interfaces without a socket are explained. If the link itself is usable, opening its socket has failed.
    const reason = link ? (explainUnusableLink(link, protocol, exclude) ?? 'socketFailed') : 'missing'

    // For a port of a bond or bridge, suggest the master interface that answers in its place. A bond is often a port of
    // a bridge itself, so the master's master is considered too.
    const master = findMaster(link)
    const masters = [master, findMaster(master)]
    const replacement = masters.find((candidate) => candidate && hasSocket(candidate.name))?.name ?? ''
    return { protocol, name, reason, master: master?.name ?? '', replacement, isNodeWide: names === 'all' }
  }

  if (names !== 'all') return names.filter((name) => !hasSocket(name)).map(explain)

  const isAnyLinkUsable = links.some(({ name }) => hasSocket(name))
  if (isAnyLinkUsable) return []

  const ethernetLinks = links.filter(({ name, mac }) => mac !== null && name !== 'lo')
  const likelyIntended = ethernetLinks.find(({ addresses }) => addresses.length > 0) ?? ethernetLinks[0]
  return [explain(likelyIntended?.name ?? '')]
}

/** Returns whether clients can currently reach this node over a link, which requires carrier and ARP support. */
export function isUsableWithCarrier(link: Link): boolean {
  return link.carrier && supportsArp(link)
}
