// SPDX-License-Identifier: Apache-2.0
/**
 * IP addresses represented as a family and an integer. Text is parsed once on input and formatted canonically (RFC
 * 5952). An IPv4-mapped IPv6 address (::ffff:a.b.c.d) is treated as IPv4, as in Go's net.IP, whose text form the layer
 * 2 election hashes.
 */
export type IpFamily = 'ipv4' | 'ipv6'
export type Ip = Readonly<{ family: IpFamily; bits: bigint }>

export const ADDRESS_BITS: Readonly<Record<IpFamily, number>> = { ipv4: 32, ipv6: 128 }

/** The names of the families in messages. */
export const IP_FAMILY_NAMES: Readonly<Record<IpFamily, string>> = { ipv4: 'IPv4', ipv6: 'IPv6' }

const IPV4_MAPPED_FIRST = 0xffff_0000_0000n
const IPV4_MAPPED_LAST = 0xffff_ffff_ffffn

/** Reports whether two IP addresses are equal. */
export function isSameIp(a: Ip, b: Ip): boolean {
  return a.bits === b.bits && a.family === b.family
}

/** The length of ffff:ffff:ffff:ffff:ffff:ffff:255.255.255.255. */
export const MAX_IP_CHARS = 45
const ZERO_CHAR_CODE = 48
/** The value of an IPv4 octet before its first digit has been read. */
const NO_DIGITS = -1
/** Number of 16-bit groups in an IPv6 address. */
const IPV6_GROUPS = 8

/** Parses an IPv4 or IPv6 address without a zone. Returns undefined if the text is invalid. */
export function parseIp(text: string): Ip | undefined {
  if (text.length > MAX_IP_CHARS) return undefined

  if (!text.includes(':')) {
    const value = parseIpv4(text)
    return value === undefined ? undefined : { family: 'ipv4', bits: BigInt(value) }
  }

  const bits = parseIpv6(text)
  if (bits === undefined) return undefined
  const isIpv4Mapped = bits >= IPV4_MAPPED_FIRST && bits <= IPV4_MAPPED_LAST
  return isIpv4Mapped ? { family: 'ipv4', bits: bits - IPV4_MAPPED_FIRST } : { family: 'ipv6', bits }
}

/**
 * Parses a dotted-decimal IPv4 address into a 32-bit number. Leading zeros are rejected because some parsers read them
 * as octal.
 */
function parseIpv4(text: string): number | undefined {
  let value = 0
  let octet = NO_DIGITS
  let dots = 0

  for (let i = 0; i < text.length; i++) {
    if (text[i] === '.') {
      if (octet === NO_DIGITS) return undefined
      value = value * 256 + octet
      octet = NO_DIGITS
      dots++
      continue
    }

    const digit = text.charCodeAt(i) - ZERO_CHAR_CODE
    const isDigit = digit >= 0 && digit <= 9
    const followsLeadingZero = octet === 0
    if (!isDigit || followsLeadingZero) return undefined

    octet = octet === NO_DIGITS ? digit : octet * 10 + digit
    if (octet > 255) return undefined
  }

  const hasFourOctets = dots === 3 && octet !== NO_DIGITS
  return hasFourOctets ? value * 256 + octet : undefined
}

function parseIpv6(text: string): bigint | undefined {
  const halves = text.split('::')
  if (halves.length > 2) return undefined

  const isCompressed = halves.length === 2
  const head = parseGroups(halves[0] ?? '', { isLast: !isCompressed })
  const tail = isCompressed ? parseGroups(halves[1] ?? '', { isLast: true }) : []
  if (!head || !tail) return undefined

  // `::` stands for at least one group of zeros.
  const missing = IPV6_GROUPS - head.length - tail.length
  const hasValidLength = isCompressed ? missing >= 1 : missing === 0
  if (!hasValidLength) return undefined

  let bits = 0n
  for (const group of [...head, ...Array.from({ length: missing }, () => 0), ...tail]) {
    bits = (bits << 16n) | BigInt(group)
  }
  return bits
}

/** Parses colon-separated 16-bit groups of an IPv6 address. Only the last part of the address may be dotted decimal. */
function parseGroups(text: string, { isLast }: Readonly<{ isLast: boolean }>): number[] | undefined {
  if (text === '') return []

  const groups: number[] = []
  const pieces = text.split(':')
  for (const [index, piece] of pieces.entries()) {
    if (isLast && index === pieces.length - 1 && piece.includes('.')) {
      const value = parseIpv4(piece)
      if (value === undefined) return undefined
      groups.push(value >>> 16, value & 0xffff)
    } else if (/^[0-9a-fA-F]{1,4}$/.test(piece)) {
      groups.push(Number.parseInt(piece, 16))
    } else {
      return undefined
    }
  }
  return groups
}

/** Returns the opposite IP family: IPv6 for IPv4, and IPv4 for IPv6. */
export function getOtherFamily(family: IpFamily): IpFamily {
  return family === 'ipv4' ? 'ipv6' : 'ipv4'
}

/**
 * Formats an IP address canonically: dotted decimal for IPv4, and RFC 5952 for IPv6 (lowercase, with the first longest
 * run of two or more zero groups written as ::).
 */
export function formatIp({ family, bits }: Ip): string {
  if (family === 'ipv4') {
    const value = Number(bits)
    return `${value >>> 24}.${(value >>> 16) & 255}.${(value >>> 8) & 255}.${value & 255}`
  }

  // Split the 128 bits into eight 16-bit groups, the most significant first.
  const groups = Array.from({ length: IPV6_GROUPS }, (_, i) => Number((bits >> BigInt(112 - 16 * i)) & 0xffffn))
  const run = findLongestZeroRun(groups)
  const hex = groups.map((group) => group.toString(16))
  if (run.length < 2) return hex.join(':')

  const head = hex.slice(0, run.start).join(':')
  const tail = hex.slice(run.start + run.length).join(':')
  return `${head}::${tail}`
}

function findLongestZeroRun(groups: readonly number[]): { start: number; length: number } {
  let best = { start: 0, length: 0 }
  let start = 0
  while (start < IPV6_GROUPS) {
    let length = 0
    while (start + length < IPV6_GROUPS && groups[start + length] === 0) length++
    if (length > best.length) best = { start, length }

    // Skip the run and the nonzero group that ends it.
    start += length + 1
  }
  return best
}

/** Compares IP addresses for sorting: IPv4 before IPv6, then numerically. */
export function compareIp(a: Ip, b: Ip): number {
  if (a.family !== b.family) return a.family === 'ipv4' ? -1 : 1
  if (a.bits === b.bits) return 0
  return a.bits < b.bits ? -1 : 1
}

/** Joins a host and a port as in a URL, with brackets around an IPv6 address (RFC 3986 §3.2.2). */
export function formatHostPort(host: string, port: number | string): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`
}
