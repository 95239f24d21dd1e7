// SPDX-License-Identifier: Apache-2.0
/** An IP prefix in CIDR notation (RFC 4632, RFC 4291 §2.3): its first address and prefix length. */
import { ADDRESS_BITS, formatIp, type Ip, type IpFamily, parseIp } from './ip.ts'

export type Cidr = Readonly<{ family: IpFamily; first: bigint; prefixBits: number }>
/** A range of IP addresses of one family. Both ends are inclusive. */
export type IpRange = Readonly<{ family: IpFamily; first: bigint; last: bigint }>

/**
 * Parses a CIDR such as `192.0.2.0/24` and clears its host bits, like Go's net.ParseCIDR. Returns undefined for invalid
 * text and for IPv4-mapped IPv6, whose prefix length could be counted from bit 0 or bit 96.
 */
export function parseCidr(text: string): Cidr | undefined {
  const slash = text.indexOf('/')
  const ip = slash < 0 ? undefined : parseIp(text.slice(0, slash))
  const length = text.slice(slash + 1)
  if (!ip || !/^\d{1,3}$/.test(length)) return undefined
  const isIpv4Mapped = ip.family === 'ipv4' && text.includes(':')
  if (isIpv4Mapped) return undefined

  const prefixBits = Number(length)
  if (prefixBits > ADDRESS_BITS[ip.family]) return undefined
  return { family: ip.family, first: maskIp(ip, prefixBits).bits, prefixBits }
}

/** Formats a CIDR canonically as `address/length`. */
export function formatCidr({ family, first, prefixBits }: Cidr): string {
  return `${formatIp({ family, bits: first })}/${prefixBits}`
}

/** Reports whether two CIDRs are equal. */
export function isSameCidr(a: Cidr, b: Cidr): boolean {
  return a.first === b.first && a.prefixBits === b.prefixBits && a.family === b.family
}

/** Returns the network address of `ip` for a prefix length of `prefixBits`. */
export function maskIp(ip: Ip, prefixBits: number): Ip {
  const hostBits = BigInt(ADDRESS_BITS[ip.family] - prefixBits)
  return { family: ip.family, bits: (ip.bits >> hostBits) << hostBits }
}

/** Reports whether an address is IPv6 link-local, that is, in fe80::/10 (RFC 4291 §2.5.6). */
export function isLinkLocal(ip: Ip): boolean {
  return ip.family === 'ipv6' && maskIp(ip, 10).bits === 0xfe80n << 112n
}

/** Reports whether an address is in 127.0.0.0/8 (RFC 1122 §3.2.1.3) or is ::1 (RFC 4291 §2.5.3). */
export function isLoopback({ family, bits }: Ip): boolean {
  return family === 'ipv4' ? bits >> 24n === 127n : bits === 1n
}

/** Returns the address range that a CIDR covers. */
export function convertCidrToRange({ family, first, prefixBits }: Cidr): IpRange {
  return { family, first, last: first + (1n << BigInt(ADDRESS_BITS[family] - prefixBits)) - 1n }
}

/** Reports whether a CIDR contains an IP address. */
export function isIpInCidrPrefix({ family, first, prefixBits }: Cidr, ip: Ip): boolean {
  return ip.family === family && maskIp(ip, prefixBits).bits === first
}

/** Returns the range that consists of a single IP address. */
export function convertIpToRange({ family, bits }: Ip): IpRange {
  return { family, first: bits, last: bits }
}

/** Reports whether two IP ranges have an address in common. */
export function doRangesOverlap(a: IpRange, b: IpRange): boolean {
  return a.family === b.family && a.first <= b.last && b.first <= a.last
}

/**
 * Returns the parts of an IP range that no range in `excluded` covers. The excluded ranges must overlap the given range
 * and be sorted by their first address.
 */
export function subtractRanges({ family, first, last }: IpRange, excluded: readonly IpRange[]): readonly IpRange[] {
  const gaps: IpRange[] = []
  // The first address after all excluded ranges seen so far. Excluded ranges may overlap each other.
  let gapStart = first
  for (const range of excluded) {
    if (range.first > gapStart) gaps.push({ family, first: gapStart, last: range.first - 1n })
    if (range.last >= gapStart) gapStart = range.last + 1n
  }

  if (gapStart <= last) gaps.push({ family, first: gapStart, last })
  return gaps
}

/** Formats an IP range as `192.0.2.10-192.0.2.20`, the notation of an IPAddressPool's spec.addresses. */
export function formatRange({ family, first, last }: IpRange): string {
  return `${formatIp({ family, bits: first })}-${formatIp({ family, bits: last })}`
}

/** Returns the prefix length of the largest CIDR that fits within an IP range. */
export function findWidestPrefixLength({ family, first, last }: IpRange): number {
  // Take the largest power of two that does not exceed the size of the range. A CIDR must start at a multiple of its
  // size, so one of that size might not fit, but one of half that size always does.
  const addressCount = last - first + 1n
  const hostBits = addressCount.toString(2).length - 1 // This is floor(log2(addressCount)) for a bigint.
  const size = 1n << BigInt(hostBits)

  // Round `first` up to a multiple of `size`.
  const firstAligned = ((first + size - 1n) / size) * size
  const fitsFullSize = firstAligned + size - 1n <= last
  return ADDRESS_BITS[family] - (fitsFullSize ? hostBits : hostBits - 1)
}

/** Splits a prefix into the prefixes whose length is the next multiple of `stepBits`. An aligned prefix is kept. */
export function splitToAlignedPrefixes({ family, first, prefixBits: originalBits }: Cidr, stepBits: number): Cidr[] {
  const prefixBits = Math.ceil(originalBits / stepBits) * stepBits
  const size = 1n << BigInt(ADDRESS_BITS[family] - prefixBits)
  return Array.from({ length: 2 ** (prefixBits - originalBits) }, (_, at) => ({
    family,
    first: first + BigInt(at) * size,
    prefixBits,
  }))
}
