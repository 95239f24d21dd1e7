// SPDX-License-Identifier: Apache-2.0
/**
 * Chooses the address by which this node forwards to each other node. Pure.
 *
 * A forwarded packet keeps the client's source address, so a strict reverse-path filter (RFC 3704 §2.2) accepts it only on the
 * interface that leads to the client. Packets are therefore forwarded in the network in which they arrive. The InternalIP is
 * the fallback, unless its interface has a strict filter: the connection would hang there instead of being reset.
 */
import { type Family, type Ip, parseIp, sameIp, WIDTH } from '../../../lib/ip.ts'
import { type Link, networksOf } from '../../../lib/net.ts'
import { onLink } from '../../../lib/on-link.ts'
import { contains } from '../../../lib/prefix.ts'
import { list } from '../../../model/wording.ts'
import type { ForwardingMetadata } from '../ring/forwarding-metadata.ts'
import type { LinkedNode } from './surroundings.ts'

/** What this node knows about its own interfaces and those of the other nodes. */
export type ForwardingTopology = Readonly<{
  node: string
  /** The links of this node that have an address. */
  links: readonly Link[]
  /** By node, what its speaker has last published. This node is included. */
  published: ReadonlyMap<string, ForwardingMetadata>
  /** The interface of the IPv4 default route; null if there is none. */
  defaultLink: string | null
}>

export type ForwardingTargets = Readonly<{
  /** The nodes that can be reached, this one included, in the order of their addresses. */
  nodes: readonly LinkedNode[]
  /** The nodes whose reverse-path filter would drop the packets. */
  filtered: readonly string[]
  /** The interfaces on which the packets may arrive. */
  ingress: readonly string[]
  /** By node, the interface of this node that leads to its address in `nodes`. For this node, that of its InternalIP. */
  egress: ReadonlyMap<string, string | undefined>
  /** There is one ingress interface, and this node has an address on it that the others know. */
  hasOwnAddress: boolean
}>

/**
 * Returns what this node publishes: one address of each family on each link that has no InternalIP of that family, and
 * whether the filter on the link of an IPv4 InternalIP is strict.
 */
export function describeOwnLinks(
  links: readonly Link[],
  internalIps: readonly Ip[],
  isStrict: (link: string) => boolean,
): ForwardingMetadata {
  const hasInternalIp = (link: Link, family: Family) =>
    internalIps.some((ip) => ip.family === family && onLink(ip, links)?.link === link)
  const addresses = (['ipv4', 'ipv6'] as const).flatMap((family) =>
    links.flatMap((link) => (hasInternalIp(link, family) ? [] : (selectOwnAddress(link, family) ?? []))),
  )
  return { addresses, isStrict: links.some((link) => hasInternalIp(link, 'ipv4') && isStrict(link.name)) }
}

/**
 * A /32 or /128 counts only inside an on-link route, because some network plugins put one on the interface of each Pod. It
 * comes last, because floating addresses have that form, too.
 */
function selectOwnAddress(link: Link, family: Family): Ip | undefined {
  const networks = networksOf([link])
  return link.addresses
    .filter(({ mayFloat }) => !mayFloat)
    .toSorted((a, b) => Number(a.prefixBits === WIDTH[family]) - Number(b.prefixBits === WIDTH[family]))
    .flatMap(({ address }) => parseIp(address) ?? [])
    .find((ip) => ip.family === family && networks.some((network) => contains(network, ip)))
}

/** `nodes`: the nodes of one family with their InternalIPs. `known`: the result of `findIngressLinks`. */
export function chooseTargets(
  nodes: readonly LinkedNode[],
  known: readonly string[] | null,
  topology: ForwardingTopology,
): ForwardingTargets {
  const { node, links, published } = topology
  const ingress = known ?? guessIngressLinks(nodes, topology)
  const isOnIngress = (ip: Ip) => ingress.length === 1 && onLink(ip, links)?.link.name === ingress[0]
  const filtered: string[] = []
  const reachable = nodes.flatMap(({ name, address: internalIp }) => {
    const address = [internalIp, ...listAddresses(name, internalIp.family, topology)].find(isOnIngress)
    if (address) return { name, address }
    // Nodes of one cluster mostly have the same settings. Linux has no rp_filter for IPv6.
    const isStrict = (published.get(name) ?? published.get(node))?.isStrict === true && internalIp.family === 'ipv4'
    if (name === node || !isStrict) return { name, address: internalIp }
    filtered.push(name)
    return []
  })
  const hasOwnAddress = reachable.some(({ name, address }) => name === node && isOnIngress(address))
  return {
    nodes: reachable.toSorted((a, b) => Number(a.address.bits - b.address.bits)),
    filtered,
    ingress,
    egress: new Map(
      [...reachable, ...nodes.filter(({ name }) => name === node)].map(({ name, address }) => [
        name,
        onLink(address, links)?.link.name,
      ]),
    ),
    hasOwnAddress,
  }
}

/** Explains why connections to `address` are not forwarded to `nodes`, and what to do. */
export function explainFiltered(address: string, nodes: readonly string[], ingress: readonly string[]): string {
  const cause =
    ingress.length === 1
      ? `they arrive on ${list(ingress)}, where no address of those nodes is known`
      : `they may arrive on any of ${list(ingress)}`
  const alternative =
    ingress.length === 1
      ? 'give the nodes addresses in one network on that interface, with the memberlist enabled'
      : 'advertise the address on one interface only'
  return (
    `connections to ${address} are not forwarded to ${list(nodes)}: ${cause}, and the strict reverse-path filter on the ` +
    `interface of their InternalIP would drop them; set rp_filter=2 on that interface there, or ${alternative}`
  )
}

/** The published addresses of a node. One that this node has, too, belongs to a local bridge such as docker0. */
function listAddresses(name: string, family: Family, { node, published }: ForwardingTopology): readonly Ip[] {
  const own = name === node ? [] : (published.get(node)?.addresses ?? [])
  const addresses = published.get(name)?.addresses ?? []
  return addresses.filter((ip) => ip.family === family && !own.some((other) => sameIp(ip, other)))
}

/** Any network that this node shares with another one may lead to clients, and so may the default route. */
function guessIngressLinks(nodes: readonly LinkedNode[], topology: ForwardingTopology): readonly string[] {
  const { node, links, defaultLink } = topology
  const addresses = nodes.flatMap(({ name, address }) =>
    name === node ? [address] : [address, ...listAddresses(name, address.family, topology)],
  )
  const shared = addresses.flatMap((ip) => onLink(ip, links)?.link.name ?? [])
  return [...new Set([...shared, ...(defaultLink === null ? [] : [defaultLink])])].toSorted()
}
