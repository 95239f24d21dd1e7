// SPDX-License-Identifier: Apache-2.0
/**
 * Types for the kernel's network interfaces (links) and routes. There is a Linux implementation and an in-memory one
 * for the simulator; the same contract tests cover both.
 */
import { ADDRESS_BITS, type Ip, type IpFamily } from './ip.ts'
import { type Cidr, formatCidr, parseCidr } from './prefix.ts'

/** A network interface with its flags and addresses, as shown by `ip address`. */
export type Link = Readonly<{
  /** The kernel's interface index. A recreated interface with the same name gets a new index. */
  index: number
  name: string
  /** MAC address such as `02:00:00:00:00:01`, or null if the interface has no Ethernet address. */
  mac: string | null
  /** Whether the interface is administratively up. */
  up: boolean
  /**
   * Whether the interface has a carrier: a cable or its virtual equivalent is connected. With `isBridged`, one of the
   * bridge's uplinks must have a carrier too.
   */
  carrier: boolean
  broadcast: boolean
  noArp: boolean
  /** Maximum packet size in bytes. */
  mtu: number
  /** Whether the interface supports multicast. */
  multicast: boolean
  /** Whether the interface is a member of a bridge, bond or VRF. */
  hasMaster: boolean
  /** Index of the bridge, bond or VRF, or null if there is none or it is in another network namespace. */
  master: number | null
  /**
   * An IPv6 link-local address that has passed duplicate address detection, in canonical text form. If there are
   * several, it is the one least likely to be a floating address.
   */
  linkLocal: string | null
  /** Whether a VRRP daemon may have added `linkLocal` and may move it to another machine. */
  linkLocalMayFloat?: boolean
  /** Usable addresses other than IPv6 link-local ones, in the kernel's order, with at most 64 per IP family. */
  addresses: readonly LinkAddress[]
  /**
   * Prefixes such as `192.0.2.0/24` that the routing tables reach on this interface without a gateway. It is absent if
   * the interface is down or a tunnel, or if the tables are too large to read; the prefixes of `addresses` are then
   * used instead.
   */
  onLinkPrefixes?: readonly string[]
  /** Whether the interface is a bridge that has uplinks, or a VLAN or macvlan on such a bridge. */
  isBridged?: boolean
  /** Whether the interface is a bridge without uplinks, such as that of a CNI plugin or of Docker. */
  isHostOnly?: boolean
  /** For a macvlan, the index of the interface on which it is stacked, if that is in this network namespace. */
  macvlanParent?: number
  /** Whether the interface is a VRF device. */
  isVrf?: boolean
  /** Whether the interface's master is a VRF device. */
  isVrfMember?: boolean
  /** For a bond in a mode with one active slave, such as active-backup, the index of that slave. */
  activeSlave?: number
  /** Whether the interface is a bond in the mode balance-alb, which receives on the MAC address of each slave. */
  isAlbBond?: boolean
}>

/** Parameters of a route lookup, as in `ip route get`. */
export type RouteQuery = Readonly<{
  to: Ip
  /** Source address, on which policy routing may depend, or null to let the kernel choose. */
  from: Ip | null
  /** The VRF device, or the interface of a link-local address. Null selects the default VRF. */
  device: string | null
}>

/** Result of a route lookup: how the kernel would send a packet. */
export type KernelRoute = Readonly<{
  /** The name of the outgoing interface. */
  link: string
  /** Whether the destination is itself the next hop, with no router in between. */
  isOnLink: boolean
  /** Source address in canonical text form, or null if the node has none for this destination. */
  source: string | null
}>

/** One next hop of a default route, in any routing table. */
export type DefaultNextHop = Readonly<{
  family: IpFamily
  /** The name of the outgoing network interface. */
  link: string
  /** Null if the route has no gateway of its own family. */
  gateway: Ip | null
  metric: number
  /**
   * The source prefix (`from`) of each `ip rule` that selects the route's table. An entry is null if its rule requires
   * no source. The whole list is null for the main table.
   */
  ruleSources: readonly (Cidr | null)[] | null
}>

/** Returns the next hops of the main table's default routes of one IP family that have the lowest metric. */
export function selectMainNextHops(routes: readonly DefaultNextHop[], family: IpFamily | null): DefaultNextHop[] {
  const main = routes.filter((route) => route.ruleSources === null && route.family === family)
  return main.filter(({ metric }) => main.every((other) => other.metric >= metric))
}

/** The outgoing interface of a route, and its gateway unless it has none of the same IP family. */
export type RouteEgress = Readonly<{ link: string; gateway: Ip | null }>

/**
 * An address of a network interface in canonical text form, with its prefix length. A /32 or /128 implies no attached
 * network.
 */
export type LinkAddress = Readonly<{
  address: string
  prefixBits: number
  /** Whether the address may move to another machine, because it is deprecated or a VRRP daemon may have added it. */
  mayFloat?: boolean
}>

/** Prefixes of the virtual MAC addresses that first-hop redundancy protocols move between machines. */
const VIRTUAL_MAC_PREFIXES = [
  '00:00:5e:00:01:', // VRRP for IPv4 (RFC 9568 §7.3), and CARP
  '00:00:5e:00:02:', // VRRP for IPv6
  '01:00:5e:00:01:', // CARP with `balancing ip`
  '00:00:0c:07:ac:', // HSRP (RFC 2281 §6.1)
  '00:00:0c:9f:f', // HSRP version 2
  '00:05:73:a0:0', // HSRP for IPv6
  '00:07:b4:0', // GLBP
]

/**
 * Reports whether an interface has a virtual MAC address, such as one from keepalived's `use_vmac`, that may currently
 * belong to another machine. A single frame from such an interface makes switches divert that machine's traffic to this
 * node.
 */
export function hasVirtualMac({ mac }: Pick<Link, 'mac'>): boolean {
  return mac !== null && VIRTUAL_MAC_PREFIXES.some((prefix) => mac.startsWith(prefix))
}

/**
 * Returns the distinct networks to which the interfaces are attached: the prefixes of their addresses and their on-link
 * routes, excluding /32 and /128. To check whether an address is reachable without a gateway, use on-link.ts.
 */
export function listAttachedNetworks(links: readonly Link[]): readonly Cidr[] {
  const prefixes = links
    .flatMap(({ addresses, onLinkPrefixes = [] }) => [...addresses.map(formatLinkAddress), ...onLinkPrefixes])
    .flatMap((text) => parseCidr(text) ?? [])
  const networks = prefixes.filter(({ family, prefixBits }) => prefixBits < ADDRESS_BITS[family])

  const distinct = new Map(networks.map((network) => [formatCidr(network), network]))
  return [...distinct.values()]
}

/** Formats an interface address with its prefix length, such as `192.0.2.5/24`. */
export function formatLinkAddress({ address, prefixBits }: LinkAddress): string {
  return `${address}/${prefixBits}`
}

/** Tracks the network interfaces of this network namespace and looks up routes. */
export interface LinkMonitor {
  /** Returns all interfaces as of the last change notification. */
  list(): readonly Link[]
  /**
   * Looks up a route in the kernel, including policy rules. Returns null if there is none. `onChange` does not report
   * every change of the result, because gateway routes change too often on a node.
   */
  lookUpRoute(query: RouteQuery): KernelRoute | null
  /** Reads the default routes of all tables, or returns null if that fails. `onChange` does not report their changes. */
  listDefaultRoutes(): readonly DefaultNextHop[] | null
  /**
   * Registers a listener that is called after each change, once for simultaneous changes. It stays registered until
   * `close`.
   */
  onChange(listener: () => void): void
  close(): void
}
