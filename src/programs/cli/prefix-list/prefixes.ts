// SPDX-License-Identifier: Apache-2.0
/**
 * Computes the minimal set of prefixes that covers the routes speakers may advertise for the pools, and formats it as
 * FRR, BIRD or Cisco IOS configuration.
 */
import { type Family, WIDTH } from '../../../lib/ip.ts'
import { type Cidr, formatCidr, mask, type Range, rangeOf } from '../../../lib/prefix.ts'
import type { Model } from '../../../model/model.ts'

/** One prefix list entry, which permits all routes within `prefix` whose prefix length is `routeBits`. */
export type Permitted = Readonly<{ prefix: Cidr; routeBits: number }>

export const ROUTER_LANGUAGES = ['frr', 'bird', 'cisco'] as const
export type RouterLanguage = (typeof ROUTER_LANGUAGES)[number]

const FAMILIES: readonly Family[] = ['ipv4', 'ipv6']
/** Step between sequence numbers. As on routers, the gaps allow entries to be inserted by hand. */
const SEQUENCE_STEP = 5

/**
 * Returns the prefix list entries for the routes of one IP family that the BGPAdvertisements produce, sorted by
 * address. Without any BGPAdvertisement, assumes a host route for every pool address.
 */
export function permittedRoutes({ pools, bgpByPool }: Model, family: Family, isAdvertised: boolean): Permitted[] {
  const key = family === 'ipv4' ? 'aggregationLength' : 'aggregationLengthV6'
  const announced = pools.flatMap(({ name, blocks }) => {
    const lengths = isAdvertised ? (bgpByPool.get(name) ?? []).map((ad) => ad[key]) : [WIDTH[family]]
    const ranges = blocks.map(({ range }) => range).filter((range) => range.family === family)
    return ranges.flatMap((range) => lengths.map((routeBits) => ({ routeBits, range: widened(range, routeBits) })))
  })
  const byLength = Map.groupBy(announced, ({ routeBits }) => routeBits)
  const permitted = [...byLength].flatMap(([routeBits, found]) =>
    united(found.map(({ range }) => range)).flatMap((range) =>
      prefixesIn(range).map((prefix) => ({ prefix, routeBits })),
    ),
  )
  return permitted.toSorted((a, b) => (a.prefix.first < b.prefix.first ? -1 : a.prefix.first > b.prefix.first ? 1 : 0))
}

/** Extends a range to the boundaries of the aggregate routes of length `routeBits` that contain its addresses. */
function widened({ family, first, last }: Range, routeBits: number): Range {
  const [start, end] = [first, last].map((bits) => ({ family, first: mask({ family, bits }, routeBits).bits }))
  if (!start || !end) throw new RangeError('a range has two ends')
  return { family, first: start.first, last: rangeOf({ ...end, prefixBits: routeBits }).last }
}

/** Merges overlapping or adjacent ranges of one IP family. */
function united(ranges: readonly Range[]): Range[] {
  const result: Range[] = []
  for (const range of ranges.toSorted((a, b) => (a.first < b.first ? -1 : 1))) {
    const before = result.at(-1)
    if (!before || range.first > before.last + 1n) result.push(range)
    else if (range.last > before.last) result[result.length - 1] = { ...before, last: range.last }
  }
  return result
}

/** Converts an address range to the smallest list of CIDRs that covers it exactly. */
export function prefixesIn({ family, first, last }: Range): Cidr[] {
  const prefixes: Cidr[] = []
  for (let start = first; start <= last; ) {
    let prefixBits: number = WIDTH[family]
    const isInside = (bits: number) =>
      mask({ family, bits: start }, bits).bits === start &&
      rangeOf({ family, first: start, prefixBits: bits }).last <= last
    while (prefixBits > 0 && isInside(prefixBits - 1)) prefixBits--
    const prefix = { family, first: start, prefixBits }
    prefixes.push(prefix)
    start = rangeOf(prefix).last + 1n
  }
  return prefixes
}

/**
 * Formats the prefix lists `metallb-ipv4` and `metallb-ipv6` in the given router syntax (BIRD names use underscores).
 * An IP family without routes is omitted.
 */
export function prefixLists(model: Model, isAdvertised: boolean, language: RouterLanguage): string {
  const lists = FAMILIES.map((family) => ({ family, permitted: permittedRoutes(model, family, isAdvertised) }))
  const format = language === 'bird' ? birdSet : prefixList
  return lists.map(({ family, permitted }) => (permitted.length === 0 ? '' : format(family, permitted))).join('')
}

/** Formats a prefix list for FRR or Cisco IOS, which share this syntax. */
function prefixList(family: Family, permitted: readonly Permitted[]): string {
  const command = family === 'ipv4' ? 'ip' : 'ipv6'
  const lines = permitted.map(({ prefix, routeBits }, index) => {
    const sequence = (index + 1) * SEQUENCE_STEP
    const most = routeBits < WIDTH[family] ? ` le ${routeBits}` : ''
    const lengths = prefix.prefixBits === routeBits ? '' : ` ge ${routeBits}${most}`
    return `${command} prefix-list metallb-${family} seq ${sequence} permit ${formatCidr(prefix)}${lengths}\n`
  })
  return lines.join('')
}

function birdSet(family: Family, permitted: readonly Permitted[]): string {
  const patterns = permitted.map(({ prefix, routeBits }) => {
    return `  ${formatCidr(prefix)}${prefix.prefixBits === routeBits ? '' : `{${routeBits},${routeBits}}`}`
  })
  return `define metallb_${family} = [\n${patterns.join(',\n')}\n];\n`
}
