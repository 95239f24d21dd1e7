// SPDX-License-Identifier: Apache-2.0
/** Defers an allocation until the first free addresses of its pool have been probed (duplicate address detection). */
import { parseIp } from '../lib/ip.ts'
import type { Service } from '../model/service.ts'
import { addressesOf } from './address-lists.ts'
import type { Lease, Ledger } from './ledger.ts'
import { isOpen, requestOf } from './request.ts'

/**
 * Returns whether the allocation that was just recorded for the Service contains an address chosen from a pool that is
 * being probed. A Service never waits for an address that it already has or requests, because no probe would change the
 * result.
 */
export function mustAwaitProbes(ledger: Ledger, service: Service, lease: Lease | null): boolean {
  if (ledger.probingPools.size === 0 || service.type !== 'LoadBalancer') return false
  const { wanted, reservation } = requestOf(service, ledger)
  const current = addressesOf(service)
  const isChosen = lease
    ? isOpen(wanted) && ledger.probingPools.has(lease.pool) && lease.ips.some((ip) => !current.includes(ip))
    : reservation?.addresses.length === 0 && ledger.probingPools.has(reservation.pool)
  // The status of a deferred Service still shows its old addresses, which must not belong to another Service in the
  // meantime.
  return isChosen && current.every((address) => lease?.ips.includes(address) || !ledger.isLeased(address))
}

/**
 * Removes the newly chosen addresses from a Service's allocation, and prevents the addresses in its status from being
 * allocated to other Services. Returns the pools in which addresses became free.
 */
export function undoAllocation(ledger: Ledger, service: Service, lease: Lease | null): readonly string[] {
  const current = addressesOf(service)
  const ips = current.flatMap((address) => (lease?.ips.includes(address) && parseIp(address)) || [])
  const freed =
    lease && ips.length > 0
      ? ledger.claim(service.key, { pool: lease.pool, ips, terms: requestOf(service, ledger).terms })
      : ledger.release(service.key)
  const leaving = current.filter((address) => !lease?.ips.includes(address))
  return [...freed, ...ledger.reserve(service.key, leaving)]
}
