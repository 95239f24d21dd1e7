// SPDX-License-Identifier: Apache-2.0
/** Why no node announces a Service that has an address, as one reason for the whole Service. */
import type { BgpAdvertisement, L2Advertisement } from '../model/advertisement.ts'
import type { Endpoint } from '../model/endpoint.ts'
import type { Model } from '../model/model.ts'
import { EXCLUDE_LABEL } from '../model/node.ts'
import { matchesAny } from '../model/selector.ts'
import type { Service } from '../model/service.ts'
import { join, list } from '../model/wording.ts'
import { type BgpPlan, nodesWith, planBgp, withoutEndpoints } from './bgp.ts'
import { routesFor } from './bgp-routes.ts'
import { clusterRouteOf, withdrawn } from './clusters.ts'
import { holdingOf } from './eligibility.ts'
import { type L2Plan, planL2, surveyL2 } from './l2.ts'
import type { Silence, SilenceReason } from './silence.ts'
import type { World } from './world.ts'

/**
 * Reasons in addition to those of plans: by the plan a node announces, but it has no session with a router, no speaker
 * reports that it does, or no speaker may run.
 */
export const UNANNOUNCED_REASONS = ['noSession', 'speakerSilent', 'speakersForbidden'] as const

/**
 * `message` is one sentence for people. `nodes`: those that should announce, if no speaker reports that one does, or those
 * that the label excludes.
 */
export type Unannounced = Readonly<{
  reason: SilenceReason | (typeof UNANNOUNCED_REASONS)[number]
  message: string
  nodes?: readonly string[]
}>

/** Whether nobody has to do anything, because no node should announce the Service: other clusters serve it. */
export function isIntended(reason: string): boolean {
  return reason === 'clusterWithdrawn'
}

/** A cluster that waits for its turn at a strict Service has to know whether it could announce, or it would ask in vain. */
const AS_IF_PERMITTED = { permits: { has: () => true } }

/** A node has no session with a BGPPeer. `why` is '' if the node does not know it. */
export type SessionDown = Readonly<{ node: string; peer: string; why: string }>

/** Why no node can announce the Service, whatever its endpoints are; null: its endpoints have to be checked. */
export function whyUnadvertised(service: Service, { model }: World): Unannounced | null {
  const holding = holdingOf(service, model)
  if (!holding.ok) return unannounced(holding.silence)
  if (!clusterRouteOf(service, holding, AS_IF_PERMITTED).announces) return unannounced(withdrawn(service))
  const pool = holding.pool.name
  if (advertisementsOf(pool, model).some(({ nodes }) => nodes.size > 0)) return null
  return unannounced(unadvertised(service, pool, [...model.nodes.keys()]))
}

/**
 * Says so if every session that could carry the routes of the Service is down, whatever its endpoints are. Null: one is
 * not, or a node may answer on Layer 2.
 */
export function whyUnheard(
  service: Service,
  { model, speakers }: World,
  sessionsDown: readonly SessionDown[],
): Unannounced | null {
  const holding = holdingOf(service, model)
  if (!holding.ok || sessionsDown.length === 0) return null
  const { pool, ips } = holding
  if (model.l2ByPool.get(pool.name)?.some(({ nodes }) => nodes.size > 0)) return null
  const ads = model.bgpByPool.get(pool.name)?.filter((ad) => matchesAny(ad.serviceSelectors, service.labels)) ?? []
  const byPeer = Map.groupBy(sessionsDown, ({ peer }) => peer)
  const found: SessionDown[] = []
  for (const peer of model.peers) {
    const own = ads.filter((ad) => routesFor(peer, { ads: [ad], ips: [...ips.values()] }).length > 0)
    const down = new Map(byPeer.get(peer.name)?.map((session) => [session.node, session]))
    for (const node of nodesWith(peer, model)) {
      if (!speakers.has(node) || !own.some(({ nodes }) => nodes.has(node))) continue
      const session = down.get(node)
      if (!session) return null
      found.push(session)
    }
  }
  return found.length === 0 ? null : noSession(service, found)
}

/** Those of both protocols. */
function advertisementsOf(
  pool: string,
  { l2ByPool, bgpByPool }: Model,
): readonly (L2Advertisement | BgpAdvertisement)[] {
  return [...(l2ByPool.get(pool) ?? []), ...(bgpByPool.get(pool) ?? [])]
}

/** Called if no speaker reports that it announces the Service. `sessionsDown`: what speakers report of their sessions. */
export function whyUnannounced(
  service: Service,
  endpoints: readonly Endpoint[],
  { sessionsDown = [], ...known }: World & Readonly<{ sessionsDown?: readonly SessionDown[] }>,
): Unannounced {
  const world = { ...known, ...AS_IF_PERMITTED }
  const holding = holdingOf(service, world.model)
  if (!holding.ok) return unannounced(holding.silence)
  if (!clusterRouteOf(service, holding, world).announces) return unannounced(withdrawn(service))
  if (!endpoints.some(({ canServe }) => canServe)) return unannounced(withoutEndpoints(service.key))
  const excluded = whyExcluded(service, holding.pool.name, world)
  if (excluded) return excluded
  const nodes = [...world.model.nodes.keys()].filter((node) => world.speakers.has(node))
  const { announcer, heir } = surveyL2(service, endpoints, world)
  if (announcer) return speakerSilent([announcer.node], 'answer', holding.ip)
  const plans = nodes.map((node) => [node, planBgp(service, endpoints, { world, node })] as const)
  const routing = plans.flatMap(([node, plan]) => (plan.announce ? [{ node, routes: plan.routes }] : []))
  if (routing.length > 0) {
    const isDown = (node: string, peer: string) => sessionsDown.find((one) => one.node === node && one.peer === peer)
    const pairs = routing.flatMap(({ node, routes }) => [...new Set(routes.map(({ peer }) => isDown(node, peer)))])
    const down = pairs.filter((one) => one !== undefined)
    if (down.length === pairs.length) return noSession(service, down)
    if (!clusterRouteOf(service, holding).announces) return unannounced(withdrawn(service))
    return speakerSilent(
      routing.map(({ node }) => node),
      'send routes',
      holding.ip,
    )
  }
  const isLayer2 = world.model.l2ByPool.get(holding.pool.name)?.some((ad) => ad.nodes.size > 0) ?? false
  const judged = heir === null ? (isLayer2 ? nodes : []) : [heir]
  const layer2Plans = judged.values().map((node) => planL2(service, endpoints, { world, node }))
  const layer2 = silenceAmong(layer2Plans, 'noMatchingAdvertisement')
  const bgp = silenceAmong(
    plans.values().map(([, plan]) => plan),
    'notOwner',
  )
  // Layer 2 is not for an address of several clusters, so what prevents BGP is the reason.
  const first = layer2?.reason === 'sharedByClusters' ? (bgp ?? layer2) : (layer2 ?? bgp)
  return unannounced(first ?? unadvertised(service, holding.pool.name, nodes))
}

/** Null: an advertisement is for a node that may announce, or for none at all. */
function whyExcluded({ key }: Service, pool: string, { model, ignoreExcludeLabel }: World): Unannounced | null {
  const selected = advertisementsOf(pool, model).map(({ nodes }) => nodes)
  const isExcluded = (node: string) => model.nodes.get(node)?.excluded === true
  if (ignoreExcludeLabel || !selected.every((some) => some.values().every(isExcluded))) return null
  const nodes = [...new Set(selected.flatMap((some) => [...some]))].toSorted()
  if (nodes.length === 0) return null
  const carry = nodes.length === 1 ? 'carries' : 'carry'
  const message = `no node may announce ${key}: ${list(nodes)} ${carry} the label ${EXCLUDE_LABEL}`
  return { reason: 'nodeLabeledExcludeBalancers', message, nodes }
}

/** Nodes would send the routes of the Service, but have none of these sessions. */
export function noSession({ key }: Pick<Service, 'key'>, sessions: readonly SessionDown[]): Unannounced {
  const nodes = Map.groupBy(sessions, ({ peer, why }) => `BGPPeer ${peer}${why === '' ? '' : `: ${why}`}`)
  const clauses = [...nodes].map(([what, some]) => {
    const names = some.map(({ node }) => node).toSorted()
    return `${list(names)} ${names.length === 1 ? 'has' : 'have'} no session with ${what}`
  })
  return { reason: 'noSession', message: `no router is sent the routes of ${key}: ${join(clauses, '; ')}` }
}

/** The first silence that has a better reason than that no advertisement is for the node. */
function silenceAmong(plans: Iterable<L2Plan | BgpPlan>, uninvolved: SilenceReason): Silence | null {
  for (const plan of plans) if (!plan.announce && plan.reason !== uninvolved) return plan
  return null
}

function unannounced({ reason, message }: Silence): Unannounced {
  return { reason, message }
}

function unadvertised({ key }: Service, pool: string, nodes: readonly string[]): Silence {
  const message =
    nodes.length === 0
      ? `there are no Nodes that could announce ${key}`
      : `no L2Advertisement or BGPAdvertisement that selects a Node is for ${key} and its pool ${pool}`
  return { announce: false, reason: 'noMatchingAdvertisement', message }
}

function speakerSilent(nodes: readonly string[], verb: string, ip: string): Unannounced {
  const silent = nodes.length === 1 ? 'its speaker does not say so' : 'the speaker of none of them says so'
  const message = `${list(nodes.toSorted())} should ${verb} for ${ip}, but ${silent}; look at the speaker pods`
  return { reason: 'speakerSilent', message, nodes }
}
