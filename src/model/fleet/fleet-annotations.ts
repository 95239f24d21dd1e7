// SPDX-License-Identifier: Apache-2.0
/**
 * Defines the multi-cluster annotations. The fleet controller writes `address` and `rank` to the Services of
 * a GlobalService, and the controller and speakers of the same cluster read them. Users write `shared` and `drain`.
 */
import type { SpeakerCachedService } from '../service/service-types.ts'

const PREFIX = 'fleet.metallb.io/'
/**
 * Service annotation with the address that its GlobalService requests. It is used instead of the loadBalancerIPs
 * annotation.
 */
export const FLEET_ADDRESS_ANNOTATION = `${PREFIX}address`
/**
 * Service annotation that ranks this cluster's BGP route among the clusters of a GlobalService: a non-negative number,
 * or `withdrawn`. Without it, BGPAdvertisements alone determine the routes.
 */
export const FLEET_ROUTE_RANK_ANNOTATION = `${PREFIX}rank`
/** All annotations that the multi-cluster (fleet) controller writes to a Service. */
export const FLEET_ANNOTATIONS: readonly string[] = [FLEET_ADDRESS_ANNOTATION, FLEET_ROUTE_RANK_ANNOTATION]
/**
 * IPAddressPool annotation that marks addresses that other clusters also announce. It takes effect only if the pools of
 * all those clusters have it.
 */
export const MULTI_CLUSTER_POOL_ANNOTATION = `${PREFIX}shared`
/**
 * GlobalService annotation. If `true`, this cluster hands its traffic to other clusters as long as one of them can
 * serve it.
 */
export const DRAIN_ANNOTATION = `${PREFIX}drain`
/**
 * Annotation on a GlobalService that is itself a load balancer in front of other GlobalServices. The value lists the
 * GlobalServices to which it sends clients, such as `default/shop,default/wiki`.
 */
export const BACKEND_GLOBAL_SERVICES_ANNOTATION = `${PREFIX}leads-to`

const WITHDRAWN = 'withdrawn'
/** Maximum route rank. It exceeds any realistic number of clusters and still fits into an AS path. */
const MAX_RANK = 99

/**
 * How this cluster announces a multi-cluster Service. Routers prefer `rank` 0. A null rank means that all clusters
 * announce equally and BGPAdvertisements determine the routes.
 */
export type FleetRoutePreference = Readonly<{ announces: false }> | Readonly<{ announces: true; rank: number | null }>

/**
 * Returns whether a GlobalService manages the Service, that is, whether the Service has an annotation that the
 * multi-cluster (fleet) controller writes.
 */
export function isFleetManaged(service: Pick<SpeakerCachedService, 'annotations'> | undefined): boolean {
  const { annotations = {} } = service ?? {}
  return FLEET_ANNOTATIONS.some((name) => annotations[name] !== undefined)
}

/**
 * Parses a Service's multi-cluster rank annotation, which sets the preference of this cluster's route among the
 * clusters. An invalid rank is treated as absent, so that a mistake never withdraws a route.
 */
export function parseFleetRouteRankAnnotation({
  annotations,
}: Pick<SpeakerCachedService, 'annotations'>): FleetRoutePreference {
  const value = annotations[FLEET_ROUTE_RANK_ANNOTATION] ?? ''
  if (value === WITHDRAWN) return { announces: false }
  return { announces: true, rank: /^\d{1,2}$/.test(value) ? Number(value) : null }
}

/**
 * Returns the value of the Service annotation that ranks this cluster's route among the clusters of a GlobalService, or
 * null if the annotation should be absent.
 */
export function formatFleetRank(route: FleetRoutePreference): string | null {
  if (!route.announces) return WITHDRAWN
  return route.rank === null ? null : String(Math.min(route.rank, MAX_RANK))
}
