// SPDX-License-Identifier: Apache-2.0
/** What the kernel tells in text files about this network namespace (proc_net(5), ip-sysctl). */
import { readFileSync } from 'node:fs'
import { endianness } from 'node:os'
import { formatIp } from '../lib/ip.ts'
import { readIp } from '../lib/ip-bytes.ts'

const FILTERS = '/proc/sys/net/ipv4/conf'
const ROUTES = '/proc/net/route'
const ROUTES_6 = '/proc/net/ipv6_route'
/** In a Pod with the network of its host, the kubelet puts the name servers of the node there. */
const RESOLVER = '/etc/resolv.conf'
const NEIGHBOURS = '/proc/net/arp'
const RAW_SOCKETS = ['/proc/net/raw', '/proc/net/raw6']
/** The table shows the IP protocol of a raw socket as its port: 112 is VRRP, and keepalived uses 51 with `auth_type AH`. */
const VRRP_SOCKET = /:00(?:70|33)$/
const STRICT = 1
const ANYWHERE = '00000000'

/** Whether the link drops packets whose sender is reached by another link. Of the two settings, the higher one counts. */
export function isStrict(link: string): boolean {
  return Math.max(...['all', link].map((name) => Number(read(`${FILTERS}/${name}/rp_filter`)))) === STRICT
}

/** Whether ARP requests on the link are answered for the addresses of other links, too. kube-proxy's strictARP sets 1. */
export function answersForOtherLinks(link: string): boolean {
  return [0, 3].includes(Math.max(...['all', link].map((name) => Number(read(`${FILTERS}/${name}/arp_ignore`)))))
}

/** The link of the IPv4 default route; null if there is none. */
export function defaultLink(): string | null {
  return defaultLinkIn(read(ROUTES))
}

/** The default gateways and the name servers, as texts. */
export function nodeSettings(): Readonly<Record<'gateways' | 'nameServers', readonly string[]>> {
  return { gateways: gatewaysIn(read(ROUTES), read(ROUTES_6)), nameServers: nameServersIn(read(RESOLVER)) }
}

/**
 * The gateways of default routes, from the texts of both tables. Other routes are left out: network plugins add one for
 * each node.
 */
export function gatewaysIn(routes: string, routes6: string): readonly string[] {
  const ipv4 = defaultRoutesIn(routes).map(([, , gateway = '']) => {
    const bytes = Buffer.from(gateway, 'hex')
    return readIp(endianness() === 'LE' ? bytes.toReversed() : bytes, 'ipv4')
  })
  const ipv6 = rowsOf(`no heading\n${routes6}`).flatMap(([, prefixBits, , , gateway = '']) => {
    return prefixBits === '00' ? readIp(Buffer.from(gateway, 'hex'), 'ipv6') : []
  })
  return [...ipv4, ...ipv6].filter(({ bits }) => bits !== 0n).map(formatIp)
}

/** From the text of resolv.conf(5). */
export function nameServersIn(resolver: string): readonly string[] {
  return Array.from(resolver.matchAll(/^nameserver[ \t]+([\da-f.:]+)/gim), ([, address = '']) => address)
}

/** The IPv4 default gateway that has this MAC address in the kernel's neighbour table; null if there is none. */
export function findGatewayByMac(mac: string): string | null {
  return gatewaysIn(read(ROUTES), '').find((gateway) => macOf(gateway) === mac) ?? null
}

/** Whether a program in this network namespace speaks VRRP, as keepalived does with multicast and with unicast peers. */
export function isVrrpRunning(): boolean {
  return RAW_SOCKETS.some((path) => rowsOf(read(path)).some(([, local = '']) => VRRP_SOCKET.test(local)))
}

/** The MAC address for an IPv4 address of a directly attached network, as the kernel knows it; null if unknown. */
export function macOf(ip: string): string | null {
  return macIn(read(NEIGHBOURS), ip)
}

/** The same, from the text of the table of routes. Of several default routes, the one with the lowest metric counts. */
export function defaultLinkIn(routes: string): string | null {
  return defaultRoutesIn(routes).toSorted((a, b) => Number(a[6]) - Number(b[6]))[0]?.[0] ?? null
}

function defaultRoutesIn(routes: string): readonly (readonly string[])[] {
  return rowsOf(routes).filter(([, destination, , , , , , mask]) => destination === ANYWHERE && mask === ANYWHERE)
}

/** The same, from the text of the table of ARP neighbours. One without an answer has the MAC address 00:00:00:00:00:00. */
export function macIn(neighbours: string, ip: string): string | null {
  const row = rowsOf(neighbours).find(([address, , , mac]) => address === ip && mac !== '00:00:00:00:00:00')
  return row?.[3] ?? null
}

function rowsOf(table: string): readonly (readonly string[])[] {
  return table
    .split('\n')
    .slice(1)
    .map((line) => line.trim().split(/\s+/))
}

/** Returns '' if there is no such file: without IPv6, or for a link that has just gone. */
function read(path: string): string {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return ''
  }
}
