// SPDX-License-Identifier: Apache-2.0
/** Determines which of this node's addresses a peer sees: source, next hops, router ID. Pure. */
import { crc32 } from 'node:zlib'
import type { OwnAddresses } from '../../../bgp/attributes.ts'
import { type Family, formatIp, type Ip, parseIp } from '../../../lib/ip.ts'
import type { KernelRoute, Link } from '../../../lib/net.ts'
import { onLink } from '../../../lib/on-link.ts'
import type { Node } from '../../../model/node.ts'
import type { Peer } from '../../../model/peer.ts'

/**
 * The links that lead to the peer. With a VRF these are its own device and its members. Otherwise these are all links,
 * first those without a master, since two networks that are separate may use the same addresses.
 */
export function linksFor({ vrf }: Pick<Peer, 'vrf'>, links: readonly Link[]): readonly Link[] {
  if (vrf === null)
    return [...links.filter(({ hasMaster }) => !hasMaster), ...links.filter(({ hasMaster }) => hasMaster)]
  const device = links.find(({ name }) => name === vrf)
  return device ? links.filter((link) => link === device || link.master === device.index) : []
}

/** Whether a link of this machine has the address. */
export function hasAddress(ip: Ip, links: readonly Link[]): boolean {
  const text = formatIp(ip)
  return links.some(({ addresses, linkLocal }) => linkLocal === text || addresses.some((one) => one.address === text))
}

/** The addresses that a link had `before`, and none has `now`. */
export function lostAddresses(before: readonly Link[], now: readonly Link[]): ReadonlySet<string> {
  return addressesOf(before).difference(addressesOf(now))
}

function addressesOf(links: readonly Link[]): Set<string> {
  return new Set(
    links.flatMap(({ addresses, linkLocal }) => addresses.map((one) => one.address).concat(linkLocal ?? [])),
  )
}

/**
 * The next hops of a session from `local` (which may have a scope): that address, the first one of the other family on
 * the same link, and the link-local one if the peer is on the link as well (RFC 2545 §3). `route` leads to the peer.
 */
export function ownAddresses(
  peer: Peer,
  local: string,
  { links: all, route }: Readonly<{ links: readonly Link[]; route: KernelRoute | null }>,
): OwnAddresses {
  const links = linksFor(peer, all)
  const [text = ''] = local.split('%')
  const own = parseIp(text)
  const link = links.find(
    ({ addresses, linkLocal }) => linkLocal === text || addresses.some((one) => one.address === text),
  )
  const named = peer.interface === null ? link : links.find(({ name }) => name === peer.interface)
  const of = (family: Family): Ip | null => {
    if (own?.family === family && text !== named?.linkLocal) return own
    return named ? firstOf(family, named) : null
  }
  const isOnLink = peer.address === null || (route?.isOnLink === true && route.link === named?.name)
  return { ipv4: of('ipv4'), ipv6: of('ipv6'), linkLocal: isOnLink ? linkLocalFor(own, named) : null }
}

/** Null for an IPv4 session, which does not need one. */
function linkLocalFor(own: Ip | undefined, link: Link | undefined): Ip | null {
  if (own?.family !== 'ipv6' || !link) return null
  return link.linkLocal !== null ? (parseIp(link.linkLocal) ?? null) : null
}

/**
 * The router ID of this node for the peer (RFC 4271 §4.2, RFC 6286), found as in MetalLB: the configured one; else the
 * session's own IPv4 address; else one of the session's link; else one of the Node; else a checksum of the Node's name.
 * Never 0.
 */
export function routerIdOf(
  peer: Peer,
  node: Readonly<{ name: string; known: Node | undefined }>,
  all: readonly Link[],
): number {
  const links = linksFor(peer, all)
  const link =
    peer.address === null
      ? links.find(({ name }) => name === peer.interface)
      : (links.find((one) => peer.sourceAddress && hasAddress(peer.sourceAddress, [one])) ??
        onLink(peer.sourceAddress ?? peer.address, links)?.link)
  const near = peer.address?.family === 'ipv4' ? onLink(peer.address, links)?.own : undefined
  const candidates = [
    peer.routerId,
    peer.sourceAddress,
    near,
    link && firstOf('ipv4', link),
    node.known?.addresses.find(({ family }) => family === 'ipv4'),
  ]
  const found = candidates.find((ip) => ip?.family === 'ipv4')
  if (found) return Number(found.bits)
  const sum = Buffer.alloc(4)
  sum.writeUInt32LE(crc32(node.name))
  return sum.readUInt32BE() || 1
}

function firstOf(family: Family, { addresses }: Link): Ip | null {
  for (const { address } of addresses) {
    const ip = parseIp(address)
    if (ip?.family === family) return ip
  }
  return null
}
