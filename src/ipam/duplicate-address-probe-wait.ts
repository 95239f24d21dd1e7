// SPDX-License-Identifier: Apache-2.0
/** Defers an allocation until the first free addresses of its pool have been probed (duplicate address detection). */

import type { Service } from '../model/service/service.ts'
import { parseIp } from '../net/ip.ts'
import { isAutomaticRequest, parseAllocationRequest } from './allocation-request.ts'
import type { Allocation, AllocationTable } from './allocation-table.ts'
import { getStatusAddresses } from './service-address-index.ts'

/**
 * Returns whether the Service's new allocation must wait, because it contains an address chosen from a pool whose free
 * addresses are being probed with ARP or NDP. A Service never waits for an address that it already has or requests,
 * because no probe would change the result.
 */
export function mustAwaitDuplicateAddressProbes(
  table: AllocationTable,
  service: Service,
  allocation: Allocation | null,
): boolean {
  if (table.probingPools.size === 0 || service.type !== 'LoadBalancer') return false

  const { requested, reservation } = parseAllocationRequest(service, table)
  const current = getStatusAddresses(service)

  if (allocation) {
    const hasNewAddress = allocation.ips.some((ip) => !current.includes(ip))
    const wasChosenFromProbedPool = isAutomaticRequest(requested) && table.probingPools.has(allocation.pool)
    if (!hasNewAddress || !wasChosenFromProbedPool) return false
  } else {
    // The Service got nothing. It waits only if its reservation will be given an address once the pool is probed.
    const isReservationWaiting = reservation?.addresses.length === 0 && table.probingPools.has(reservation.pool)
    if (!isReservationWaiting) return false
  }

  // The status of a deferred Service still shows its old addresses. The Service can therefore wait only if no other
  // Service has been allocated one of those addresses.
  return current.every((address) => allocation?.ips.includes(address) || !table.isAllocated(address))
}

/**
 * Removes newly chosen IP addresses from a Service's allocation, and prevents the addresses in the Service's status
 * from being allocated to other Services. Returns the pools in which addresses became free.
 */
export function undoAllocation(
  table: AllocationTable,
  service: Service,
  allocation: Allocation | null,
): readonly string[] {
  const current = getStatusAddresses(service)
  const isKept = (address: string) => allocation?.ips.includes(address)
  const keptIps = current.filter(isKept).flatMap((address) => parseIp(address) ?? [])
  const released = current.filter((address) => !isKept(address))

  let freed: readonly string[]
  if (allocation && keptIps.length > 0) {
    const { sharing } = parseAllocationRequest(service, table)
    freed = table.claim(service.key, { pool: allocation.pool, ips: keptIps, sharing })
  } else {
    freed = table.release(service.key)
  }

  return [...freed, ...table.setUnmanagedAddresses(service.key, released)]
}
