// SPDX-License-Identifier: Apache-2.0
/**
 * Computes the cells of a pool's grid in the web UI. Each cell represents one address, or a range of addresses if the
 * pool is large.
 */

import {
  type ConflictRow,
  isTrouble,
  type PoolRow,
  type PromisedRow,
  type ServiceRow,
} from '../../advice/status-document.ts'
import { type Family, formatIp, parseIp } from '../../lib/ip.ts'
import { parseCidr, type Range, rangeOf } from '../../lib/prefix.ts'
import { linkTo } from './selection.ts'

export type CellState = 'free' | 'used' | 'shared' | 'trouble' | 'conflict' | 'never' | 'promised'

export type PoolCell = Readonly<{
  state: CellState
  /** Tooltip with the address or range and the Services that use it. */
  title: string
  /** Link that selects the cell's contents, or null if the cell is unused. */
  href: string | null
  /** Fraction of the range that is in use, from 0 to 1. */
  fill: number
}>

export type PoolBlock = Readonly<{ text: string; cells: readonly PoolCell[] }>

/** Maximum size of an address block that is drawn with one cell per address. Larger blocks are drawn as ranges. */
const MOST_SINGLE = 256n
const MOST_RANGES = 128n
/**
 * Maximum size of an address block that is divided into ranges. For larger blocks, only the addresses in use are drawn.
 */
const MOST_DIVIDED = 1n << 20n

/** An address that is in use, or that is reserved or retained for the Service that `reservation` describes. */
type Held = Readonly<{
  bits: bigint
  ip: string
  services: readonly ServiceRow[]
  isDisputed: boolean
  promise?: string
}>
export type AddressesInUse = Readonly<Record<Family, readonly Held[]>>

/** Returns all addresses that are in use or reserved, by IP family and in numeric order. */
export function heldAddresses(
  services: readonly ServiceRow[],
  conflicts: readonly ConflictRow[] | null,
  promised: readonly PromisedRow[] = [],
): AddressesInUse {
  const disputed = new Set(conflicts?.map(({ address }) => address))
  const pairs = services.flatMap((row) => row.addresses.map((ip) => [ip, row] as const))
  const found: Record<Family, Held[]> = { ipv4: [], ipv6: [] }
  for (const [ip, own] of Map.groupBy(pairs, ([text]) => text)) {
    const parsed = parseIp(ip)
    const rows = own.map(([, row]) => row)
    if (parsed) found[parsed.family].push({ bits: parsed.bits, ip, services: rows, isDisputed: disputed.has(ip) })
  }
  const waiting = new Map(promised.flatMap(({ addresses, what }) => addresses.map((ip) => [ip, what] as const)))
  for (const [ip] of pairs) waiting.delete(ip)
  for (const [ip, promise] of waiting) {
    const parsed = parseIp(ip)
    if (parsed) found[parsed.family].push({ bits: parsed.bits, ip, services: [], isDisputed: false, promise })
  }
  for (const list of [found.ipv4, found.ipv6]) list.sort((a, b) => (a.bits < b.bits ? -1 : 1))
  return found
}

/** Builds the grid cells for each address block of a pool, in the order of `spec.addresses`. */
export function blocksOf(pool: PoolRow, held: AddressesInUse): readonly PoolBlock[] {
  return pool.addresses.flatMap((text) => {
    const range = blockRange(text)
    return range ? { text, cells: cellsIn(range, { held: held[range.family], pool }) } : []
  })
}

/** Parses an entry of a pool's `spec.addresses`, either a range `a-b` or a CIDR. Returns undefined if it is invalid. */
export function blockRange(text: string): Range | undefined {
  const [from, to] = text.split('-').map((part) => parseIp(part.trim()))
  if (from && to) return { family: from.family, first: from.bits, last: to.bits }
  const cidr = parseCidr(text.trim())
  return cidr && rangeOf(cidr)
}

type Content = Readonly<{ held: readonly Held[]; pool: Pick<PoolRow, 'avoidBuggyIps'> }>

function cellsIn(range: Range, { held, pool }: Content): readonly PoolCell[] {
  const size = range.last - range.first + 1n
  const own = held.filter(({ bits }) => bits >= range.first && bits <= range.last)
  if (size > MOST_DIVIDED) return own.slice(0, Number(MOST_SINGLE)).map(cellOf)
  if (size > MOST_SINGLE) return rangesIn(range, own)
  const byBits = new Map(own.map((one) => [one.bits, one]))
  return Array.from({ length: Number(size) }, (_, index) => {
    const bits = range.first + BigInt(index)
    const one = byBits.get(bits)
    if (one) return cellOf(one)
    const isNever = pool.avoidBuggyIps && range.family === 'ipv4' && [0n, 255n].includes(bits & 255n)
    const ip = formatIp({ family: range.family, bits })
    return isNever
      ? { state: 'never', title: `${ip}: never assigned (avoidBuggyIPs)`, href: null, fill: 0 }
      : { state: 'free', title: `${ip}: free`, href: null, fill: 0 }
  })
}

function cellOf({ ip, services, isDisputed, promise }: Held): PoolCell {
  if (promise) return { state: 'promised', title: `${ip}: ${promise}`, href: linkTo('address', ip), fill: 1 }
  const names = services.map(({ service }) => service).join(', ')
  const [first] = services
  const href = services.length === 1 && first ? linkTo('service', first.service) : linkTo('address', ip)
  if (isDisputed)
    return { state: 'conflict', title: `${ip}: ${names}, in conflict`, href: linkTo('address', ip), fill: 1 }
  if (services.some(isTrouble)) return { state: 'trouble', title: `${ip}: ${names}, with trouble`, href, fill: 1 }
  return { state: services.length > 1 ? 'shared' : 'used', title: `${ip}: ${names}`, href, fill: 1 }
}

function rangesIn({ family, first, last }: Range, held: readonly Held[]): readonly PoolCell[] {
  const size = last - first + 1n
  let step = 2n
  while (size / step > MOST_RANGES) step *= 2n
  const cells: PoolCell[] = []
  for (let from = first; from <= last; from += step) {
    const to = from + step - 1n > last ? last : from + step - 1n
    const own = held.filter(({ bits }) => bits >= from && bits <= to)
    const text = `${formatIp({ family, bits: from })}-${formatIp({ family, bits: to })}`
    cells.push({
      state: rangeState(own),
      title: `${text}: ${own.length} of ${to - from + 1n} in use`,
      href: own.length === 0 ? null : linkTo('range', text),
      fill: own.length / Number(to - from + 1n),
    })
  }
  return cells
}

function rangeState(held: readonly Held[]): CellState {
  if (held.some(({ isDisputed }) => isDisputed)) return 'conflict'
  if (held.some(({ services }) => services.some(isTrouble))) return 'trouble'
  return held.length > 0 ? 'used' : 'free'
}

/** Returns the Services that have an address in the range `a-b`. */
export function servicesIn(text: string, services: readonly ServiceRow[]): readonly ServiceRow[] {
  const range = blockRange(text)
  if (!range) return []
  return services.filter(({ addresses }) => {
    return addresses.some((ip) => {
      const parsed = parseIp(ip)
      return parsed?.family === range.family && parsed.bits >= range.first && parsed.bits <= range.last
    })
  })
}
