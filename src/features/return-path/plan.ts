// SPDX-License-Identifier: Apache-2.0
/**
 * Decides on which interface a node finds the gateway of a pool (spec.gateways), and by which method it sends replies
 * there. See docs/dev/design/packet-rules.md#return-path.
 */
import type { ConfigModel } from '../../model/config/config-model.ts'
import { doesPoolOverlapNetwork, type Pool } from '../../model/pool/pool.ts'
import { formatIp, type Ip, type IpFamily, isSameIp } from '../../net/ip.ts'
import { type Link, listAttachedNetworks, type RouteEgress } from '../../net/links.ts'
import { findOnLinkInterface } from '../../net/on-link.ts'
import { type Cidr, isLinkLocal } from '../../net/prefix.ts'

/** A gateway and the pools that name it. */
export type PoolGateway = Readonly<{ ip: Ip; pools: readonly Pool[] }>

/**
 * The interfaces on which a gateway may be, most likely first. If `isOnLink` is true, the routing table has determined
 * the only interface. Otherwise the node has no address in the gateway's network, and only an ARP or NDP reply can
 * tell.
 */
export type GatewayPlacement = Readonly<{ isOnLink: boolean; links: readonly Link[] }>

export type GatewayPlacementInput = Readonly<{
  node: string
  l2ByPool: ConfigModel['l2ByPool']
  links: readonly Link[]
  /** Returns whether the speaker can announce addresses of the gateway's family on an interface. */
  canAnnounceOn(link: Link): boolean
}>

export type ReturnPathMethodInput = Readonly<{
  link: Link
  isOnLink: boolean
  /** Whether the interface has a strict IPv4 reverse-path filter. */
  isStrict: boolean
  /** Whether the kernel has the nftables expression `dup` for the gateway's family. */
  hasDup: boolean
  /** Whether BGP announces a pool of the gateway. Clients on the gateway's link then send through the gateway too. */
  hasBgpPool: boolean
  defaultRoute: RouteEgress | null
  /** The node's interfaces, without those of Pods. */
  links: readonly Link[]
}>

/** Limits the probes of one round on a node whose Pod interfaces match no exclude pattern. */
const MAX_CANDIDATE_LINKS = 16

/** Returns the distinct gateways of the pools, by their address in canonical text form. */
export function listPoolGateways(pools: readonly Pool[]): ReadonlyMap<string, PoolGateway> {
  const gateways = new Map<string, PoolGateway>()
  for (const pool of pools) {
    for (const ip of Object.values(pool.gateways)) {
      const address = formatIp(ip)
      const earlierPools = gateways.get(address)?.pools ?? []
      gateways.set(address, { ip, pools: [...earlierPools, pool] })
    }
  }
  return gateways
}

/**
 * Returns the interfaces on which a node looks for a gateway. There are none if it cannot be on any link of the node.
 */
export function placeGateway(gateway: PoolGateway, input: GatewayPlacementInput): GatewayPlacement {
  const { links } = input
  const address = formatIp(gateway.ip)
  const hasGatewayAddress = (link: Link) =>
    link.linkLocal === address || link.addresses.some((assigned) => assigned.address === address)
  const isGatewayThisNode = links.some(hasGatewayAddress)
  if (isGatewayThisNode) return { isOnLink: false, links: [] }

  const onLink = findAttachedLink(gateway, links)
  return onLink ? { isOnLink: true, links: [onLink] } : { isOnLink: false, links: listCandidateLinks(gateway, input) }
}

/** An IPv6 link-local address is on-link everywhere, so the network of the pool selects its interface. */
function findAttachedLink({ ip, pools }: PoolGateway, links: readonly Link[]): Link | undefined {
  if (!isLinkLocal(ip)) return findOnLinkInterface(ip, links)?.link

  const isPoolNetwork = (network: Cidr) =>
    network.family === 'ipv6' && pools.some((pool) => doesPoolOverlapNetwork(pool, network))
  return links.find((link) => listAttachedNetworks([link]).some(isPoolNetwork))
}

/**
 * Returns the interfaces on which the pools are announced. An interface that belongs to another network counts only if
 * an L2Advertisement names it, because an ARP reply there would prove nothing. A Linux router answers ARP for all its
 * addresses on every interface, and a router with proxy ARP answers for every address that it can route.
 */
function listCandidateLinks({ ip, pools }: PoolGateway, input: GatewayPlacementInput): readonly Link[] {
  const poolAds = pools.flatMap(({ name }) => input.l2ByPool.get(name) ?? [])
  const adsOfNode = poolAds.filter(({ nodes }) => nodes.has(input.node))
  // A node that no advertisement selects any longer still sends the replies of forwarded connections.
  const ads = adsOfNode.length > 0 ? adsOfNode : poolAds

  const isAdvertised = (link: Link) =>
    ads.some(({ interfaces }) => {
      const namesInterfaces = interfaces.length > 0
      return namesInterfaces ? interfaces.includes(link.name) : !hasAddress(link, ip.family)
    })

  // Interfaces without any address come first, and those in another network of the gateway's family come last. Within
  // a rank, older interfaces come first, because those of Pods are created last.
  const rank = (link: Link) => {
    if (hasAddress(link, ip.family)) return 2
    return link.addresses.length > 0 ? 1 : 0
  }
  return input.links
    .filter((link) => isAdvertised(link) && input.canAnnounceOn(link))
    .toSorted((a, b) => rank(a) - rank(b) || a.index - b.index)
    .slice(0, MAX_CANDIDATE_LINKS)
}

function hasAddress({ addresses }: Link, family: IpFamily): boolean {
  return addresses.some(({ address }) => address.includes(':') === (family === 'ipv6'))
}

/**
 * Returns how replies are sent to the gateway, or null if the routing table sends them there already.
 *
 * The method `duplicate` is preferred because it changes nothing outside nftables. But `duplicate` acts after routing,
 * so it has three requirements. The node must accept the request, the node must have some route for the reply, and the
 * routing table must lead to the gateway.
 */
export function chooseReturnPathMethod(
  gateway: Ip,
  { link, isOnLink, isStrict, hasDup, hasBgpPool, defaultRoute, links }: ReturnPathMethodInput,
): 'duplicate' | 'policyRouting' | null {
  if (!isOnLink || !defaultRoute) return 'policyRouting'

  const isDefaultGateway =
    defaultRoute.link === link.name && defaultRoute.gateway && isSameIp(defaultRoute.gateway, gateway)
  // Clients in another network of the node may come through the gateway too, and would get their replies directly.
  const otherNetworks = listAttachedNetworks(links.filter(({ name }) => name !== link.name))
  const isOnlyPath = isDefaultGateway && !otherNetworks.some(({ family }) => family === gateway.family)

  // With a BGP pool, the same goes for the clients on the gateway's own link.
  if (isOnlyPath && !hasBgpPool) return null

  // A strict reverse-path filter drops a request if the route back to its client leads through another interface.
  const mayDropRequests = isStrict && gateway.family === 'ipv4' && !isOnlyPath
  const canDuplicate = hasDup && !isLinkLocal(gateway) && !mayDropRequests
  return canDuplicate ? 'duplicate' : 'policyRouting'
}
