// SPDX-License-Identifier: Apache-2.0
/** Prefixes and ranges of addresses: CIDR notation (RFC 4632, RFC 4291 §2.3), and arithmetic on both. */
import { type Family, formatIp, type Ip, parseIp, WIDTH } from './ip.ts'

export type Cidr = Readonly<{ family: Family; first: bigint; prefixBits: number }>
/** Both ends are inclusive. */
export type Range = Readonly<{ family: Family; first: bigint; last: bigint }>

/**
 * Parses `address/prefixBits`. Host bits are dropped, as in Go's net.ParseCIDR. Also returns undefined for IPv4-mapped
 * IPv6, because its length could count from bit 0 or from bit 96.
 */
export function parseCidr(text: string): Cidr | undefined {
  const slash = text.indexOf('/')
  const ip = slash < 0 ? undefined : parseIp(text.slice(0, slash))
  const length = text.slice(slash + 1)
  if (!ip || !/^\d{1,3}$/.test(length)) return undefined
  if (ip.family === 'ipv4' && text.includes(':')) return undefined
  const prefixBits = Number(length)
  if (prefixBits > WIDTH[ip.family]) return undefined
  return { family: ip.family, first: mask(ip, prefixBits).bits, prefixBits }
}

/** Canonical text, `address/prefixBits`. */
export function formatCidr({ family, first, prefixBits }: Cidr): string {
  return `${formatIp({ family, bits: first })}/${prefixBits}`
}

/** Whether both are the same prefix. */
export function sameCidr(a: Cidr, b: Cidr): boolean {
  return a.first === b.first && a.prefixBits === b.prefixBits && a.family === b.family
}

/** Returns the network address of `ip` with a prefix of `prefixBits`. */
export function mask(ip: Ip, prefixBits: number): Ip {
  const hostBits = BigInt(WIDTH[ip.family] - prefixBits)
  return { family: ip.family, bits: (ip.bits >> hostBits) << hostBits }
}

/** Whether the address is in fe80::/10 (RFC 4291 §2.5.6), and so valid only on its link. */
export function isLinkLocal(ip: Ip): boolean {
  return ip.family === 'ipv6' && mask(ip, 10).bits === 0xfe80n << 112n
}

/** Returns the first and last address of a prefix. */
export function rangeOf({ family, first, prefixBits }: Cidr): Range {
  return { family, first, last: first + (1n << BigInt(WIDTH[family] - prefixBits)) - 1n }
}

/** Whether the address is inside the prefix. */
export function contains({ family, first, prefixBits }: Cidr, ip: Ip): boolean {
  return ip.family === family && mask(ip, prefixBits).bits === first
}

/** The range of this address alone. */
export function rangeAt({ family, bits }: Ip): Range {
  return { family, first: bits, last: bits }
}

/** Whether the ranges have an address in common. */
export function overlap(a: Range, b: Range): boolean {
  return a.family === b.family && a.first <= b.last && b.first <= a.last
}

/** The parts of a range that are in none of `taken`, which overlap the range and are sorted by their first address. */
export function gapsIn({ family, first, last }: Range, taken: readonly Range[]): readonly Range[] {
  const gaps: Range[] = []
  let next = first
  for (const range of taken) {
    if (range.first > next) gaps.push({ family, first: next, last: range.first - 1n })
    if (range.last >= next) next = range.last + 1n
  }
  return next > last ? gaps : [...gaps, { family, first: next, last }]
}

/** `192.0.2.10-192.0.2.20`, as in spec.addresses of a pool. */
export function formatRange({ family, first, last }: Range): string {
  return `${formatIp({ family, bits: first })}-${formatIp({ family, bits: last })}`
}

/** Returns the length of the widest prefix inside a range. */
export function widestIn({ family, first, last }: Range): number {
  // A range of this size always contains a prefix half as wide, and possibly this one.
  const hostBits = (last - first + 1n).toString(2).length - 1
  const size = 1n << BigInt(hostBits)
  const start = ((first + size - 1n) / size) * size
  return WIDTH[family] - (start + size - 1n <= last ? hostBits : hostBits - 1)
}
