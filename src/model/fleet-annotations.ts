// SPDX-License-Identifier: Apache-2.0
/**
 * Defines the multi-cluster annotations. The fleet controller writes `address`, `rank` and `permits` to the Services of
 * a GlobalService, and the controller and speakers of the same cluster read them. Users write `shared`, `drain` and
 * `switched-to`.
 */
import type { AnnouncedService } from './service-types.ts'

const PREFIX = 'fleet.metallb.io/'
/**
 * Service annotation with the address that its GlobalService requests. It is used instead of the loadBalancerIPs
 * annotation.
 */
export const FLEET_ADDRESS_ANNOTATION = `${PREFIX}address`
/**
 * Service annotation with this cluster's route rank: a non-negative number, or `withdrawn`. Without it,
 * BGPAdvertisements alone determine the routes.
 */
export const FLEET_RANK_ANNOTATION = `${PREFIX}rank`
/** On the Service of a strict GlobalService: speakers announce it only with a permit (fleet/announce-permit.ts), whatever the value. */
export const FLEET_PERMITS_ANNOTATION = `${PREFIX}permits`
/** All annotations that the fleet controller writes to a Service. */
export const FLEET_ANNOTATIONS: readonly string[] = [
  FLEET_ADDRESS_ANNOTATION,
  FLEET_RANK_ANNOTATION,
  FLEET_PERMITS_ANNOTATION,
]
/**
 * IPAddressPool annotation that marks addresses that other clusters also announce. It takes effect only if the pools of
 * all those clusters have it.
 */
export const SHARED_POOL_ANNOTATION = `${PREFIX}shared`
/**
 * GlobalService annotation. If `true`, this cluster hands its traffic to other clusters as long as one of them can
 * serve it.
 */
const DRAIN_ANNOTATION = `${PREFIX}drain`
/**
 * Annotation on the GlobalService of a load balancer that lists the GlobalServices to which it sends clients, such as
 * `default/shop,default/wiki`.
 */
export const LEADS_TO_ANNOTATION = `${PREFIX}leads-to`
/**
 * GlobalService annotation that names one cluster and drains all others. Ending a maintenance drain does not end this
 * switchover.
 */
const SWITCHED_TO_ANNOTATION = `${PREFIX}switched-to`

const WITHDRAWN = 'withdrawn'
/** Maximum route rank. It exceeds any realistic number of clusters and still fits into an AS path. */
const MAX_RANK = 99

/**
 * How this cluster announces a multi-cluster Service. Routers prefer `rank` 0. A null rank means that all clusters
 * announce equally and BGPAdvertisements determine the routes.
 */
export type FleetRoute = Readonly<{ announces: false }> | Readonly<{ announces: true; rank: number | null }>

/** Returns whether a GlobalService manages the Service, that is, whether the Service has a fleet annotation. */
export function isFleetManaged(service: Pick<AnnouncedService, 'annotations'> | undefined): boolean {
  const { annotations = {} } = service ?? {}
  return FLEET_ANNOTATIONS.some((name) => annotations[name] !== undefined)
}

/** Returns whether the Service is single-active, so that speakers need a permit to announce it. */
export function needsPermit({ annotations }: Pick<AnnouncedService, 'annotations'>): boolean {
  return annotations[FLEET_PERMITS_ANNOTATION] !== undefined
}

/** Returns the annotation `permits` of a Service; undefined if it has none, or no address to announce. */
export function getPermitAnnotation(
  service: Pick<AnnouncedService, 'annotations' | 'ingress'> | undefined,
): string | undefined {
  return service?.ingress.some(({ ip }) => ip !== '') ? service.annotations[FLEET_PERMITS_ANNOTATION] : undefined
}

/**
 * Returns whether the annotations of a GlobalService require the cluster `self` to hand its traffic to other clusters.
 */
export function isClusterDrained(annotations: AnnouncedService['annotations'], self: string): boolean {
  return annotations[DRAIN_ANNOTATION] === 'true' || (annotations[SWITCHED_TO_ANNOTATION] || self) !== self
}

/**
 * Parses the rank annotation into how this cluster announces the Service. An invalid rank is treated as absent, so that
 * a mistake never withdraws a route.
 */
export function parseFleetRoute({ annotations }: Pick<AnnouncedService, 'annotations'>): FleetRoute {
  const value = annotations[FLEET_RANK_ANNOTATION] ?? ''
  if (value === WITHDRAWN) return { announces: false }
  return { announces: true, rank: /^\d{1,2}$/.test(value) ? Number(value) : null }
}

/** Returns the value of the rank annotation for a route, or null if the annotation should be absent. */
export function formatFleetRank(route: FleetRoute): string | null {
  if (!route.announces) return WITHDRAWN
  return route.rank === null ? null : String(Math.min(route.rank, MAX_RANK))
}
