// SPDX-License-Identifier: Apache-2.0
/** Defines an IPAddressPool while it is being translated, and the operations on its address ranges. */
import { compareIp, type Ip } from '../../../net/ip.ts'
import {
  convertCidrToRange,
  convertIpToRange,
  doRangesOverlap,
  findWidestPrefixLength,
  formatCidr,
  formatRange,
  type IpRange,
  parseCidr,
  subtractRanges,
} from '../../../net/prefix.ts'
import type { SourceField } from './source-field.ts'
import type { SourceService } from './source-services.ts'

export type PoolDraft = {
  readonly name: string
  readonly source: SourceField
  ranges: readonly IpRange[]
  autoAssign: boolean
  avoidBuggyIPs?: boolean
  /** The only namespaces that may use the pool. */
  namespaces?: readonly string[] | undefined
  /** The other fields of spec.serviceAllocation. */
  readonly selectors?: Readonly<Record<string, unknown>>
}

/** Parses a CIDR in `field`. With `skipsEnds`, a CIDR of more than two addresses loses its first and last address. */
export function readCidrRange(field: SourceField, text: string, { skipsEnds = false } = {}): IpRange {
  const cidr = parseCidr(text.trim()) ?? field.reject(text, 'a CIDR such as 192.0.2.0/24')
  const range = convertCidrToRange(cidr)

  const { family, first, last } = range
  return skipsEnds && last - first > 1n ? { family, first: first + 1n, last: last - 1n } : range
}

/** Returns the range between two addresses that were read from `field`. */
export function buildRange(field: SourceField, first: Ip, last: Ip): IpRange {
  if (first.family !== last.family) field.fail('the range starts in one address family and ends in the other')
  if (first.bits > last.bits) field.fail('the range starts above its end; swap the two addresses')
  return { family: first.family, first: first.bits, last: last.bits }
}

/** Sorts ranges, and joins those that overlap. */
export function normalizeRanges(ranges: readonly IpRange[]): readonly IpRange[] {
  const joined: IpRange[] = []
  for (const range of ranges.toSorted((a, b) => compareIp(getStart(a), getStart(b)))) {
    const previous = joined.at(-1)
    if (!previous || !doRangesOverlap(previous, range)) joined.push(range)
    else if (range.last > previous.last) joined[joined.length - 1] = { ...previous, last: range.last }
  }
  return joined
}

/** Removes addresses from a pool, and returns whether it had any of them. */
export function removeRanges(pool: PoolDraft, removed: readonly IpRange[]): boolean {
  const hasOverlap = pool.ranges.some((range) => removed.some((other) => doRangesOverlap(range, other)))
  if (!hasOverlap) return false

  const sorted = normalizeRanges(removed)
  const listOverlaps = (range: IpRange): readonly IpRange[] => sorted.filter((other) => doRangesOverlap(range, other))
  pool.ranges = pool.ranges.flatMap((range) => subtractRanges(range, listOverlaps(range)))
  return true
}

/** Returns whether an address is in one of the ranges. */
export function containsIp({ ranges }: Pick<PoolDraft, 'ranges'>, ip: Ip): boolean {
  return ranges.some((range) => doRangesOverlap(range, convertIpToRange(ip)))
}

/** Returns whether a pool is for kube-vip's addresses. */
export function isKubeVipPool({ source }: PoolDraft): boolean {
  return !source.object.kind.startsWith('Cilium')
}

/** Returns the Services that have an address of a pool. */
export function listUsers(pool: PoolDraft, services: readonly SourceService[]): readonly SourceService[] {
  return services.filter(({ addresses }) => addresses.some((ip) => containsIp(pool, ip)))
}

/** Returns the spec of the IPAddressPool. Fields that have their default are undefined. */
export function buildPoolSpec({ ranges, autoAssign, avoidBuggyIPs, namespaces, selectors }: PoolDraft): object {
  const serviceAllocation = { namespaces, ...selectors }
  return {
    addresses: ranges.map(formatCidrOrRange),
    autoAssign: autoAssign ? undefined : false,
    avoidBuggyIPs: avoidBuggyIPs || undefined,
    serviceAllocation: Object.values(serviceAllocation).some(Boolean) ? serviceAllocation : undefined,
  }
}

/** Formats a range as a CIDR if it covers exactly one prefix. */
function formatCidrOrRange(range: IpRange): string {
  const cidr = { ...range, prefixBits: findWidestPrefixLength(range) }
  const isCidr = parseCidr(formatCidr(cidr))?.first === range.first && convertCidrToRange(cidr).last === range.last
  return isCidr ? formatCidr(cidr) : formatRange(range)
}

function getStart({ family, first }: IpRange): Ip {
  return { family, bits: first }
}
