// SPDX-License-Identifier: Apache-2.0
/** Lists the used addresses of a pool for the web UI. */

import {
  isServiceUnhealthy,
  type PoolStatusRow,
  type ServiceStatusRow,
  type StatusResponse,
} from '../diagnostics/status-response.ts'
import { formatList } from '../model/message-format.ts'
import { type Ip, parseIp } from '../net/ip.ts'
import { convertCidrToRange, type IpRange, parseCidr } from '../net/prefix.ts'
import { buildSelectionHref } from './selection.ts'

export type UsedAddress = Readonly<{
  address: string
  /** What is special about the address, or '' if one healthy Service uses it. */
  label: '' | 'shared' | 'reserved or retained' | 'unhealthy' | 'in conflict'
  isFaulty?: true
  /** The Services that use the address, or for whom it is reserved or retained. */
  users: string
  href: string
}>

export type PoolAddresses = Readonly<{ pool: PoolStatusRow; used: readonly UsedAddress[]; waitingCount: number }>

/**
 * Returns each pool with its addresses that are in use, reserved or retained: faulty ones first, then in numeric order.
 */
export function listPoolAddresses({
  pools,
  services,
  conflicts,
  reservations = [],
}: Pick<StatusResponse, 'pools' | 'services' | 'conflicts' | 'reservations'>): readonly PoolAddresses[] {
  const conflicting = new Set(conflicts?.map(({ address }) => address))
  const byAddress = new Map<string, UsedAddress>()

  for (const { addresses, description: users } of reservations) {
    for (const address of addresses) {
      byAddress.set(address, {
        address,
        label: 'reserved or retained',
        users,
        href: buildSelectionHref('address', address),
      })
    }
  }

  // The entry of an address that a Service uses replaces the entry of its reservation.
  const pairs = services.flatMap((row) => row.addresses.map((address) => ({ address, row })))
  for (const [address, entries] of Map.groupBy(pairs, (pair) => pair.address)) {
    const rows = entries.map(({ row }) => row)
    byAddress.set(address, describeAddress(address, rows, conflicting.has(address)))
  }

  const inNumericOrder = [...byAddress.values()]
    .flatMap((used) => {
      const ip = parseIp(used.address)
      return ip ? { ip, used } : []
    })
    .toSorted((a, b) => Number(a.ip.bits - b.ip.bits))
  const sorted = [
    ...inNumericOrder.filter(({ used }) => used.isFaulty),
    ...inNumericOrder.filter(({ used }) => !used.isFaulty),
  ]

  const awaited = services.flatMap(({ awaitedPools = [] }) => awaitedPools)
  const waitingByPool = Map.groupBy(awaited, (name) => name)

  return pools.map((pool) => {
    const ranges = pool.addresses.flatMap((text) => parseAddressBlock(text) ?? [])
    const isInPool = ({ family, bits }: Ip) =>
      ranges.some((range) => range.family === family && bits >= range.first && bits <= range.last)
    const waitingCount = waitingByPool.get(pool.name)?.length ?? 0
    return { pool, waitingCount, used: sorted.flatMap(({ ip, used }) => (isInPool(ip) ? used : [])) }
  })
}

function describeAddress(address: string, rows: readonly ServiceStatusRow[], hasConflict: boolean): UsedAddress {
  const users = formatList(rows.map(({ service }) => service))
  const isShared = rows.length > 1
  const linksToAddress = isShared || hasConflict
  const href = linksToAddress
    ? buildSelectionHref('address', address)
    : buildSelectionHref('service', rows[0]?.service ?? '')

  if (hasConflict || rows.some(isServiceUnhealthy)) {
    return { address, label: hasConflict ? 'in conflict' : 'unhealthy', isFaulty: true, users, href }
  }
  return { address, label: isShared ? 'shared' : '', users, href }
}

/** Parses an entry of a pool's `spec.addresses`, either a range `a-b` or a CIDR. Returns undefined if it is invalid. */
function parseAddressBlock(text: string): IpRange | undefined {
  const [from, to] = text.split('-').map((part) => parseIp(part.trim()))
  if (from && to) return { family: from.family, first: from.bits, last: to.bits }

  const cidr = parseCidr(text.trim())
  return cidr && convertCidrToRange(cidr)
}
