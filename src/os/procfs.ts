// SPDX-License-Identifier: Apache-2.0
/** Reads the routes, neighbors and sysctls of this network namespace from procfs (proc_net(5), ip-sysctl). */
import { readFileSync } from 'node:fs'
import { endianness } from 'node:os'
import { formatIp, type IpFamily } from '../net/ip.ts'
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

/**
 * Returns whether a link uses strict reverse-path filtering, which drops packets whose sender is routed through another
 * link. The higher of the `all` and per-link `rp_filter` settings applies.
 */
export function hasStrictRpFilter(link: string): boolean {
  return (
    Math.max(...['all', link].map((name) => Number(readOrEmpty(`${IPV4_CONF_DIR}/${name}/rp_filter`)))) ===
    RP_FILTER_STRICT
  )
}

/**
 * Returns whether the kernel replies to ARP requests on a link for the addresses of other links (`arp_ignore`).
 * kube-proxy's strictARP disables this by setting 1.
 */
export function isArpAnsweredForOtherLinks(link: string): boolean {
  return ARP_IGNORE_FOR_ANY_LINK.has(
    Math.max(...['all', link].map((name) => Number(readOrEmpty(`${IPV4_CONF_DIR}/${name}/arp_ignore`)))),
  )
}

/** Returns the interface of the IPv4 default route, or null if there is none. */
export function readDefaultRouteInterface(): string | null {
  return parseDefaultRouteInterface(readOrEmpty(ROUTES_PATH))
}

/** Returns whether a route other than a default route leads through a gateway on this link. */
export function hasSpecificGatewayRoute(link: string, family: IpFamily): boolean {
  const routes =
    family === 'ipv4'
      ? parseRows(readOrEmpty(ROUTES_PATH)).map(([name, , gateway, , , , , mask]) => ({ name, gateway, mask }))
      : parseRows(`no heading\n${readOrEmpty(IPV6_ROUTES_PATH)}`).map(([, mask, , , gateway, , , , , name]) => ({
          name,
          gateway,
          mask,
        }))
  return routes.some(({ name, gateway = '', mask = '' }) => name === link && /[^0]/.test(gateway) && /[^0]/.test(mask))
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
  const isOnLink = (row: readonly string[]) => link === undefined || row.includes(link)
  const ipv4 = parseDefaultRoutes(routes)
    .filter(isOnLink)
    .map(([, , gateway = '']) => {
      const bytes = Buffer.from(gateway, 'hex')
      return decodeIpFromBytes(endianness() === 'LE' ? bytes.toReversed() : bytes, 'ipv4')
    })
  const ipv6 = parseRows(`no heading\n${routes6}`)
    .filter(isOnLink)
    .flatMap(([, prefixBits, , , gateway = '']) => {
      return prefixBits === '00' ? decodeIpFromBytes(Buffer.from(gateway, 'hex'), 'ipv6') : []
    })
  return [...ipv4, ...ipv6].filter(({ bits }) => bits !== 0n).map(formatIp)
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
  const metricColumn = 6
  return (
    parseDefaultRoutes(routes).toSorted((a, b) => Number(a[metricColumn]) - Number(b[metricColumn]))[0]?.[0] ?? null
  )
}

function parseDefaultRoutes(routes: string): readonly (readonly string[])[] {
  return parseRows(routes).filter(
    ([, destination, , , , , , mask]) => destination === ZERO_ADDRESS_HEX && mask === ZERO_ADDRESS_HEX,
  )
}

/**
 * Returns the MAC address of `ip` from the contents of /proc/net/arp, or null. Unresolved entries, whose MAC address is
 * all zeros, are ignored.
 */
export function findMacInArpTable(neighbors: string, ip: string): string | null {
  const row = parseRows(neighbors).find(([address, , , mac]) => address === ip && mac !== '00:00:00:00:00:00')
  return row?.[3] ?? null
}

function parseRows(table: string): readonly (readonly string[])[] {
  return table
    .split('\n')
    .slice(1)
    .map((line) => line.trim().split(/\s+/))
}

/** Reads a file, or returns '' if it is missing, as happens without IPv6 or for a link that was just deleted. */
export function readOrEmpty(path: string): string {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return ''
  }
}
