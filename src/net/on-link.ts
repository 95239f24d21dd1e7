// SPDX-License-Identifier: Apache-2.0
/**
 * Determines whether an address is on-link, that is, reachable without a gateway (RFC 4861 §2.1). This depends on the
 * routing table, not on the prefix lengths of local addresses (RFC 5942), because DHCPv6 and many clouds assign a /128
 * or /32 and add a route.
 *
 * This pure implementation suits checking many addresses. It ignores policy rules and more specific routes through a
 * gateway. For a single important destination, such as a BGP peer, use `LinkMonitor.lookUpRoute`.
 */
import { type Ip, parseIp } from './ip.ts'
import { formatLinkAddress, type Link } from './links.ts'
import { type Cidr, isIpInCidrPrefix, parseCidr } from './prefix.ts'

/** An interface on which a destination is on-link, and this node's address on that interface. */
export type OnLinkMatch = Readonly<{ link: Link; localIp: Ip }>

/**
 * Returns the interface with the longest on-link prefix that contains `ip`, and the local address on it. Returns null
 * if no such interface has an address of that IP family. A local address is on-link on its own interface.
 */
export function findOnLinkInterface(ip: Ip, links: readonly Link[]): OnLinkMatch | null {
  let best: (OnLinkMatch & Readonly<{ prefixBits: number }>) | null = null
  for (const link of links) {
    const addresses = link.addresses.flatMap(({ address }) => parseIp(address) ?? [])
    const localIps = addresses.filter(({ family }) => family === ip.family)
    const [firstLocalIp] = localIps
    if (!firstLocalIp) continue

    for (const prefix of listOnLinkPrefixes(link)) {
      const isLongerMatch = isIpInCidrPrefix(prefix, ip) && (!best || prefix.prefixBits > best.prefixBits)
      if (!isLongerMatch) continue

      // Prefer a local address within the matching prefix.
      const localIp = localIps.find((candidate) => isIpInCidrPrefix(prefix, candidate)) ?? firstLocalIp
      best = { link, localIp, prefixBits: prefix.prefixBits }
    }

    // An address of this interface is on-link even if no prefix contains it. The match gets prefix length 0, so that a
    // matching prefix on a later interface takes precedence.
    if (!best && localIps.some(({ bits }) => bits === ip.bits)) best = { link, localIp: ip, prefixBits: 0 }
  }
  return best && { link: best.link, localIp: best.localIp }
}

function listOnLinkPrefixes({ onLinkPrefixes, addresses }: Link): readonly Cidr[] {
  return (onLinkPrefixes ?? addresses.map(formatLinkAddress)).flatMap((text) => parseCidr(text) ?? [])
}
