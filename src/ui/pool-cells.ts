// SPDX-License-Identifier: Apache-2.0
/**
 * Computes the cells of a pool's grid in the web UI. Each cell represents one address, or a range of addresses if the
 * pool is large.
 */

import {
  type AddressConflictRow,
  isServiceUnhealthy,
  type PoolStatusRow,
  type ReservationStatusRow,
  type ServiceStatusRow,
} from '../diagnostics/status-response.ts'
import { formatIp, type IpFamily, parseIp } from '../net/ip.ts'
import { convertCidrToRange, type IpRange, parseCidr } from '../net/prefix.ts'
import { buildSelectionHref } from './selection.ts'

export type PoolCellState = 'free' | 'used' | 'shared' | 'unhealthy' | 'conflict' | 'never' | 'reserved'

export type PoolCell = Readonly<{
  state: PoolCellState
  /** Tooltip with the address or range and the Services that use it. */
  title: string
  /** Link that selects the cell's contents, or null if the cell is unused. */
  href: string | null
  /** Fraction of the range that is in use, from 0 to 1. */
  fill: number
}>

export type PoolGridBlock = Readonly<{ text: string; cells: readonly PoolCell[] }>

/** Maximum size of an address block that is drawn with one cell per address. Larger blocks are drawn as ranges. */
const MAX_ADDRESS_CELLS = 256n
const MAX_RANGE_CELLS = 128n
/**
 * Maximum size of an address block that is divided into ranges. For larger blocks, only the addresses in use are drawn.
 */
const MAX_DIVIDED_BLOCK_SIZE = 1n << 20n

/** An address that is in use, or that is reserved or retained for the Service that `reservation` describes. */
type UsedAddress = Readonly<{
  bits: bigint
  ip: string
  services: readonly ServiceStatusRow[]
  hasConflict: boolean
  reservation?: string
}>
export type AddressesInUse = Readonly<Record<IpFamily, readonly UsedAddress[]>>

/** Returns all addresses that are in use or reserved, by IP family and in numeric order. */
export function indexUsedAddresses(
  services: readonly ServiceStatusRow[],
  conflicts: readonly AddressConflictRow[] | null,
  reservations: readonly ReservationStatusRow[] = [],
): AddressesInUse {
  const conflicting = new Set(conflicts?.map(({ address }) => address))
  const pairs = services.flatMap((row) => row.addresses.map((ip) => [ip, row] as const))
  const found: Record<IpFamily, UsedAddress[]> = { ipv4: [], ipv6: [] }
  for (const [ip, entries] of Map.groupBy(pairs, ([text]) => text)) {
    const parsed = parseIp(ip)
    const rows = entries.map(([, row]) => row)
    if (parsed) found[parsed.family].push({ bits: parsed.bits, ip, services: rows, hasConflict: conflicting.has(ip) })
  }
  const reserved = new Map(
    reservations.flatMap(({ addresses, description }) => addresses.map((ip) => [ip, description] as const)),
  )
  for (const [ip] of pairs) reserved.delete(ip)
  for (const [ip, reservation] of reserved) {
    const parsed = parseIp(ip)
    if (parsed) found[parsed.family].push({ bits: parsed.bits, ip, services: [], hasConflict: false, reservation })
  }
  for (const list of [found.ipv4, found.ipv6]) list.sort((a, b) => (a.bits < b.bits ? -1 : 1))
  return found
}

/** Builds the cells of the web UI's address grid for each address block of a pool, in the order of `spec.addresses`. */
export function buildPoolBlocks(pool: PoolStatusRow, used: AddressesInUse): readonly PoolGridBlock[] {
  return pool.addresses.flatMap((text) => {
    const range = parseAddressBlock(text)
    return range ? { text, cells: buildCells(range, { used: used[range.family], pool }) } : []
  })
}

/** Parses an entry of a pool's `spec.addresses`, either a range `a-b` or a CIDR. Returns undefined if it is invalid. */
export function parseAddressBlock(text: string): IpRange | undefined {
  const [from, to] = text.split('-').map((part) => parseIp(part.trim()))
  if (from && to) return { family: from.family, first: from.bits, last: to.bits }
  const cidr = parseCidr(text.trim())
  return cidr && convertCidrToRange(cidr)
}

type BlockContext = Readonly<{ used: readonly UsedAddress[]; pool: Pick<PoolStatusRow, 'avoidBuggyIps'> }>

function buildCells(range: IpRange, { used, pool }: BlockContext): readonly PoolCell[] {
  const size = range.last - range.first + 1n
  const inRange = used.filter(({ bits }) => bits >= range.first && bits <= range.last)
  if (size > MAX_DIVIDED_BLOCK_SIZE) return inRange.slice(0, Number(MAX_ADDRESS_CELLS)).map(buildAddressCell)
  if (size > MAX_ADDRESS_CELLS) return buildRangeCells(range, inRange)
  const byBits = new Map(inRange.map((one) => [one.bits, one]))
  return Array.from({ length: Number(size) }, (_, index) => {
    const bits = range.first + BigInt(index)
    const one = byBits.get(bits)
    if (one) return buildAddressCell(one)
    const isAvoided = pool.avoidBuggyIps && range.family === 'ipv4' && [0n, 255n].includes(bits & 255n)
    const ip = formatIp({ family: range.family, bits })
    return isAvoided
      ? { state: 'never', title: `${ip}: never assigned (avoidBuggyIPs)`, href: null, fill: 0 }
      : { state: 'free', title: `${ip}: free`, href: null, fill: 0 }
  })
}

function buildAddressCell({ ip, services, hasConflict, reservation }: UsedAddress): PoolCell {
  if (reservation)
    return { state: 'reserved', title: `${ip}: ${reservation}`, href: buildSelectionHref('address', ip), fill: 1 }
  const names = services.map(({ service }) => service).join(', ')
  const [first] = services
  const href =
    services.length === 1 && first ? buildSelectionHref('service', first.service) : buildSelectionHref('address', ip)
  if (hasConflict)
    return {
      state: 'conflict',
      title: `${ip}: ${names}, in conflict`,
      href: buildSelectionHref('address', ip),
      fill: 1,
    }
  if (services.some(isServiceUnhealthy))
    return { state: 'unhealthy', title: `${ip}: ${names}, unhealthy`, href, fill: 1 }
  return { state: services.length > 1 ? 'shared' : 'used', title: `${ip}: ${names}`, href, fill: 1 }
}

function buildRangeCells({ family, first, last }: IpRange, used: readonly UsedAddress[]): readonly PoolCell[] {
  const size = last - first + 1n
  let step = 2n
  while (size / step > MAX_RANGE_CELLS) step *= 2n
  const cells: PoolCell[] = []
  for (let from = first; from <= last; from += step) {
    const to = from + step - 1n > last ? last : from + step - 1n
    const inRange = used.filter(({ bits }) => bits >= from && bits <= to)
    const text = `${formatIp({ family, bits: from })}-${formatIp({ family, bits: to })}`
    cells.push({
      state: getRangeState(inRange),
      title: `${text}: ${inRange.length} of ${to - from + 1n} in use`,
      href: inRange.length === 0 ? null : buildSelectionHref('range', text),
      fill: inRange.length / Number(to - from + 1n),
    })
  }
  return cells
}

function getRangeState(used: readonly UsedAddress[]): PoolCellState {
  if (used.some(({ hasConflict }) => hasConflict)) return 'conflict'
  if (used.some(({ services }) => services.some(isServiceUnhealthy))) return 'unhealthy'
  return used.length > 0 ? 'used' : 'free'
}

/** Returns the Services that have an address in the range `a-b`. */
export function findServicesInRange(text: string, services: readonly ServiceStatusRow[]): readonly ServiceStatusRow[] {
  const range = parseAddressBlock(text)
  if (!range) return []
  return services.filter(({ addresses }) => {
    return addresses.some((ip) => {
      const parsed = parseIp(ip)
      return parsed?.family === range.family && parsed.bits >= range.first && parsed.bits <= range.last
    })
  })
}
