// SPDX-License-Identifier: Apache-2.0
/**
 * Applies the multi-cluster rules to a Service whose address several clusters announce (see model/fleet.ts). The rules
 * do not apply while the Service still has a different address, which no other cluster announces.
 */
import { formatIp, parseIp } from '../lib/ip.ts'
import { FLEET_ADDRESS, FLEET_RANK, type FleetRoute, fleetRouteOf, needsPermit } from '../model/fleet.ts'
import type { AnnouncedService } from '../model/service.ts'
import type { HeldAddresses } from './eligibility.ts'
import { type Silence, silence } from './silence.ts'
import type { World } from './world.ts'

const AS_ADVERTISED: FleetRoute = { announces: true, rank: null }

/**
 * Returns whether this cluster announces a Service's addresses over BGP, and with which rank. For a single-active
 * Service only the permit decides, because annotations cannot change while the API server is unavailable.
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

/** Reports whether other clusters may also announce one of the Service's addresses. */
function isShared({ annotations }: AnnouncedService, { ips }: Pick<HeldAddresses, 'ips'>): boolean {
  const address = annotations[FLEET_ADDRESS]
  const ip = address === undefined ? undefined : parseIp(address)
  return ip !== undefined && ips.has(formatIp(ip))
}

/** Builds the `clusterWithdrawn` skip result for a Service that other clusters serve. */
export function withdrawn({ key, namespace, name }: AnnouncedService): Silence {
  const message =
    `this cluster has withdrawn ${key}, because other clusters serve it; ` +
    `kubectl -n ${namespace} get globalservice ${name} says why`
  return silence('clusterWithdrawn', message)
}

/**
 * Returns a skip reason if a multi-cluster Service must not be announced on Layer 2, where every cluster on a shared
 * network would reply. Returns null if the address belongs only to this cluster.
 */
export function whyNotOnLayer2(service: AnnouncedService, holding: Pick<HeldAddresses, 'ips' | 'ip'>): Silence | null {
  if (needsPermit(service)) {
    // Neighbors cache a MAC address for minutes or hours, and keep sending to it.
    const message = `the GlobalService ${service.key} is strict, and only BGP can take an address away at once; add a BGPAdvertisement for its pool`
    return silence('sharedByClusters', message)
  }
  if (!isShared(service, holding)) return null
  const message = `several clusters share the address ${holding.ip} of ${service.key}, so it is announced by BGP only`
  return silence('sharedByClusters', message)
}
