// SPDX-License-Identifier: Apache-2.0
/**
 * Decides whether an address is on-link, that is, reached without a gateway (RFC 4861 §2.1). The routing table decides
 * this, not the prefix lengths of our addresses (RFC 5942): DHCPv6 and many clouds assign a /128 or /32 and add a route.
 *
 * This is the pure form, for many addresses at once. It does not see policy rules, or a more specific route through a
 * gateway. Where one destination matters, such as a BGP peer, ask `Links.lookUpRoute`.
 */
import { type Ip, parseIp } from './ip.ts'
import { formatAddress, type Link } from './net.ts'
import { type Cidr, contains, parseCidr } from './prefix.ts'

/** A link, and our address on it. */
export type OnLink = Readonly<{ link: Link; own: Ip }>

/**
 * The link with the longest on-link prefix that contains `ip`, and our address there. Null if there is no such link with
 * an address of that family. Our own addresses are on their links.
 */
export function onLink(ip: Ip, links: readonly Link[]): OnLink | null {
  let best: (OnLink & Readonly<{ prefixBits: number }>) | null = null
  for (const link of links) {
    const addresses = link.addresses.flatMap(({ address }) => parseIp(address) ?? [])
    const candidates = addresses.filter(({ family }) => family === ip.family)
    const [first] = candidates
    if (!first) continue
    for (const prefix of listOnLinkPrefixes(link)) {
      if (!contains(prefix, ip) || (best && prefix.prefixBits <= best.prefixBits)) continue
      best = { link, own: candidates.find((own) => contains(prefix, own)) ?? first, prefixBits: prefix.prefixBits }
    }
    if (!best && candidates.some(({ bits }) => bits === ip.bits)) best = { link, own: ip, prefixBits: 0 }
  }
  return best && { link: best.link, own: best.own }
}

function listOnLinkPrefixes({ onLinkPrefixes, addresses }: Link): readonly Cidr[] {
  return (onLinkPrefixes ?? addresses.map(formatAddress)).flatMap((text) => parseCidr(text) ?? [])
}
