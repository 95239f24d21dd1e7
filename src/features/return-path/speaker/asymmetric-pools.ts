// SPDX-License-Identifier: Apache-2.0
/**
 * Finds the pools without a gateway whose requests arrive on another interface than the one by which the replies leave.
 *
 * The kernel routes a reply before kube-proxy's NAT restores the Service's address as its source. So the default route
 * decides, and an `ip rule` for the addresses of the pool or of the interface does not match.
 */

import { supportsArp } from '../../../l2/interface-filter.ts'
import type { ConfigModel } from '../../../model/config/config-model.ts'
import { formatList } from '../../../model/message-format.ts'
import { getPeerFamily, type Peer } from '../../../model/peer/peer.ts'
import type { Pool } from '../../../model/pool/pool.ts'
import { describeUnusableGateway } from '../../../model/pool/pool-gateways.ts'
import { IP_FAMILY_NAMES, type Ip, type IpFamily, isSameIp, parseIp } from '../../../net/ip.ts'
import {
  type DefaultNextHop,
  type KernelRoute,
  type Link,
  listAttachedNetworks,
  selectMainNextHops,
} from '../../../net/links.ts'
import { type Cidr, convertCidrToRange, doRangesOverlap, type IpRange } from '../../../net/prefix.ts'
import { doesAdvertisementTargetPeer, supportsFamily } from '../../../plan/bgp-routes.ts'
import { formatGatewayPatch, formatSuggestedGateway, type SuggestedGateway } from '../gateway-patch.ts'

/** What the kernel knows about the routes of this node. */
export type NodeRouting = Readonly<{
  /** Empty if the routing tables cannot be read. */
  defaultRoutes: readonly DefaultNextHop[]
  lookUpPeer(peer: Peer): KernelRoute | null
  /** Returns whether a route other than a default route leads through a gateway on the link. */
  hasSpecificGatewayRoute(link: string, family: IpFamily): boolean
}>

export type AsymmetryInput = Readonly<{
  node: string
  model: ConfigModel
  /** The links that Layer 2 may use. */
  links: readonly Link[]
  routing: NodeRouting
}>

/** How the requests for some addresses of a pool arrive. `peer` is set if a BGP peer sends them. */
type Ingress = Readonly<{ link: Link; peer?: Readonly<{ name: string; onLinkAddress: Ip | null }> }>

/**
 * The asymmetric path of one family of a pool. `ip` is the router on the ingress interface, if exactly one is known.
 */
type AsymmetricPath = SuggestedGateway &
  Readonly<{
    ingress: Ingress
    /** The interface of the default route. */
    egress: string
    /**
     * Whether the replies to all clients are known to leave by `egress`. If false, the clients that actually exist may
     * all be unaffected.
     */
    affectsAllClients: boolean
    /** Whether the administrator has tried policy routing by the source address. */
    hasSourceRule: boolean
  }>

export type AsymmetricPool = Readonly<{ pool: Pool; paths: readonly AsymmetricPath[] }>

/** Maximum number of pools in one message and command. After the command has run, the next ones are reported. */
const MAX_DESCRIBED_POOLS = 3
/**
 * Minimum length of the source prefix of an `ip rule` that is taken to be meant for a pool. Such a prefix may be
 * slightly wider than the pool. A much wider prefix, such as a whole private range, may include the Pods.
 */
const MIN_POOL_RULE_PREFIX_BITS = { ipv4: 20, ipv6: 56 } as const

/** Returns the pools with an asymmetric path on this node, each with at most one path per family. */
export function findAsymmetricPools(input: AsymmetryInput): readonly AsymmetricPool[] {
  const links = input.links.filter((link) => supportsArp(link) && link.carrier && !link.isVrfMember)
  const networks = new Map(links.map((link) => [link, listAttachedNetworks([link]).map(convertCidrToRange)]))
  const context = { ...input, links, networks }

  return input.model.pools.flatMap((pool) => {
    const paths = new Map<IpFamily, AsymmetricPath>()
    for (const { range } of pool.blocks) {
      if (pool.gateways[range.family] || paths.has(range.family)) continue
      const path = findPath(pool, range, context)
      if (path) paths.set(range.family, path)
    }
    return paths.size === 0 ? [] : { pool, paths: [...paths.values()] }
  })
}

type Context = AsymmetryInput & Readonly<{ networks: ReadonlyMap<Link, readonly IpRange[]> }>

/**
 * Returns the asymmetric path of the addresses in `range`, or null if there is none or it cannot be proven. A path is
 * asymmetric if the requests arrive only on interfaces (ingresses) other than those of the default route (egresses).
 */
function findPath(pool: Pool, range: IpRange, context: Context): AsymmetricPath | null {
  const { model, links, networks, routing } = context
  const { family } = range
  const defaultRoutes = routing.defaultRoutes.filter((route) => route.family === family)
  const egressNames = listEgressLinks(defaultRoutes)
  const [egress] = egressNames
  if (egress === undefined) return null

  const attached = links.filter((link) => networks.get(link)?.some((network) => doRangesOverlap(network, range)))
  const isPoolInEgressNetwork = attached.some(({ name }) => egressNames.includes(name))
  if (isPoolInEgressNetwork) return null

  // A candidate is null if the link to its BGP peer cannot be checked.
  const candidates = [...listL2Ingresses(pool, attached, context), ...listBgpIngresses(pool, family, context)]
  const ingresses = candidates.filter((candidate) => candidate !== null)
  const [ingress] = ingresses
  if (!ingress) return null

  // Clients can use any of the paths, so nothing is reported if one path is symmetric or cannot be checked.
  const hasUnknownIngress = candidates.includes(null)
  const hasSymmetricPath = ingresses.some(({ link }) => egressNames.includes(link.name))
  if (hasUnknownIngress || hasSymmetricPath) return null

  // An `ip rule` may select a default route through an ingress. Replies still have the Pod's address when they are
  // routed, so such a rule may already solve the problem if it matches the addresses of Pods.
  const ingressRoutes = defaultRoutes.filter((route) => ingresses.some(({ link }) => link.name === route.link))
  const ruleSources = ingressRoutes
    .filter((route) => !isAgentRoute(route, model))
    .flatMap((route) => route.ruleSources ?? [])
  const localRanges = [range, ...(networks.get(ingress.link) ?? [])]
  if (ruleSources.some((source) => mayMatchPods(source, localRanges))) return null

  // Some clients get their replies through the ingress anyway. With a BGP peer, these are the clients to which a
  // specific route leads. With Layer 2, they are the clients in the network of the ingress.
  const hasRouteToSomeClients = ingress.peer
    ? ingresses.some(({ link }) => routing.hasSpecificGatewayRoute(link.name, family))
    : ingresses.some(({ link }) => hasAddress(link, family))
  // A source rule does work with a data plane that reverses the NAT before routing, so its failure is not certain.
  const hasSourceRule = ruleSources.length > 0
  const affectsAllClients = !hasRouteToSomeClients && !hasSourceRule

  const routers = [...ingressRoutes.map(({ gateway }) => gateway), ...ingresses.map(({ peer }) => peer?.onLinkAddress)]
  return { family, ip: selectRouter(routers, family), ingress, egress, affectsAllClients, hasSourceRule }
}

/** Returns the interfaces of the main table's default routes with the lowest metric. */
function listEgressLinks(routes: readonly DefaultNextHop[]): readonly string[] {
  const main = routes.filter(({ ruleSources }) => ruleSources === null)
  return main.filter(({ metric }) => main.every((other) => other.metric >= metric)).map(({ link }) => link)
}

/** The nftables agent adds routes through the gateways of other pools, which do not apply to a pool without one. */
function isAgentRoute({ family, gateway }: DefaultNextHop, { pools }: ConfigModel): boolean {
  if (!gateway) return false
  return pools.some((pool) => {
    const poolGateway = pool.gateways[family]
    return poolGateway && isSameIp(poolGateway, gateway)
  })
}

/** Returns whether an `ip rule` with this source prefix may match packets that do not come from the `local` ranges. */
function mayMatchPods(source: Cidr | null, local: readonly IpRange[]): boolean {
  if (!source) return true
  const range = convertCidrToRange(source)
  const isWide = source.prefixBits < MIN_POOL_RULE_PREFIX_BITS[source.family]
  return isWide || !local.some((localRange) => doRangesOverlap(localRange, range))
}

function hasAddress({ addresses }: Link, family: IpFamily): boolean {
  return addresses.some(({ address }) => parseIp(address)?.family === family)
}

/** Returns the only one of the observed addresses that can be a gateway, or null if there are none or several. */
function selectRouter(observed: readonly (Ip | null | undefined)[], family: IpFamily): Ip | null {
  const usable = observed.flatMap((ip) => (ip?.family === family && describeUnusableGateway(ip) === null ? ip : []))
  const [first] = usable
  return first && usable.every((ip) => isSameIp(ip, first)) ? first : null
}

/**
 * Lists the links on which Layer 2 attracts requests. `attached` has the links whose networks contain the addresses.
 */
function listL2Ingresses(pool: Pool, attached: readonly Link[], { node, model, links }: Context): readonly Ingress[] {
  const ads = model.l2ByPool.get(pool.name)?.filter(({ nodes }) => nodes.has(node)) ?? []
  const isNamed = ({ name }: Link) => ads.some(({ interfaces }) => interfaces.includes(name))
  const isUnrestricted = ads.some(({ interfaces }) => interfaces.length === 0)

  const announcing = attached.filter((link) => isUnrestricted || isNamed(link))
  const candidates = announcing.length > 0 || isUnrestricted ? announcing : links.filter(isNamed)
  return candidates.map((link) => ({ link }))
}

/** Lists the link to each BGP peer that gets the pool's routes, or null if it is in a VRF, a tunnel or unknown. */
function listBgpIngresses(pool: Pool, family: IpFamily, context: Context): readonly (Ingress | null)[] {
  const { node, model, links, routing } = context
  const ads = model.bgpByPool.get(pool.name)?.filter(({ nodes }) => nodes.has(node)) ?? []
  const selected = model.peers.filter(
    (peer) =>
      peer.nodes.has(node) && supportsFamily(peer, family) && ads.some((ad) => doesAdvertisementTargetPeer(ad, peer)),
  )

  const resolved = selected.flatMap((peer) => {
    if (!peer.dynamicAddress) return peer

    const nextHops = selectMainNextHops(routing.defaultRoutes, getPeerFamily(peer))
    return nextHops.map(({ gateway }) => ({ ...peer, address: gateway }))
  })

  return resolved.map((peer) => {
    const route = routing.lookUpPeer(peer)
    if (peer.vrf !== null) return null

    const linkName = peer.interface ?? route?.link
    const link = links.find(({ name }) => name === linkName)
    if (!link) return null
    return { link, peer: { name: peer.name, onLinkAddress: route?.isOnLink ? peer.address : null } }
  })
}

/**
 * Returns a message about the first MAX_DESCRIBED_POOLS of these pools, the command that sets their gateways, and the
 * names of all pools. Returns null if there are none.
 */
export function describeAsymmetricPools(
  found: readonly AsymmetricPool[],
  namespace: string,
): Readonly<{ message: string; fix: string; pools: readonly string[] }> | null {
  const described = found.slice(0, MAX_DESCRIBED_POOLS)
  if (described.every(({ paths }) => paths.length === 0)) return null

  const message = formatAsymmetryMessage(described, found.length - described.length)
  const patches = described.map(({ pool, paths: suggested }) => {
    // The patch replaces the whole list, so it repeats the gateway that the pool has for the other IP family.
    const kept = Object.values(pool.gateways).map((ip) => ({ family: ip.family, ip }))
    return formatGatewayPatch(namespace, pool.name, [...kept, ...suggested])
  })
  return { message, fix: patches.join(' && '), pools: found.map(({ pool }) => pool.name) }
}

/**
 * Says where the requests arrive, where the replies leave, and what to set. For example: "Replies leave this node on a
 * different interface than their requests arrive on. Requests for pool dmz arrive on eth1. Replies leave by the default
 * route on eth0, where a stateful firewall would drop them. Set the Helm value …"
 */
function formatAsymmetryMessage(described: readonly AsymmetricPool[], omittedCount: number): string {
  const paths = described.flatMap((asymmetricPool) => asymmetricPool.paths)
  const listOnce = (select: (path: AsymmetricPath) => string | readonly string[]) =>
    formatList([...new Set(paths.flatMap(select))])
  const ingress = listOnce((path) => path.ingress.link.name)
  const egress = listOnce((path) => path.egress)
  const placeholders = listOnce((path) => (path.ip ? [] : formatSuggestedGateway(path)))
  const isCertain = paths.some(({ affectsAllClients }) => affectsAllClients)

  const sentences = [
    `Replies ${isCertain ? '' : 'may '}leave this node on a different interface than their requests arrive on`,
    ...described.map(describeIngress),
  ]
  if (omittedCount > 0) sentences.push(`The same goes for ${omittedCount} more`)

  const affectedReplies = isCertain ? 'Replies' : 'Replies to clients for which the node has no other route'
  sentences.push(
    `${affectedReplies} leave by the default route on ${egress}, where a stateful firewall would drop them`,
  )
  if (paths.some(({ hasSourceRule }) => hasSourceRule)) {
    sentences.push(
      'The ip rule for the source addresses does not help with kube-proxy, because replies are routed before they get the address of the Service',
    )
  }

  const instruction = isCertain ? 'Set' : 'If there are such clients, set'
  sentences.push(
    `${instruction} the Helm value speaker.returnPath=true, and spec.gateways of the pool to the router on ${ingress}`,
  )
  if (placeholders !== '') {
    sentences.push(`This node does not know which address that is, so replace ${placeholders} with it`)
  }

  return `${sentences.join('. ')}.`
}

function describeIngress({ pool, paths }: AsymmetricPool): string {
  const clauses = paths.map(({ family, ingress: { link, peer } }) => {
    if (peer) return `${link.name} from BGPPeer ${formatList([peer.name])}`
    if (hasAddress(link, family)) return link.name
    if (link.addresses.length === 0) return `${link.name}, which has no address`
    return `${link.name}, which has no ${IP_FAMILY_NAMES[family]} address`
  })
  return `Requests for pool ${formatList([pool.name])} arrive on ${[...new Set(clauses)].join(' and on ')}`
}
