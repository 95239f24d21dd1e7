// SPDX-License-Identifier: Apache-2.0
/**
 * Applies the multi-cluster rules to a Service whose address several clusters announce (see
 * model/fleet/fleet-annotations.ts). The rules do not apply while the Service still has a different address, which no
 * other cluster announces.
 */

import {
  FLEET_ADDRESS_ANNOTATION,
  FLEET_ROUTE_RANK_ANNOTATION,
  type FleetRoutePreference,
  parseFleetRouteRankAnnotation,
} from '../model/fleet/fleet-annotations.ts'
import type { SpeakerCachedService } from '../model/service/service.ts'
import { formatIp, parseIp } from '../net/ip.ts'
import type { AssignedAddresses } from './eligibility.ts'
import { buildSkippedPlan, formatFirstAddress, formatService, type SkippedPlan } from './skip-reason.ts'

/** No multi-cluster rule applies: the cluster announces the Service as its BGPAdvertisements say. */
const AS_ADVERTISED: FleetRoutePreference = { announces: true, rank: null }

/**
 * Returns whether this cluster announces a Service's addresses over BGP, and with which priority (rank) among the
 * clusters.
 */
export function resolveFleetRoute(
  service: SpeakerCachedService,
  { ips }: Pick<AssignedAddresses, 'ips'>,
): FleetRoutePreference {
  const { annotations } = service
  if (annotations[FLEET_ROUTE_RANK_ANNOTATION] === undefined) return AS_ADVERTISED

  // Until the Service has been given the multi-cluster address, only this cluster announces the address that it has.
  const hasOtherAddress = annotations[FLEET_ADDRESS_ANNOTATION] !== undefined && !isShared(service, { ips })
  return hasOtherAddress ? AS_ADVERTISED : parseFleetRouteRankAnnotation(service)
}

/** Reports whether other clusters may also announce one of the Service's addresses. */
function isShared({ annotations }: SpeakerCachedService, { ips }: Pick<AssignedAddresses, 'ips'>): boolean {
  const address = annotations[FLEET_ADDRESS_ANNOTATION]
  const ip = address === undefined ? undefined : parseIp(address)
  return ip !== undefined && ips.has(formatIp(ip))
}

/** Builds the `clusterWithdrawn` skip result for a Service that other clusters serve. */
export function buildServedByOtherClusterResult(service: SpeakerCachedService): SkippedPlan {
  const { namespace, name } = service
  const message =
    `This cluster has withdrawn ${formatService(service)}, because other clusters serve it. ` +
    `To see why, run: kubectl -n ${namespace} get globalservice ${name}`
  return buildSkippedPlan('clusterWithdrawn', message)
}

/**
 * Returns a skip reason if a multi-cluster Service must not be announced on Layer 2, where every cluster on a shared
 * network would reply. Returns null if the address belongs only to this cluster.
 */
export function checkL2AllowedByFleet(
  service: SpeakerCachedService,
  assigned: Pick<AssignedAddresses, 'ips' | 'ip'>,
): SkippedPlan | null {
  if (!isShared(service, assigned)) return null
  const message = `Several clusters share the address ${formatFirstAddress({ service, ip: assigned.ip })} of ${formatService(service)}, so it is announced by BGP only.`
  return buildSkippedPlan('sharedByClusters', message)
}
