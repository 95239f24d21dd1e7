// SPDX-License-Identifier: Apache-2.0
/** Selects the local addresses of a BGP session: source address, next hops and router ID. Performs no I/O. */
import { crc32 } from 'node:zlib'
import type { NextHopAddresses } from '../../bgp/outbound-attributes.ts'
import type { Node } from '../../model/node/node.ts'
import type { Peer } from '../../model/peer/peer.ts'
import { formatIp, type Ip, type IpFamily, parseIp } from '../../net/ip.ts'
import type { KernelRoute, Link } from '../../net/links.ts'
import { findOnLinkInterface } from '../../net/on-link.ts'
import { isLoopback } from '../../net/prefix.ts'

/**
 * Returns the links that can lead to a BGP peer. For a peer in a VRF, these are the VRF device and its members.
 * Otherwise they are all links, those without a master first, because separate networks may use the same addresses.
 */
export function listLinksTowardPeer({ vrf }: Pick<Peer, 'vrf'>, links: readonly Link[]): readonly Link[] {
  if (vrf === null) {
    return [...links.filter(({ hasMaster }) => !hasMaster), ...links.filter(({ hasMaster }) => hasMaster)]
  }
  const device = links.find(({ name }) => name === vrf)
  return device ? links.filter((link) => link === device || link.master === device.index) : []
}

/** Returns whether the address is assigned to one of the links. A link with 127.0.0.1 has all of 127.0.0.0/8. */
export function isAddressAssignedToLinks(ip: Ip, links: readonly Link[]): boolean {
  const text = ip.family === 'ipv4' && isLoopback(ip) ? '127.0.0.1' : formatIp(ip)
  return links.some(
    ({ addresses, linkLocal }) => linkLocal === text || addresses.some(({ address }) => address === text),
  )
}

/** Returns whether a BGP peer is a daemon on this node, which passes the routes on to the routers. */
export function isLocalPeer(peer: Pick<Peer, 'address' | 'vrf'>, links: readonly Link[]): boolean {
  return peer.address !== null && isAddressAssignedToLinks(peer.address, listLinksTowardPeer(peer, links))
}

/** Returns the addresses that were assigned to a link in `before` and to none in `now`. */
export function listRemovedAddresses(before: readonly Link[], now: readonly Link[]): ReadonlySet<string> {
  return collectAddresses(before).difference(collectAddresses(now))
}

function collectAddresses(links: readonly Link[]): Set<string> {
  const collected = new Set<string>()
  for (const { addresses, linkLocal } of links) {
    for (const { address } of addresses) collected.add(address)
    if (linkLocal !== null) collected.add(linkLocal)
  }
  return collected
}

/**
 * Returns the BGP next hops for a session whose local address is `local` (optionally with a zone): that address, the
 * first address of the other family on the same link, and the link-local address if the peer is on that link (RFC 2545
 * §3). `route` is the kernel's route to the peer.
 */
export function selectNextHops(
  peer: Peer,
  local: string,
  { links: allLinks, route }: Readonly<{ links: readonly Link[]; route: KernelRoute | null }>,
): NextHopAddresses {
  const [localAddress = ''] = local.split('%')
  const localIp = parseIp(localAddress)

  // An unnumbered peer names its link. For any other peer, the session's link is the one that has the local address.
  const links = listLinksTowardPeer(peer, allLinks)
  const linkWithAddress = localIp && findLinkWithAddress(localIp, links)
  const link = peer.interface === null ? linkWithAddress : links.find(({ name }) => name === peer.interface)

  // A link-local address has its own field in the result, so it does not serve as the global IPv6 next hop.
  const isLocalAddressLinkLocal = localAddress === link?.linkLocal
  const selectByFamily = (family: IpFamily): Ip | null => {
    if (localIp?.family === family && !isLocalAddressLinkLocal) return localIp
    return link ? findFirstAddress(family, link) : null
  }

  const isUnnumbered = peer.address === null
  const isOnLink = isUnnumbered || (route?.isOnLink === true && route.link === link?.name)
  return {
    ipv4: selectByFamily('ipv4'),
    ipv6: selectByFamily('ipv6'),
    linkLocal: isOnLink ? selectLinkLocal(localIp, link) : null,
  }
}

/** Returns the link-local next hop, or null for an IPv4 session, which does not need one. */
function selectLinkLocal(localIp: Ip | undefined, link: Link | undefined): Ip | null {
  if (localIp?.family !== 'ipv6' || !link) return null
  if (link.linkLocal === null) return null
  return parseIp(link.linkLocal) ?? null
}

/**
 * Returns the BGP router ID for a peer (RFC 4271 §4.2, RFC 6286), in MetalLB's order of preference: the configured ID,
 * the session's local IPv4 address, an IPv4 address of the session's link, an IPv4 address of the Node, and finally a
 * CRC-32 of the node name. `node.known` is the Node object, if it exists. Never returns 0, which is not a valid ID.
 */
export function selectRouterId(
  peer: Peer,
  node: Readonly<{ name: string; known: Node | undefined }>,
  allLinks: readonly Link[],
): number {
  const links = listLinksTowardPeer(peer, allLinks)
  const link = findSessionLink(peer, links)
  // Without a sourceAddress, an IPv4 session uses this node's address in the peer's subnet.
  const onLinkAddress = peer.address?.family === 'ipv4' ? findOnLinkInterface(peer.address, links)?.localIp : undefined

  const candidates = [
    peer.routerId,
    peer.sourceAddress,
    onLinkAddress,
    link && findFirstAddress('ipv4', link),
    node.known?.addresses.find(({ family }) => family === 'ipv4'),
  ]
  const found = candidates.find((ip) => ip?.family === 'ipv4')
  if (found) return Number(found.bits)

  // As in MetalLB, the checksum is written in little-endian order and read in network order, which reverses its bytes.
  const checksum = Buffer.alloc(4)
  checksum.writeUInt32LE(crc32(node.name))
  return checksum.readUInt32BE() || 1
}

/** Returns the link that a session with the peer uses, judging by the configuration and the addresses of the links. */
function findSessionLink(peer: Peer, links: readonly Link[]): Link | undefined {
  const { address, sourceAddress } = peer
  if (address === null) return links.find(({ name }) => name === peer.interface)

  const sourceLink = sourceAddress && findLinkWithAddress(sourceAddress, links)
  return sourceLink ?? findOnLinkInterface(sourceAddress ?? address, links)?.link
}

function findLinkWithAddress(ip: Ip, links: readonly Link[]): Link | undefined {
  return links.find((link) => isAddressAssignedToLinks(ip, [link]))
}

function findFirstAddress(family: IpFamily, { addresses }: Link): Ip | null {
  for (const { address } of addresses) {
    const ip = parseIp(address)
    if (ip?.family === family) return ip
  }
  return null
}
