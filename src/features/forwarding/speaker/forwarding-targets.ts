// SPDX-License-Identifier: Apache-2.0
/**
 * Chooses the next-hop address through which this node forwards connections to each other node. Performs no I/O.
 *
 * A forwarded packet keeps the client's source address, so a strict reverse-path filter (RFC 3704 §2.2) accepts it only
 * on the interface that leads to the client. Packets are therefore forwarded on the network on which they arrive. The
 * InternalIP is the fallback, unless its interface has a strict filter: the connection would hang there instead of
 * being reset.
 */

import { pluralize } from '../../../lib/plural.ts'
import { capitalize } from '../../../lib/sentences.ts'
import { formatList } from '../../../model/message-format.ts'
import { ADDRESS_BITS, type Ip, type IpFamily, isSameIp, parseIp } from '../../../net/ip.ts'
import { type Link, listAttachedNetworks } from '../../../net/links.ts'
import { findOnLinkInterface } from '../../../net/on-link.ts'
import { isIpInCidrPrefix } from '../../../net/prefix.ts'
import type { ForwardingMetadata } from '../../../plan/members/forwarding-metadata.ts'
import type { OnLinkNode } from './link-checks.ts'

/**
 * The interfaces of this node and the addresses that other nodes publish, from which the next hops for forwarded
 * connections are chosen.
 */
export type ForwardingTopology = Readonly<{
  node: string
  /** The links of this node that have an address. */
  links: readonly Link[]
  /** The forwarding metadata that each node's speaker last published, by node name. Includes this node. */
  published: ReadonlyMap<string, ForwardingMetadata>
  /** The interface of the IPv4 default route; null if there is none. */
  defaultLink: string | null
  /**
   * Whether replies are redirected to a pool's gateway. If so, the main routing table is assumed to reach the clients
   * through `defaultLink`.
   */
  hasReturnPath?: boolean
}>

/** The nodes to which connections for an address can be forwarded, with the interfaces involved. */
export type ForwardingTargets = Readonly<{
  /** The reachable nodes, including this node, sorted by address. */
  nodes: readonly OnLinkNode[]
  /** The nodes whose reverse-path filter would drop the packets. */
  filtered: readonly string[]
  /** The interfaces on which the packets may arrive. */
  ingress: readonly string[]
  /** Whether the configuration does not determine `ingress`. */
  isGuessed: boolean
  /**
   * The local interface that leads to each node's address in `nodes`, by node name. For this node, the interface of its
   * InternalIP.
   */
  egress: ReadonlyMap<string, string | undefined>
  /** Whether there is exactly one ingress interface and this node has an address on it that the other nodes know. */
  hasIngressAddress: boolean
}>

/**
 * Builds the connection forwarding metadata that this node publishes to other speakers. It lists one address per IP
 * family for each link that has no InternalIP of that family. It also states whether rp_filter is strict on the link of
 * an IPv4 InternalIP.
 */
export function buildLocalForwardingMetadata(
  links: readonly Link[],
  internalIps: readonly Ip[],
  isStrict: (link: string) => boolean,
): ForwardingMetadata {
  const hasInternalIp = (link: Link, family: IpFamily) =>
    internalIps.some((ip) => ip.family === family && findOnLinkInterface(ip, links)?.link === link)

  const addresses = (['ipv4', 'ipv6'] as const).flatMap((family) => {
    const otherLinks = links.filter((link) => !hasInternalIp(link, family))
    return otherLinks.flatMap((link) => selectLocalAddress(link, family) ?? [])
  })
  return { addresses, isStrict: links.some((link) => hasInternalIp(link, 'ipv4') && isStrict(link.name)) }
}

/**
 * Selects the address of a link to publish. A /32 or /128 is eligible only inside an on-link route, because some CNI
 * plugins put such an address on each Pod's interface. It has the lowest priority because floating addresses have the
 * same form.
 */
function selectLocalAddress(link: Link, family: IpFamily): Ip | undefined {
  const permanent = link.addresses.filter(({ mayFloat }) => !mayFloat)
  const withNetwork = permanent.filter(({ prefixBits }) => prefixBits !== ADDRESS_BITS[family])
  const withHostPrefix = permanent.filter(({ prefixBits }) => prefixBits === ADDRESS_BITS[family])

  const networks = listAttachedNetworks([link])
  const candidates = [...withNetwork, ...withHostPrefix].flatMap(({ address }) => parseIp(address) ?? [])
  return candidates.find((ip) => ip.family === family && networks.some((network) => isIpInCidrPrefix(network, ip)))
}

/**
 * Chooses the address through which each node is reached for connection forwarding. `nodes` holds the nodes of one IP
 * family with their InternalIPs. `configuredIngress` has the interfaces on which the packets arrive, or is null if the
 * configuration does not determine them.
 */
export function chooseForwardingTargets(
  nodes: readonly OnLinkNode[],
  configuredIngress: readonly string[] | null,
  topology: ForwardingTopology,
): ForwardingTargets {
  const { node, links, published } = topology
  const ingress = configuredIngress ?? guessIngressLinks(nodes, topology)
  const findLinkName = (ip: Ip) => findOnLinkInterface(ip, links)?.link.name
  const isOnIngress = (ip: Ip) => ingress.length === 1 && findLinkName(ip) === ingress[0]

  const reachable: OnLinkNode[] = []
  const filtered: string[] = []
  for (const { name, address: internalIp } of nodes) {
    // Prefer an address in the network on which the packets arrive.
    const address = [internalIp, ...listAddresses(name, internalIp.family, topology)].find(isOnIngress)
    if (address) {
      reachable.push({ name, address })
      continue
    }

    // Otherwise use the InternalIP, unless a strict rp_filter would drop the packets there. A node that has published
    // nothing is assumed to be configured like this node. Linux has no rp_filter for IPv6.
    const isStrict = (published.get(name) ?? published.get(node))?.isStrict === true && internalIp.family === 'ipv4'
    const isRouteToClients = topology.hasReturnPath && findLinkName(internalIp) === topology.defaultLink
    if (name === node || !isStrict || isRouteToClients) reachable.push({ name, address: internalIp })
    else filtered.push(name)
  }

  // No packet is forwarded to this node itself, so its entry names the interface of its InternalIP instead.
  const egress = new Map(reachable.map(({ name, address }) => [name, findLinkName(address)]))
  const self = nodes.find(({ name }) => name === node)
  if (self) egress.set(node, findLinkName(self.address))

  return {
    nodes: reachable.toSorted((a, b) => Number(a.address.bits - b.address.bits)),
    filtered,
    ingress,
    isGuessed: configuredIngress === null,
    egress,
    hasIngressAddress: reachable.some(({ name, address }) => name === node && isOnIngress(address)),
  }
}

/**
 * Returns a message with a remediation for connections to `address` that the reverse-path filter of `nodes` would drop.
 */
export function explainTargetsBlockedByRpFilter(
  address: string,
  nodes: readonly string[],
  ingress: readonly string[],
): string {
  const targets = pluralize(nodes.length, 'that node', 'those nodes')
  const cause =
    ingress.length === 1
      ? `They arrive on ${formatList(ingress)}, where no address of ${targets} is known`
      : `They may arrive on any of ${formatList(ingress)}`
  const alternative =
    ingress.length === 1
      ? 'give the nodes addresses in one network on that interface, with the memberlist enabled'
      : 'advertise the address on one interface only'

  return (
    `Connections to ${address} are not forwarded to ${formatList(nodes)}. ${cause}. ${capitalize(targets)} would drop them, because the ` +
    `interface of ${pluralize(nodes.length, 'its', 'their')} InternalIP has a strict reverse-path filter. Set rp_filter=2 on that interface there, or ${alternative}.`
  )
}

/**
 * Returns the addresses that a node published. Omits addresses that this node also has, because they belong to a local
 * bridge such as docker0.
 */
function listAddresses(name: string, family: IpFamily, { node, published }: ForwardingTopology): readonly Ip[] {
  const local = name === node ? [] : (published.get(node)?.addresses ?? [])
  const addresses = published.get(name)?.addresses ?? []
  return addresses.filter((ip) => ip.family === family && !local.some((other) => isSameIp(ip, other)))
}

/**
 * Returns the interfaces that may lead to clients: every network shared with another node, and the default route's
 * interface.
 */
function guessIngressLinks(nodes: readonly OnLinkNode[], topology: ForwardingTopology): readonly string[] {
  const { node, links, defaultLink } = topology
  const addresses = nodes.flatMap(({ name, address }) =>
    name === node ? [address] : [address, ...listAddresses(name, address.family, topology)],
  )

  const names = new Set(addresses.flatMap((ip) => findOnLinkInterface(ip, links)?.link.name ?? []))
  if (defaultLink !== null) names.add(defaultLink)
  return [...names].toSorted()
}
