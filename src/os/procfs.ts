// SPDX-License-Identifier: Apache-2.0
/** Reads the routes, neighbors and sysctls of this network namespace from procfs (proc_net(5), ip-sysctl). */
import { readFileSync } from 'node:fs'
import { endianness } from 'node:os'
import { formatIp, type Ip, type IpFamily } from '../net/ip.ts'
import { decodeIpFromBytes } from '../net/ip-bytes.ts'

const IPV4_CONF_DIR = '/proc/sys/net/ipv4/conf'
const ROUTES_PATH = '/proc/net/route'
const IPV6_ROUTES_PATH = '/proc/net/ipv6_route'
/** In a Pod with hostNetwork, the kubelet writes the node's name servers to this file. */
const RESOLV_CONF_PATH = '/etc/resolv.conf'
const ARP_TABLE_PATH = '/proc/net/arp'
const RAW_SOCKETS = ['/proc/net/raw', '/proc/net/raw6']
/**
 * The table shows the IP protocol of a raw socket as its port, in hexadecimal. VRRP is 112 (0x70), and keepalived uses
 * 51 (0x33) with `auth_type AH`.
 */
const VRRP_SOCKET = /:00(?:70|33)$/
const RP_FILTER_STRICT = 1
/** The values of `arp_ignore` with which the kernel replies for the addresses of all links. */
const ARP_IGNORE_FOR_ANY_LINK = new Set([0, 3])
const ZERO_ADDRESS_HEX = '00000000'
/** Column indexes of /proc/net/route, /proc/net/ipv6_route and /proc/net/arp. */
const IPV4_ROUTE_COLUMNS = { link: 0, destination: 1, gateway: 2, metric: 6, mask: 7 } as const
const IPV6_ROUTE_COLUMNS = { prefixBits: 1, gateway: 4, link: 9 } as const
const ARP_COLUMNS = { ip: 0, mac: 3 } as const

type Row = readonly string[]

/**
 * Returns whether a link uses strict reverse-path filtering, which drops packets whose sender is routed through another
 * link. The higher of the `all` and per-link `rp_filter` settings applies.
 */
export function hasStrictRpFilter(link: string): boolean {
  return readEffectiveIpv4Sysctl(link, 'rp_filter') === RP_FILTER_STRICT
}

/**
 * Returns whether the kernel replies to ARP requests on a link for the addresses of other links (`arp_ignore`).
 * kube-proxy's strictARP disables this by setting 1.
 */
export function isArpAnsweredForOtherLinks(link: string): boolean {
  return ARP_IGNORE_FOR_ANY_LINK.has(readEffectiveIpv4Sysctl(link, 'arp_ignore'))
}

/** Returns the higher of the `all` value and the link's value of an IPv4 sysctl. */
function readEffectiveIpv4Sysctl(link: string, sysctl: string): number {
  const forAll = Number(readOrEmpty(`${IPV4_CONF_DIR}/all/${sysctl}`))
  const forLink = Number(readOrEmpty(`${IPV4_CONF_DIR}/${link}/${sysctl}`))
  return Math.max(forAll, forLink)
}

/** Returns the interface of the IPv4 default route, or null if there is none. */
export function readDefaultRouteInterface(): string | null {
  return parseDefaultRouteInterface(readOrEmpty(ROUTES_PATH))
}

/** Returns whether a route other than a default route leads through a gateway on this link. */
export function hasSpecificGatewayRoute(link: string, family: IpFamily): boolean {
  return listSpecificGatewayRoutes(link, family).length > 0
}

/** Returns the gateways of the routes on this link, other than default routes. An address may be repeated. */
export function readSpecificGateways(link: string, family: IpFamily): readonly string[] {
  return listSpecificGatewayRoutes(link, family).map((row) => formatIp(parseGateway(row, family)))
}

function listSpecificGatewayRoutes(link: string, family: IpFamily): readonly Row[] {
  if (family === 'ipv4') {
    const columns = IPV4_ROUTE_COLUMNS
    return parseRows(readOrEmpty(ROUTES_PATH)).filter(
      (row) => row[columns.link] === link && isNonZero(row[columns.gateway]) && isNonZero(row[columns.mask]),
    )
  }

  const columns = IPV6_ROUTE_COLUMNS
  return parseRowsWithoutHeading(readOrEmpty(IPV6_ROUTES_PATH)).filter(
    (row) => row[columns.link] === link && isNonZero(row[columns.gateway]) && isNonZero(row[columns.prefixBits]),
  )
}

function parseGateway(row: Row, family: IpFamily): Ip {
  if (family === 'ipv6') return decodeIpFromBytes(Buffer.from(row[IPV6_ROUTE_COLUMNS.gateway] ?? '', 'hex'), family)

  // The kernel prints an IPv4 address in host byte order: 192.0.2.1 is 010200C0 on a little-endian machine.
  const bytes = Buffer.from(row[IPV4_ROUTE_COLUMNS.gateway] ?? '', 'hex')
  return decodeIpFromBytes(endianness() === 'LE' ? bytes.toReversed() : bytes, family)
}

function isNonZero(hex = ''): boolean {
  return /[^0]/.test(hex)
}

/** Returns the addresses of this node's default gateways and name servers. */
export function readGatewaysAndNameServers(): Readonly<Record<'gateways' | 'nameServers', readonly string[]>> {
  return {
    gateways: parseDefaultGateways(readOrEmpty(ROUTES_PATH), readOrEmpty(IPV6_ROUTES_PATH)),
    nameServers: parseNameServers(readOrEmpty(RESOLV_CONF_PATH)),
  }
}

/** Returns the addresses of this node's default gateways on one interface. */
export function readDefaultGateways(link: string): readonly string[] {
  return parseDefaultGateways(readOrEmpty(ROUTES_PATH), readOrEmpty(IPV6_ROUTES_PATH), link)
}

/** Returns the addresses of this node's IPv4 default gateways. */
export function readIpv4DefaultGateways(): readonly string[] {
  return parseDefaultGateways(readOrEmpty(ROUTES_PATH), '')
}

/**
 * Parses the default gateways from the contents of /proc/net/route and /proc/net/ipv6_route. Other routes are ignored,
 * because CNI plugins add one per node. If `link` is given, the routes of other interfaces are ignored too.
 */
export function parseDefaultGateways(routes: string, routes6: string, link?: string): readonly string[] {
  // The two files have the interface name in different columns, so all columns are searched.
  const usesLink = (row: Row) => link === undefined || row.includes(link)

  const ipv4Routes = parseDefaultRoutes(routes).filter(usesLink)
  const ipv4Gateways = ipv4Routes.map((row) => parseGateway(row, 'ipv4'))

  const ipv6Routes = parseRowsWithoutHeading(routes6).filter((row) => usesLink(row) && isIpv6DefaultRoute(row))
  const ipv6Gateways = ipv6Routes.map((row) => parseGateway(row, 'ipv6'))

  // A route without a gateway has the zero address in that column.
  return [...ipv4Gateways, ...ipv6Gateways].filter(({ bits }) => bits !== 0n).map(formatIp)
}

function isIpv6DefaultRoute(row: Row): boolean {
  return row[IPV6_ROUTE_COLUMNS.prefixBits] === '00'
}

/** Parses the name server addresses from the contents of resolv.conf(5). */
export function parseNameServers(resolver: string): readonly string[] {
  return Array.from(resolver.matchAll(/^nameserver[ \t]+([\da-f.:]+)/gim), ([, address = '']) => address)
}

/**
 * Returns the IPv4 default gateway that has this MAC address in the kernel's neighbor table, or null if there is none.
 */
export function findGatewayByMac(mac: string): string | null {
  return readIpv4DefaultGateways().find((gateway) => lookUpNeighborMac(gateway) === mac) ?? null
}

/**
 * Returns whether a VRRP daemon runs in this network namespace. This detects keepalived with both multicast and unicast
 * peers.
 */
export function isVrrpRunning(): boolean {
  return RAW_SOCKETS.some((path) => parseRows(readOrEmpty(path)).some(([, local = '']) => VRRP_SOCKET.test(local)))
}

/** Returns the MAC address of an on-link IPv4 address from the kernel's ARP table, or null if it is unknown. */
export function lookUpNeighborMac(ip: string): string | null {
  return findMacInArpTable(readOrEmpty(ARP_TABLE_PATH), ip)
}

/**
 * Parses the contents of /proc/net/route and returns the interface of the default route with the lowest metric, or
 * null.
 */
export function parseDefaultRouteInterface(routes: string): string | null {
  const getMetric = (row: Row) => Number(row[IPV4_ROUTE_COLUMNS.metric])
  const [best] = parseDefaultRoutes(routes).toSorted((a, b) => getMetric(a) - getMetric(b))
  return best?.[IPV4_ROUTE_COLUMNS.link] ?? null
}

function parseDefaultRoutes(routes: string): readonly Row[] {
  const { destination, mask } = IPV4_ROUTE_COLUMNS
  return parseRows(routes).filter((row) => row[destination] === ZERO_ADDRESS_HEX && row[mask] === ZERO_ADDRESS_HEX)
}

/**
 * Returns the MAC address of `ip` from the contents of /proc/net/arp, or null. Unresolved entries, whose MAC address is
 * all zeros, are ignored.
 */
export function findMacInArpTable(neighbors: string, ip: string): string | null {
  const entry = parseRows(neighbors).find(
    (row) => row[ARP_COLUMNS.ip] === ip && row[ARP_COLUMNS.mac] !== '00:00:00:00:00:00',
  )
  return entry?.[ARP_COLUMNS.mac] ?? null
}

/** Splits a table into rows and columns, and skips its heading. */
function parseRows(table: string): readonly Row[] {
  return parseRowsWithoutHeading(table).slice(1)
}

/** Splits a table that has no heading, such as /proc/net/ipv6_route, into rows and columns. */
function parseRowsWithoutHeading(table: string): readonly Row[] {
  return table.split('\n').map((line) => line.trim().split(/\s+/))
}

/** Reads a file, or returns '' if it is missing, as happens without IPv6 or for a link that was just deleted. */
export function readOrEmpty(path: string): string {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return ''
  }
}
