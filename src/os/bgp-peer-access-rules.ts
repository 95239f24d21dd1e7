// SPDX-License-Identifier: Apache-2.0
/** Access rules (prefix, TCP MD5 key and minimum TTL) for the BGP peers that may connect to this speaker. */
import { OperationalError } from '../lib/errors.ts'
import type { BgpPeerSecurity } from '../net/bgp-sockets.ts'
import { ADDRESS_BITS, type IpFamily } from '../net/ip.ts'
import { type Cidr, formatCidr, isIpInCidrPrefix, parseCidr } from '../net/prefix.ts'
import { encodeMd5Key, parseScopedAddress, type TcpError } from './tcp-options.ts'

export type PeerAccessRule = Readonly<{ cidr: Cidr; scope: string | null; key: Uint8Array | null; minTtl: number }>

/**
 * Access rules (TCP MD5 key and minimum TTL) for incoming BGP connections, by canonical peer prefix. If one prefix is
 * written in two ways, the later rule wins.
 */
export type PeerAccessRules = ReadonlyMap<string, PeerAccessRule>

/**
 * Parses the access rules for BGP peer addresses (`192.0.2.1`, `fe80::1%eth0`) and prefixes. Throws an OperationalError
 * with code `noAddress` or `badPassword`.
 */
export function parsePeerAccessRules(peers: ReadonlyMap<string, BgpPeerSecurity>): PeerAccessRules {
  const rules = new Map<string, PeerAccessRule>()
  for (const [text, { md5, minTtl = 0 }] of peers) {
    const { cidr, scope } = parsePeerPrefix(text)
    const key = md5 === undefined ? null : encodeMd5Key(md5)
    rules.set(`${formatCidr(cidr)}%${scope ?? ''}`, { cidr, scope, key, minTtl })
  }
  return rules
}

function parsePeerPrefix(text: string): { cidr: Cidr; scope: string | null } {
  if (text.includes('/')) {
    const cidr = parseCidr(text)
    if (!cidr) throw new OperationalError<TcpError>({ code: 'noAddress' }, `'${text}' is not an IP prefix`)
    return { cidr, scope: null }
  }

  const { ip, scope } = parseScopedAddress(text)
  return { cidr: { family: ip.family, first: ip.bits, prefixBits: ADDRESS_BITS[ip.family] }, scope }
}

/**
 * Returns the most specific BGP peer access rule that matches an address, or null. The kernel selects TCP MD5 keys in
 * the same way.
 */
export function findPeerAccessRule(rules: PeerAccessRules, address: string): PeerAccessRule | null {
  const { ip, scope } = parseScopedAddress(address)

  let best: PeerAccessRule | null = null
  for (const rule of rules.values()) {
    if (best && rule.cidr.prefixBits < best.cidr.prefixBits) continue
    if (isIpInCidrPrefix(rule.cidr, ip) && (rule.scope === null || rule.scope === scope)) best = rule
  }
  return best
}

/** TCP MD5 keys by prefix in CIDR notation. */
export type TcpMd5Keys = Map<string, Readonly<{ cidr: Cidr; key: Uint8Array }>>

/**
 * Returns the TCP MD5 keys that a listening socket for the given families needs. A more specific rule without a
 * password does not override a wider rule with one, because the kernel still applies the wider key.
 */
export function collectMd5Keys(rules: PeerAccessRules, families: readonly IpFamily[]): TcpMd5Keys {
  const keys: TcpMd5Keys = new Map()
  for (const { cidr, key } of rules.values()) {
    if (key && families.includes(cidr.family)) keys.set(formatCidr(cidr), { cidr, key })
  }
  return keys
}
