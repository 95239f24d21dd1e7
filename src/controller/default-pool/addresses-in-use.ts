// SPDX-License-Identifier: Apache-2.0
import type { ClusterView } from '../../cluster-state/cluster-view.ts'
import { type Ip, parseIp } from '../../net/ip.ts'

/** An address with its user, such as `Service shop/web`. `pool` is set if a pool allocated the address to a Service. */
export type AddressInUse = Readonly<{ ip: Ip; user: string; pool: string | null }>

/** Lists the addresses that Services have or are about to get, and those that are reserved or retained. */
export function listAddressesInUse({
  services,
  reservationStore,
}: Pick<ClusterView, 'services' | 'reservationStore'>): readonly AddressInUse[] {
  const found: AddressInUse[] = []
  const add = (addresses: Iterable<string>, user: string, pool: string | null = null): void => {
    for (const address of addresses) {
      const ip = parseIp(address)
      if (ip) found.push({ ip, user, pool })
    }
  }

  for (const { service, current, pending } of services.values()) {
    add(new Set([...current.ips, ...(pending?.desired.ips ?? [])]), `Service ${service.key}`, current.pool)
  }

  // Speakers announce the Services of other classes only while their addresses are in a pool.
  for (const [key, { service }] of services.foreign) {
    const addresses = service.ingress.map(({ ip }) => ip)
    add(addresses, `Service ${key}`)
  }

  for (const [name, { reservation }] of reservationStore.reservations) {
    add(reservation.addresses, `AddressReservation ${name}`)
  }

  for (const [key, record] of reservationStore.retentionRecords) {
    // A record stays InUse for a moment after its Service is deleted, and only then becomes Retained.
    const willBeRetained = record?.state === 'InUse' && record.retainMs > 0 && !services.get(key)
    if (record?.state === 'Retained' || willBeRetained) add(record.addresses, `the retention for Service ${key}`)
  }

  return found
}
