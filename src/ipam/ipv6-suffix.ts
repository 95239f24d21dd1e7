// SPDX-License-Identifier: Apache-2.0
/**
 * Lets a Service keep its suffix, the last 64 bits of its IPv6 address, when the prefix of its pool changes. Firewall
 * rules and dynamic DNS often name only the suffix, which therefore must not pass to another Service. This file does not
 * modify the allocation table.
 */
import { formatIp, type Ip, parseIp } from '../net/ip.ts'
import { isAutomaticRequest } from './allocation-request.ts'
import type { AllocationRequest } from './allocation-request-types.ts'
import type { AllocationTable } from './allocation-table.ts'

const SUFFIX_MASK = (1n << 64n) - 1n

/**
 * Returns the suffix that a Service should keep, or null if there is none. That is the suffix of the IPv6 address in its
 * status, or else in its retention record, if no pool has that address and the Service requests no address.
 */
export function findSuffixToKeep(table: AllocationTable, { service, requested }: AllocationRequest): bigint | null {
  const needsIpv6 = service.clusterFamilies.includes('ipv6') && service.type === 'LoadBalancer'
  if (!needsIpv6 || !isAutomaticRequest(requested)) return null

  const recorded = table.reservations.getRecord(service.key)?.addresses ?? []
  const addresses = [...service.ingress.map(({ ip }) => ip), ...recorded]
  const previous = addresses.map((address) => parseIp(address)).find((ip) => ip?.family === 'ipv6')
  return previous && !table.findPool(previous) ? previous.bits & SUFFIX_MASK : null
}

/** Returns whether `ip` is an IPv6 address with the suffix that the Service should keep. */
export function hasSuffixToKeep(table: AllocationTable, request: AllocationRequest, ip: Ip): boolean {
  return ip.family === 'ipv6' && (ip.bits & SUFFIX_MASK) === findSuffixToKeep(table, request)
}

/**
 * Returns an address of the pool with the suffix that the Service should keep, or null if none is free or can be shared.
 * The ranges are tried in the order of the spec, each with the first 64 bits of its first address.
 */
export function findAddressWithSuffix(table: AllocationTable, request: AllocationRequest, pool: string): Ip | null {
  const suffix = findSuffixToKeep(table, request)
  if (suffix === null) return null

  const { service, sharing } = request
  for (const { range } of table.pool(pool)?.blocks ?? []) {
    const ip = { family: range.family, bits: (range.first & ~SUFFIX_MASK) | suffix }
    if (ip.family !== 'ipv6' || ip.bits < range.first || ip.bits > range.last) continue

    const address = formatIp(ip)
    const isUnavailable =
      table.getExcluded(ip) ??
      table.reservations.getAddressState(address) ??
      table.findUnmanagedUser(address, service.key) ??
      table.findConflict(service.key, { pool, ips: [ip], sharing })
    if (!isUnavailable) return ip
  }
  return null
}
