// SPDX-License-Identifier: Apache-2.0
/**
 * What changes for a Service whose address several clusters announce (model/fleet.ts). While the Service still has another
 * address, nothing does: no other cluster announces that one.
 */
import { formatIp, parseIp } from '../lib/ip.ts'
import { FLEET_ADDRESS, FLEET_RANK, type FleetRoute, fleetRouteOf, needsPermit } from '../model/fleet.ts'
import type { AnnouncedService } from '../model/service.ts'
import type { HeldAddresses } from './eligibility.ts'
import { type Silence, silence } from './silence.ts'
import type { World } from './world.ts'

const AS_ADVERTISED: FleetRoute = { announces: true, rank: null }

/**
 * How this cluster announces the addresses by BGP. For a strict Service only the permit counts, because no annotation can change
 * while the API server is away.
 */
export function clusterRouteOf(
  service: AnnouncedService,
  { ips }: Pick<HeldAddresses, 'ips'>,
  { permits }: Pick<World, 'permits'> = {},
): FleetRoute {
  if (permits && needsPermit(service)) return permits.has(service.key) ? AS_ADVERTISED : { announces: false }
  const { annotations } = service
  if (annotations[FLEET_RANK] === undefined) return AS_ADVERTISED
  return annotations[FLEET_ADDRESS] === undefined || isShared(service, { ips }) ? fleetRouteOf(service) : AS_ADVERTISED
}

/** Whether other clusters may announce one of the addresses, too. */
function isShared({ annotations }: AnnouncedService, { ips }: Pick<HeldAddresses, 'ips'>): boolean {
  const address = annotations[FLEET_ADDRESS]
  const ip = address === undefined ? undefined : parseIp(address)
  return ip !== undefined && ips.has(formatIp(ip))
}

/** Why this cluster sends no routes, as others serve. */
export function withdrawn({ key, namespace, name }: AnnouncedService): Silence {
  const message =
    `this cluster has withdrawn ${key}, because other clusters serve it; ` +
    `kubectl -n ${namespace} get globalservice ${name} says why`
  return silence('clusterWithdrawn', message)
}

/** Why no node answers on Layer 2: on a common network, each of the clusters would. Null: the address is of this cluster only. */
export function whyNotOnLayer2(service: AnnouncedService, holding: Pick<HeldAddresses, 'ips' | 'ip'>): Silence | null {
  if (needsPermit(service)) {
    // Neighbours remember a MAC address for minutes or hours, and go on sending to it.
    const message = `the GlobalService ${service.key} is strict, and only BGP can take an address away at once; add a BGPAdvertisement for its pool`
    return silence('sharedByClusters', message)
  }
  if (!isShared(service, holding)) return null
  const message = `several clusters share the address ${holding.ip} of ${service.key}, so it is announced by BGP only`
  return silence('sharedByClusters', message)
}
