// SPDX-License-Identifier: Apache-2.0
/**
 * Annotations for several clusters. The fleet controller writes `address`, `rank` and `permits` to the Services of a GlobalService,
 * where the controller and the speakers of the same cluster read them. Users write `shared`, `drain` and `switched-to`.
 */
import type { AnnouncedService } from './service-types.ts'

const PREFIX = 'fleet.metallb.io/'
/** On a Service: the address that its GlobalService asks for, in place of the annotation loadBalancerIPs. */
export const FLEET_ADDRESS = `${PREFIX}address`
/** On a Service: a number from 0 on, or `withdrawn`. Without it, the routes are as BGPAdvertisements say. */
export const FLEET_RANK = `${PREFIX}rank`
/** On the Service of a strict GlobalService: speakers announce it only with a permit (fleet/permit.ts), whatever the value. */
export const FLEET_PERMITS = `${PREFIX}permits`
/** All that the fleet controller writes to a Service. */
export const FLEET_ANNOTATIONS: readonly string[] = [FLEET_ADDRESS, FLEET_RANK, FLEET_PERMITS]
/** On an IPAddressPool whose addresses other clusters announce, too. It counts if the pools of all of them have it. */
export const SHARED = `${PREFIX}shared`
/** On a GlobalService, `true`: this cluster gives its traffic to others, as long as one of them can take it. */
const DRAIN = `${PREFIX}drain`
/** On the GlobalService of a balancer: those to which it sends its clients, as `default/shop,default/wiki`. */
export const LEADS_TO = `${PREFIX}leads-to`
/** On a GlobalService, the name of a cluster: a drain of every other one. The end of a maintenance does not end a switch. */
const SWITCHED_TO = `${PREFIX}switched-to`

const WITHDRAWN = 'withdrawn'
/** More clusters than anybody has, and fewer than an AS path holds. */
const MOST = 99

/** `rank` 0 is preferred by routers. Null: all clusters announce alike, and BGPAdvertisements decide on the routes. */
export type FleetRoute = Readonly<{ announces: false }> | Readonly<{ announces: true; rank: number | null }>

/** Whether a GlobalService decides on this Service, too. */
export function isMember(service: Pick<AnnouncedService, 'annotations'> | undefined): boolean {
  const { annotations = {} } = service ?? {}
  return FLEET_ANNOTATIONS.some((name) => annotations[name] !== undefined)
}

/** Whether at most one cluster may announce the Service. */
export function needsPermit({ annotations }: Pick<AnnouncedService, 'annotations'>): boolean {
  return annotations[FLEET_PERMITS] !== undefined
}

/** Returns the annotation `permits` of a Service; undefined if it has none, or no address to announce. */
export function getPermitAnnotation(
  service: Pick<AnnouncedService, 'annotations' | 'ingress'> | undefined,
): string | undefined {
  return service?.ingress.some(({ ip }) => ip !== '') ? service.annotations[FLEET_PERMITS] : undefined
}

/** Whether these annotations of a GlobalService tell the cluster `self` to give its traffic to others. */
export function isDrainedBy(annotations: AnnouncedService['annotations'], self: string): boolean {
  return annotations[DRAIN] === 'true' || (annotations[SWITCHED_TO] || self) !== self
}

/** How this cluster announces the Service. An unreadable rank counts as none, so that a mistake takes no route away. */
export function fleetRouteOf({ annotations }: Pick<AnnouncedService, 'annotations'>): FleetRoute {
  const value = annotations[FLEET_RANK] ?? ''
  if (value === WITHDRAWN) return { announces: false }
  return { announces: true, rank: /^\d{1,2}$/.test(value) ? Number(value) : null }
}

/** The value of the annotation `rank`; null: there should be none. */
export function fleetRankText(route: FleetRoute): string | null {
  if (!route.announces) return WITHDRAWN
  return route.rank === null ? null : String(Math.min(route.rank, MOST))
}
