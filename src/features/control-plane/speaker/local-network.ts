// SPDX-License-Identifier: Apache-2.0
/** Finds the interface on which this node announces the VIP, and the address by which the other nodes know it. */
import { explainUnusableLink } from '../../../l2/interface-filter.ts'
import type { ControlPlaneSettings } from '../../../model/node/control-plane.ts'
import { formatIp, type Ip } from '../../../net/ip.ts'
import { type Link, listAttachedNetworks } from '../../../net/links.ts'
import { findOnLinkInterface } from '../../../net/on-link.ts'
import { type Cidr, convertCidrToRange, formatCidr, isIpInCidrPrefix } from '../../../net/prefix.ts'

/** `network` is the longest prefix of `link` that contains the VIP. */
export type LocalNetwork = Readonly<{ link: Link; network: Cidr; localIp: Ip }>
export type LocalNetworkResult = (Readonly<{ ok: true }> & LocalNetwork) | Readonly<{ ok: false; message: string }>

/**
 * kube-proxy in IPVS mode puts every externalIP on this interface, so a tenant could add the VIP or a peer's address.
 */
const IPVS_INTERFACE = 'kube-ipvs0'
const MAX_LISTED_NETWORKS = 8

/**
 * Returns this node's place in the network of the VIP. The VIP itself does not count as an address of the node, since
 * keepalived or kube-vip may still have it on an interface.
 */
export function findLocalNetwork(
  { address: vip, peers }: Pick<ControlPlaneSettings, 'address' | 'peers'>,
  allLinks: readonly Link[],
): LocalNetworkResult {
  const links = omitVip(vip, allLinks)
  const ownIpInPeers = peers.find((peer) => links.some((link) => hasAddress(link, formatIp(peer))))

  const ethernet = listEthernetLinks(links, ownIpInPeers)
  const match = findOnLinkInterface(vip, ethernet)
  const network = match && findLongestPrefix(vip, match.link)
  if (!match || !network) return { ok: false, message: describeMissingNetwork(vip, ethernet) }

  if (isReservedAddress(vip, network)) {
    const message = `The VIP ${formatIp(vip)} is reserved in the network ${formatCidr(network)} of ${match.link.name}. Set --address to a host address.`
    return { ok: false, message }
  }

  // The other nodes know this node by its address in --peers. A node that is not listed there uses its address in the
  // network of a peer, or else its address in the network of the VIP.
  const [ipInPeerNetwork] = peers.flatMap((peer) => findOnLinkInterface(peer, ethernet)?.localIp ?? [])
  const localIp = ownIpInPeers ?? ipInPeerNetwork ?? match.localIp
  return { ok: true, link: match.link, network, localIp }
}

/** Returns the links without the VIP, and without kube-proxy's interface. */
function omitVip(vip: Ip, links: readonly Link[]): readonly Link[] {
  const text = formatIp(vip)
  return links
    .filter(({ name }) => name !== IPVS_INTERFACE)
    .map((link) => ({ ...link, addresses: link.addresses.filter(({ address }) => address !== text) }))
}

/** Returns the links that can use ARP once they are up. The one with this node's address in --peers comes first. */
function listEthernetLinks(links: readonly Link[], listedIp: Ip | undefined): readonly Link[] {
  const isListed = (link: Link) => listedIp !== undefined && hasAddress(link, formatIp(listedIp))
  const usable = links.filter((link) => {
    const obstacle = explainUnusableLink(link, 'arp')
    return !obstacle || obstacle === 'down'
  })

  return [...usable.filter(isListed), ...usable.filter((link) => !isListed(link))]
}

function findLongestPrefix(ip: Ip, link: Link): Cidr | undefined {
  return listAttachedNetworks([link])
    .filter((network) => isIpInCidrPrefix(network, ip))
    .toSorted((a, b) => b.prefixBits - a.prefixBits)[0]
}

/**
 * Reports whether an address is the network or the IPv4 broadcast address. A point-to-point link has neither (RFC
 * 3021).
 */
function isReservedAddress({ family, bits }: Ip, network: Cidr): boolean {
  const { first, last } = convertCidrToRange(network)
  const hasMoreThanTwoAddresses = last - first > 1n
  const isBroadcast = family === 'ipv4' && bits === last
  return hasMoreThanTwoAddresses && (bits === first || isBroadcast)
}

/**
 * Returns whether the node should use the address `current` instead of `bound`, to which its sockets and rules refer.
 * The node should switch if it no longer has `bound`. It should also switch if `current` is its address in --peers,
 * which can appear late during a boot.
 */
export function shouldRebind(
  { bound, current }: Readonly<{ bound: Ip; current: Ip }>,
  peers: readonly Ip[],
  links: readonly Link[],
): boolean {
  if (current.bits === bound.bits) return false
  return peers.some(({ bits }) => bits === current.bits) || !links.some((link) => hasAddress(link, formatIp(bound)))
}

/** Returns the name of the interface of this node that has the VIP, or null. */
export function findInterfaceWithVip(vip: Ip, links: readonly Link[]): string | null {
  const text = formatIp(vip)
  return links.find((link) => link.name !== IPVS_INTERFACE && hasAddress(link, text))?.name ?? null
}

function hasAddress({ addresses }: Link, text: string): boolean {
  return addresses.some(({ address }) => address === text)
}

/**
 * Explains why none of the links leads to the VIP. Either no link is in the VIP's network, or a link is in that network
 * but does not work.
 */
function describeMissingNetwork(vip: Ip, links: readonly Link[]): string {
  const addressedLinks = links.filter((link) => link.addresses.length > 0)
  const linkInVipNetwork = addressedLinks.find((link) =>
    listAttachedNetworks([link]).some((network) => isIpInCidrPrefix(network, vip)),
  )
  if (linkInVipNetwork) {
    return `The interface ${linkInVipNetwork.name} is in the network of the VIP ${formatIp(vip)}, but is down or has no route to it. Check "ip link" and "ip route".`
  }

  const networks = addressedLinks.flatMap((link) =>
    listAttachedNetworks([link])
      .filter(({ family }) => family === vip.family)
      .map((network) => `${formatCidr(network)} on ${link.name}`),
  )
  const known = networks.slice(0, MAX_LISTED_NETWORKS).join(', ') || 'none in this IP family'
  return `The VIP ${formatIp(vip)} is in no Ethernet network of this node (its networks: ${known}). Set --address to an unused address in a network that all control-plane nodes share.`
}
