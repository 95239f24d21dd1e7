// SPDX-License-Identifier: Apache-2.0
/**
 * Computes the minimal set of prefixes that covers the routes speakers may advertise for the pools, and formats it as
 * FRR, BIRD or Cisco IOS configuration.
 */

import type { ConfigModel } from '../../model/config/config-model.ts'
import { ADDRESS_BITS, type IpFamily } from '../../net/ip.ts'
import { type Cidr, convertCidrToRange, formatCidr, type IpRange, maskIp } from '../../net/prefix.ts'

/** One prefix list entry, which permits all routes within `prefix` whose prefix length is `routeBits`. */
type PrefixListEntry = Readonly<{ prefix: Cidr; routeBits: number }>

export const ROUTER_SYNTAXES = ['frr', 'bird', 'cisco'] as const
export type RouterSyntax = (typeof ROUTER_SYNTAXES)[number]

const FAMILIES: readonly IpFamily[] = ['ipv4', 'ipv6']
/** Step between sequence numbers. As on routers, the gaps allow entries to be inserted by hand. */
const SEQUENCE_STEP = 5

/**
 * Returns the prefix list entries for the routes of one IP family that the BGPAdvertisements produce, sorted by
 * address. Without any BGPAdvertisement, assumes a host route for every pool address.
 *
 * For example, the pool 192.0.2.10-192.0.2.20 with aggregation length 28 produces the routes 192.0.2.0/28 and
 * 192.0.2.16/28. One entry permits both: the prefix 192.0.2.0/27 with `routeBits` 28.
 */
function computePrefixListEntries(
  { pools, bgpByPool }: ConfigModel,
  family: IpFamily,
  hasAdvertisements: boolean,
): PrefixListEntry[] {
  const lengthField = family === 'ipv4' ? 'aggregationLength' : 'aggregationLengthV6'
  // For each address range and aggregation length of a pool, find the range that its routes cover.
  const announced = pools.flatMap(({ name, blocks }) => {
    const lengths = hasAdvertisements
      ? (bgpByPool.get(name) ?? []).map((advertisement) => advertisement[lengthField])
      : [ADDRESS_BITS[family]]
    const ranges = blocks.map(({ range }) => range).filter((range) => range.family === family)
    return ranges.flatMap((range) =>
      lengths.map((routeBits) => ({ routeBits, range: alignToAggregates(range, routeBits) })),
    )
  })

  // An entry permits only one route length, so ranges are merged only with those of the same length.
  const byLength = Map.groupBy(announced, ({ routeBits }) => routeBits)
  const permitted = [...byLength].flatMap(([routeBits, group]) => {
    const mergedRanges = mergeRanges(group.map(({ range }) => range))
    return mergedRanges.flatMap(rangeToCidrs).map((prefix) => ({ prefix, routeBits }))
  })
  return permitted.toSorted(compareByAddress)
}

function compareByAddress(a: PrefixListEntry, b: PrefixListEntry): number {
  if (a.prefix.first === b.prefix.first) return 0
  return a.prefix.first < b.prefix.first ? -1 : 1
}

/** Extends a range to the boundaries of the aggregate routes of length `routeBits` that contain its addresses. */
function alignToAggregates({ family, first, last }: IpRange, routeBits: number): IpRange {
  const lastAggregate = { family, first: maskIp({ family, bits: last }, routeBits).bits, prefixBits: routeBits }
  return {
    family,
    first: maskIp({ family, bits: first }, routeBits).bits,
    last: convertCidrToRange(lastAggregate).last,
  }
}

/** Merges overlapping or adjacent ranges of one IP family. */
function mergeRanges(ranges: readonly IpRange[]): IpRange[] {
  const result: IpRange[] = []
  for (const range of ranges.toSorted((a, b) => (a.first < b.first ? -1 : 1))) {
    const previous = result.at(-1)
    if (!previous || range.first > previous.last + 1n) result.push(range)
    else if (range.last > previous.last) result[result.length - 1] = { ...previous, last: range.last }
  }
  return result
}

/** Converts an address range to the smallest list of CIDRs that covers it exactly. */
export function rangeToCidrs({ family, first, last }: IpRange): Cidr[] {
  const prefixes: Cidr[] = []
  let start = first
  while (start <= last) {
    // Find the largest CIDR that begins at `start` and ends within the range, by widening a single address bit by bit.
    const fits = (length: number) => {
      const isAligned = maskIp({ family, bits: start }, length).bits === start
      return isAligned && convertCidrToRange({ family, first: start, prefixBits: length }).last <= last
    }
    let prefixBits: number = ADDRESS_BITS[family]
    while (prefixBits > 0 && fits(prefixBits - 1)) prefixBits--

    const prefix = { family, first: start, prefixBits }
    prefixes.push(prefix)
    start = convertCidrToRange(prefix).last + 1n
  }
  return prefixes
}

/**
 * Formats the prefix lists `metallb-ipv4` and `metallb-ipv6` in the given router syntax (BIRD names use underscores).
 * An IP family without routes is omitted.
 */
export function formatPrefixLists(model: ConfigModel, hasAdvertisements: boolean, syntax: RouterSyntax): string {
  const lists = FAMILIES.map((family) => ({
    family,
    permitted: computePrefixListEntries(model, family, hasAdvertisements),
  }))
  const format = syntax === 'bird' ? formatBirdPrefixSet : formatFrrPrefixList
  return lists.map(({ family, permitted }) => (permitted.length === 0 ? '' : format(family, permitted))).join('')
}

/**
 * Formats a prefix list for FRR or Cisco IOS, which share this syntax. An example of a line is
 * `ip prefix-list metallb-ipv4 seq 5 permit 192.0.2.0/24 ge 28 le 28`.
 */
function formatFrrPrefixList(family: IpFamily, permitted: readonly PrefixListEntry[]): string {
  const command = family === 'ipv4' ? 'ip' : 'ipv6'
  const lines = permitted.map(({ prefix, routeBits }, index) => {
    const sequence = (index + 1) * SEQUENCE_STEP
    // Without ge and le, an entry matches only the prefix itself. With only ge, it matches all lengths up to a host
    // route.
    const upperBound = routeBits < ADDRESS_BITS[family] ? ` le ${routeBits}` : ''
    const lengths = prefix.prefixBits === routeBits ? '' : ` ge ${routeBits}${upperBound}`
    return `${command} prefix-list metallb-${family} seq ${sequence} permit ${formatCidr(prefix)}${lengths}\n`
  })
  return lines.join('')
}

function formatBirdPrefixSet(family: IpFamily, permitted: readonly PrefixListEntry[]): string {
  const patterns = permitted.map(({ prefix, routeBits }) => {
    const lengths = prefix.prefixBits === routeBits ? '' : `{${routeBits},${routeBits}}`
    return `  ${formatCidr(prefix)}${lengths}`
  })
  return `define metallb_${family} = [\n${patterns.join(',\n')}\n];\n`
}
