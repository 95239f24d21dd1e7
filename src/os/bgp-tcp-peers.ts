// SPDX-License-Identifier: Apache-2.0
/** Access rules (prefix, TCP MD5 key and minimum TTL) for the BGP peers that may connect to this speaker. */
import { Fault } from '../lib/fault.ts'
import { type Family, type Ip, WIDTH } from '../lib/ip.ts'
import type { PeerAccess } from '../lib/peer-sockets.ts'
import { type Cidr, formatCidr, mask, parseCidr } from '../lib/prefix.ts'
import { keyOf, parseScoped, type TcpFault } from './tcp-options.ts'

export type PeerRule = Readonly<{ cidr: Cidr; scope: string | null; key: Uint8Array | null; minTtl: number }>

/** Peer access rules by canonical prefix. Two spellings of one prefix form one rule, and the later one wins. */
export type PeerRules = ReadonlyMap<string, PeerRule>

/**
 * Parses access rules for peer addresses (`192.0.2.1`, `fe80::1%eth0`) and prefixes. Throws an OperationalError with
 * code `noAddress` or `badPassword`.
 */
export function readPeers(peers: ReadonlyMap<string, PeerAccess>): PeerRules {
  const rules = new Map<string, PeerRule>()
  for (const [text, { md5, minTtl = 0 }] of peers) {
    const { cidr, scope } = readPlace(text)
    const key = md5 === undefined ? null : keyOf(md5)
    rules.set(`${formatCidr(cidr)}%${scope ?? ''}`, { cidr, scope, key, minTtl })
  }
  return rules
}

function readPlace(text: string): { cidr: Cidr; scope: string | null } {
  if (text.includes('/')) {
    const cidr = parseCidr(text)
    if (!cidr) throw new Fault<TcpFault>({ code: 'noAddress' }, `'${text}' is no prefix`)
    return { cidr, scope: null }
  }
  const { ip, scope } = parseScoped(text)
  return { cidr: { family: ip.family, first: ip.bits, prefixBits: WIDTH[ip.family] }, scope }
}

/** Returns the most specific rule that matches an address, or null. The kernel selects TCP MD5 keys in the same way. */
export function ruleFor(rules: PeerRules, address: string): PeerRule | null {
  const { ip, scope } = parseScoped(address)
  let best: PeerRule | null = null
  for (const rule of rules.values()) {
    if (best && rule.cidr.prefixBits < best.cidr.prefixBits) continue
    if (covers(rule.cidr, ip) && (rule.scope === null || rule.scope === scope)) best = rule
  }
  return best
}

function covers({ family, first, prefixBits }: Cidr, ip: Ip): boolean {
  return ip.family === family && mask(ip, prefixBits).bits === first
}

/** TCP MD5 keys by prefix in CIDR notation. */
export type Keys = Map<string, Readonly<{ cidr: Cidr; key: Uint8Array }>>

/**
 * Returns the TCP MD5 keys that a listening socket for the given families needs. A more specific rule without a
 * password does not override a wider rule with one, because the kernel still applies the wider key.
 */
export function keysOf(rules: PeerRules, families: readonly Family[]): Keys {
  const keys: Keys = new Map()
  for (const { cidr, key } of rules.values()) {
    if (key && families.includes(cidr.family)) keys.set(formatCidr(cidr), { cidr, key })
  }
  return keys
}
