// SPDX-License-Identifier: Apache-2.0
/**
 * Applies the multi-cluster rules to a Service whose address several clusters announce (see model/fleet-annotations.ts). The rules
 * do not apply while the Service still has a different address, which no other cluster announces.
 */

import {
  FLEET_ADDRESS_ANNOTATION,
  FLEET_RANK_ANNOTATION,
  type FleetRoute,
  needsPermit,
  parseFleetRoute,
} from '../model/fleet-annotations.ts'
import type { AnnouncedService } from '../model/service.ts'
import { formatIp, parseIp } from '../net/ip.ts'
import type { ClusterState } from './cluster-state.ts'
import type { AssignedAddresses } from './eligibility.ts'
import { buildSkippedPlan, type SkippedPlan } from './skip-reason.ts'

const AS_ADVERTISED: FleetRoute = { announces: true, rank: null }

/**
 * Returns whether this cluster announces a Service's addresses over BGP, and with which priority (rank) among the
 * clusters. For a single-active Service only the fleet controller's time-limited permission decides, because
 * annotations cannot change while the API server is unavailable.
 */
export function resolveFleetRoute(
  service: AnnouncedService,
  { ips }: Pick<AssignedAddresses, 'ips'>,
  { permits }: Pick<ClusterState, 'permits'> = {},
): FleetRoute {
  if (permits && needsPermit(service)) return permits.has(service.key) ? AS_ADVERTISED : { announces: false }
  const { annotations } = service
  if (annotations[FLEET_RANK_ANNOTATION] === undefined) return AS_ADVERTISED
  return annotations[FLEET_ADDRESS_ANNOTATION] === undefined || isShared(service, { ips })
    ? parseFleetRoute(service)
    : AS_ADVERTISED
}

/** Reports whether other clusters may also announce one of the Service's addresses. */
function isShared({ annotations }: AnnouncedService, { ips }: Pick<AssignedAddresses, 'ips'>): boolean {
  const address = annotations[FLEET_ADDRESS_ANNOTATION]
  const ip = address === undefined ? undefined : parseIp(address)
  return ip !== undefined && ips.has(formatIp(ip))
}

/** Builds the `clusterWithdrawn` skip result for a Service that other clusters serve. */
export function buildClusterWithdrawnResult({ key, namespace, name }: AnnouncedService): SkippedPlan {
  const message =
    `this cluster has withdrawn ${key}, because other clusters serve it; ` +
    `kubectl -n ${namespace} get globalservice ${name} says why`
  return buildSkippedPlan('clusterWithdrawn', message)
}

/**
 * Returns a skip reason if a multi-cluster Service must not be announced on Layer 2, where every cluster on a shared
 * network would reply. Returns null if the address belongs only to this cluster.
 */
export function checkL2AllowedByFleet(
  service: AnnouncedService,
  assigned: Pick<AssignedAddresses, 'ips' | 'ip'>,
): SkippedPlan | null {
  if (needsPermit(service)) {
    // Neighbors cache a MAC address for minutes or hours, and keep sending to it.
    const message = `the GlobalService ${service.key} is strict, and only BGP can take an address away at once; add a BGPAdvertisement for its pool`
    return buildSkippedPlan('sharedByClusters', message)
  }
  if (!isShared(service, assigned)) return null
  const message = `several clusters share the address ${assigned.ip} of ${service.key}, so it is announced by BGP only`
  return buildSkippedPlan('sharedByClusters', message)
}
