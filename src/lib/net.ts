// SPDX-License-Identifier: Apache-2.0
/**
 * The network interfaces of the kernel. `os/` implements this on Linux, `test/sim/` in memory, and `test/contract/`
 * tests both with the same suite.
 */
import { type Ip, WIDTH } from './ip.ts'
import { type Cidr, formatCidr, parseCidr } from './prefix.ts'

/** A network interface. */
export type Link = Readonly<{
  /** The kernel's number of the interface; a new interface of the same name gets a new one. */
  index: number
  name: string
  /** Six bytes as `02:00:00:00:00:01`; null for links without an Ethernet address. */
  mac: string | null
  /** Enabled by the administrator. */
  up: boolean
  /** A cable, or its virtual equivalent, is connected. */
  carrier: boolean
  broadcast: boolean
  noArp: boolean
  /** Size of the largest packet, in bytes. */
  mtu: number
  /** Frames to a group reach its members. */
  multicast: boolean
  /** Member of a bridge, bond or VRF, whose interface is used instead. */
  hasMaster: boolean
  /** Index of that interface; null if there is none, or if it is in another namespace. */
  master: number | null
  /**
   * An IPv6 link-local address in use (not one that is still checked for duplicates), in canonical text. Of several, the
   * one that is least likely to be a floating address.
   */
  linkLocal: string | null
  /** A VRRP daemon may have added `linkLocal`, and may move it to another machine. */
  linkLocalMayFloat?: boolean
  /** Addresses in use except link-local IPv6 ones, in the kernel's order, at most 64 of each family. */
  addresses: readonly LinkAddress[]
  /**
   * The prefixes that the routing tables reach on this link without a gateway, as `192.0.2.0/24`. Absent if the routes
   * do not tell, and the prefixes of the addresses stand in for them: the link is down, it is a tunnel, or the tables
   * are too large to read.
   */
  onLinkPrefixes?: readonly string[]
  /** The link is the device of a VRF. */
  isVrf?: boolean
}>

/** A packet for which a route is looked up, as in `ip route get`. */
export type RouteQuery = Readonly<{
  to: Ip
  /** Our address, which policy routing may depend on; null: the kernel chooses it. */
  from: Ip | null
  /** The device of a VRF, or the interface of a link-local address; null: the default VRF. */
  device: string | null
}>

/** How the kernel would send a packet. */
export type KernelRoute = Readonly<{
  /** The name of the outgoing interface. */
  link: string
  /** The destination is the next hop: no router lies in between. */
  isOnLink: boolean
  /** The source address in canonical text; null if the node has none for this destination. */
  source: string | null
}>

/** An address in canonical text, and the length of its prefix on the link; the full length: it stands alone. */
export type LinkAddress = Readonly<{
  address: string
  prefixBits: number
  /** The address is deprecated, or a VRRP daemon may have added it: it may move to another machine. */
  mayFloat?: boolean
}>

/** The first digits of the MAC addresses that move between the machines of a redundant group. */
const VIRTUAL_MACS = [
  '00:00:5e:00:01:', // VRRP for IPv4 (RFC 9568 §7.3), and CARP
  '00:00:5e:00:02:', // VRRP for IPv6
  '01:00:5e:00:01:', // CARP with `balancing ip`
  '00:00:0c:07:ac:', // HSRP (RFC 2281 §6.1)
  '00:00:0c:9f:f', // HSRP version 2
  '00:05:73:a0:0', // HSRP for IPv6
  '00:07:b4:0', // GLBP
]

/**
 * Whether the MAC address of the link may belong to another machine at this moment, as that of keepalived's `use_vmac`
 * does. One frame from such a link makes switches send the traffic of that machine here.
 */
export function hasVirtualMac({ mac }: Pick<Link, 'mac'>): boolean {
  return mac !== null && VIRTUAL_MACS.some((start) => mac.startsWith(start))
}

/**
 * The networks to which these links are attached, each once: the prefixes of their addresses, and their on-link routes.
 * A single address is no network. To find out whether an address is reached without a gateway, use on-link.ts.
 */
export function networksOf(links: readonly Link[]): readonly Cidr[] {
  const all = links
    .flatMap(({ addresses, onLinkPrefixes = [] }) => [...addresses.map(formatAddress), ...onLinkPrefixes])
    .flatMap((text) => parseCidr(text) ?? [])
  const networks = all.filter(({ family, prefixBits }) => prefixBits < WIDTH[family])
  return [...new Map(networks.map((network) => [formatCidr(network), network])).values()]
}

/** `192.0.2.5/24`. */
export function formatAddress({ address, prefixBits }: LinkAddress): string {
  return `${address}/${prefixBits}`
}

/** The links of this network namespace. */
export interface Links {
  /** All links, as of the last change. */
  list(): readonly Link[]
  /**
   * Asks the routing table, including its policy rules. Null if there is no route. `onChange` does not report every
   * change of the result: routes through gateways change too often on a node.
   */
  lookUpRoute(query: RouteQuery): KernelRoute | null
  /** Calls back after each change, once for simultaneous changes. Listeners stay until `close`. */
  onChange(listener: () => void): void
  close(): void
}
