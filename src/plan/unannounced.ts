// SPDX-License-Identifier: Apache-2.0
/** Determines why no node announces a Service that has an address, as a single reason for the whole Service. */

import { hash } from 'node:crypto'
import type { BgpAdvertisement, L2Advertisement } from '../model/advertisement.ts'
import type { Endpoint } from '../model/endpoint.ts'
import { fleetRouteOf, needsPermit } from '../model/fleet.ts'
import type { Model } from '../model/model.ts'
import { EXCLUDE_LABEL } from '../model/node.ts'
import type { AnnouncedService, Service } from '../model/service.ts'
import { join, list } from '../model/wording.ts'
import { type BgpPlan, planBgp, withoutEndpoints } from './bgp.ts'
import { clusterRouteOf, withdrawn } from './clusters.ts'
import { holdingOf } from './eligibility.ts'
import { ALL_NODES, findAround } from './grounds.ts'
import { type L2Plan, planL2, surveyL2 } from './l2.ts'
import type { Silence, SilenceReason } from './silence.ts'
import type { Ground, Site, World } from './world.ts'

/**
 * Reasons why a Service is not announced, in addition to the planner's skip reasons. They apply when a node should
 * announce but has no BGP session, its speaker is missing or has no permit, or speaker Pods are forbidden.
 */
export const UNANNOUNCED_REASONS = ['noSession', 'speakerSilent', 'speakersForbidden'] as const

/**
 * Reason why no node announces a Service. `message` is human-readable, and `nodes` lists the nodes that the exclude
 * label excludes.
 */
export type Unannounced = Readonly<{
  reason: SilenceReason | (typeof UNANNOUNCED_REASONS)[number]
  message: string
  nodes?: readonly string[]
}>

/** Reports whether a not-announced reason needs no action, which is the case if other clusters serve the Service. */
export function isIntended(reason: string): boolean {
  return reason === 'clusterWithdrawn'
}

/**
 * Treats every permit as granted. A standby cluster of a single-active Service must know whether it could announce, or
 * it would request the Service in vain.
 */
const AS_IF_PERMITTED = { permits: { has: () => true } }

/** A node's BGP session with a BGPPeer that is down. `reason` is '' if the node does not know the cause. */
export type SessionDown = Readonly<{ node: string; peer: string; why: string }>

/**
 * Returns the reason why no node can announce a Service regardless of its endpoints, or null if the endpoints must be
 * checked.
 */
export function whyUnadvertised(service: AnnouncedService, { model }: World): Unannounced | null {
  const holding = holdingOf(service, model)
  if (!holding.ok) return unannounced(holding.silence)
  if (!clusterRouteOf(service, holding, AS_IF_PERMITTED).announces) return unannounced(withdrawn(service))
  const pool = holding.pool.name
  if (advertisementsOf(pool, model).some(({ nodes }) => nodes.size > 0)) return null
  return unannounced(unadvertised(service, pool, [...model.nodes.keys()]))
}

/**
 * Returns a `noSession` status if nodes would send the Service's routes but none of their BGP sessions is established,
 * and null otherwise.
 */
export function whyUnheard(
  service: AnnouncedService,
  endpoints: readonly Endpoint[],
  { sessionsDown, ...known }: World & Readonly<{ sessionsDown: readonly SessionDown[] }>,
): Unannounced | null {
  const world = { ...known, ...AS_IF_PERMITTED }
  if (surveyL2(service, endpoints, world).announcer) return null
  const byNode = Map.groupBy(sessionsDown, ({ node }) => node)
  const found = new Set<SessionDown>()
  for (const node of world.speakers) {
    const plan = planBgp(service, endpoints, { world, node })
    for (const { peer } of plan.announce ? plan.routes : []) {
      const session = byNode.get(node)?.find((one) => one.peer === peer)
      if (!session) return null
      found.add(session)
    }
  }
  return found.size === 0 ? null : noSession(service, [...found])
}

/** Returns the L2Advertisements and BGPAdvertisements of a pool. */
function advertisementsOf(
  pool: string,
  { l2ByPool, bgpByPool }: Model,
): readonly (L2Advertisement | BgpAdvertisement)[] {
  return [...(l2ByPool.get(pool) ?? []), ...(bgpByPool.get(pool) ?? [])]
}

/**
 * Plan context of a speaker that reports unannounced Services. `interfaces` are the local interfaces that an
 * advertisement may name, and `arpInterfaces` are those that answer ARP.
 */
export type Teller = Site & Readonly<{ interfaces: ReadonlySet<string>; cards: readonly string[] }>

/**
 * Reports whether this speaker is the one that reports why no node announces a Service. Without a memberlist, no
 * speaker knows whether another is alive, so all of them report.
 */
export function tellsOf(key: string, { world, node }: Site): boolean {
  const tellers = TELLERS.get(world) ?? tellersIn(world)
  TELLERS.set(world, tellers)
  return tellers.length === 0 || tellers[hash('sha256', key, 'buffer').readUInt32BE() % tellers.length] === node
}

const TELLERS = new WeakMap<World, readonly string[]>()

/**
 * Returns the speakers that may report. The leading controller ignores speakers on unreachable nodes, unless all nodes
 * appear unreachable.
 */
function tellersIn({ speakers, unaware, model }: World): readonly string[] {
  const ours = [...speakers].filter((name) => !unaware?.has(name)).toSorted()
  const heard = ours.filter((name) => model.nodes.get(name)?.isLost === false)
  return heard.length > 0 ? heard : ours
}

/**
 * Returns the reason that a speaker reports for a Service that no node announces. Returns null if a node announces it,
 * or if the leading controller can derive the reason from the configuration (`checkAdvertised`).
 */
export function silenceToTell(
  service: AnnouncedService,
  endpoints: readonly Endpoint[],
  teller: Teller,
): Unannounced | null {
  const { world, node, interfaces, cards } = teller
  const { key } = service
  if (whyUnadvertised(service, world)) return null
  // Without a memberlist, the elected node may be unreachable or may not have the interfaces.
  const owner = world.networks ? null : surveyL2(service, endpoints, world).announcer?.node
  const alone = owner && { speakers: new Set(world.model.nodes.get(owner)?.isLost ? [] : [owner]) }
  const isOnlyLayer2 = alone && !sendersOf(service, endpoints, world).some(() => true)
  const known = isOnlyLayer2 ? { ...world, ...alone, interfaces: new Map([[node, interfaces]]) } : world
  const why = whyUnannounced(service, endpoints, known)
  if (!why) return needsPermit(service) && !world.permits?.has(key) ? withoutPermit(service) : null
  if (why.reason === 'announceFailed')
    return { ...why, message: `${why.message}; ${node} has ${list(cards) || 'none'}` }
  const all = { ...world, ...AS_IF_PERMITTED, speakers: new Set(world.model.nodes.keys()) }
  if (all.speakers.size === known.speakers.size) return why
  const heir = surveyL2(service, endpoints, all).announcer?.node
  const missing = heir === undefined ? [...sendersOf(service, endpoints, all)] : [heir]
  return missing.length > 0 ? noSpeaker(service, missing) : why
}

/** Number of nodes per advertisement that `getNotAnnouncedDependencies` samples. */
const TRIED = 3

/**
 * Returns the combined dependencies of `isNotAnnouncedReporter` and `getNotAnnouncedReport`. Nothing is reported as
 * long as one node could announce the Service alone. Otherwise, any membership change may select a different reporter.
 */
export function groundsOfSilence(service: AnnouncedService, endpoints: readonly Endpoint[], world: World): Ground[] {
  const holding = holdingOf(service, world.model)
  if (!holding.ok) return []
  const places =
    service.externalTrafficPolicy === 'Local'
      ? [new Set(endpoints.flatMap(({ nodeName, canServe }) => (canServe ? (nodeName ?? []) : [])))]
      : advertisementsOf(holding.pool.name, world.model).map(({ nodes }) => nodes)
  const search = { seed: holding.ip, count: TRIED }
  const tried = places.flatMap((nodes) => findAround(nodes, search, (node) => world.speakers.has(node)))
  const announcesAlone = (node: string) => {
    const alone = { ...world, draining: false, speakers: new Set([node]) }
    return surveyL2(service, endpoints, alone).announcer ?? planBgp(service, endpoints, { world: alone, node }).announce
  }
  const found = needsPermit(service) ? undefined : tried.find(announcesAlone)
  return found !== undefined ? [found] : whyUnadvertised(service, world) ? [] : [ALL_NODES]
}

/** Returns the nodes whose plans announce the Service over BGP. */
function sendersOf(service: AnnouncedService, endpoints: readonly Endpoint[], world: World): IteratorObject<string> {
  return world.speakers.values().filter((node) => planBgp(service, endpoints, { world, node }).announce)
}

/**
 * Returns the reason why no node's plan announces a Service, or null if one does. A single-active Service is treated as
 * permitted.
 */
export function whyUnannounced(
  service: AnnouncedService,
  endpoints: readonly Endpoint[],
  known: World,
): Unannounced | null {
  const world = { ...known, ...AS_IF_PERMITTED, draining: false }
  const holding = holdingOf(service, world.model)
  if (!holding.ok) return unannounced(holding.silence)
  if (!clusterRouteOf(service, holding, world).announces) return unannounced(withdrawn(service))
  if (!endpoints.some(({ canServe }) => canServe)) return unannounced(withoutEndpoints(service.key))
  const { announcer, heir } = surveyL2(service, endpoints, world)
  if (announcer || sendersOf(service, endpoints, world).some(() => true)) return null
  const excluded = whyExcluded(service, holding.pool.name, world)
  if (excluded) return excluded
  const nodes = [...world.model.nodes.keys()].filter((node) => world.speakers.has(node))
  const isLayer2 = world.model.l2ByPool.get(holding.pool.name)?.some((ad) => ad.nodes.size > 0) ?? false
  const judged = heir === null ? (isLayer2 ? nodes : []) : [heir]
  const layer2Plans = judged.values().map((node) => planL2(service, endpoints, { world, node }))
  const layer2 = silenceAmong(layer2Plans, 'noMatchingAdvertisement')
  const bgp = silenceAmong(
    nodes.values().map((node) => planBgp(service, endpoints, { world, node })),
    'notOwner',
  )
  // Layer 2 never announces an address that several clusters share, so the BGP reason is the relevant one.
  const first = layer2?.reason === 'sharedByClusters' ? (bgp ?? layer2) : (layer2 ?? bgp)
  return unannounced(first ?? unadvertised(service, holding.pool.name, nodes))
}

/**
 * Returns a status if all nodes that the pool's advertisements select have the exclude label. Returns null if one of
 * them may announce, or if no node is selected.
 */
function whyExcluded(
  { key }: AnnouncedService,
  pool: string,
  { model, ignoreExcludeLabel }: World,
): Unannounced | null {
  const selected = advertisementsOf(pool, model).map(({ nodes }) => nodes)
  const isExcluded = (node: string) => model.nodes.get(node)?.excluded === true
  if (ignoreExcludeLabel || !selected.every((some) => some.values().every(isExcluded))) return null
  const nodes = [...new Set(selected.flatMap((some) => [...some]))].toSorted()
  if (nodes.length === 0) return null
  const carry = nodes.length === 1 ? 'carries' : 'carry'
  const message = `no node may announce ${key}: ${list(nodes)} ${carry} the label ${EXCLUDE_LABEL}`
  return { reason: 'nodeLabeledExcludeBalancers', message, nodes }
}

/**
 * Builds the `noSession` status for a Service whose announcing nodes have none of the given BGP sessions established.
 */
export function noSession({ key }: Pick<Service, 'key'>, sessions: readonly SessionDown[]): Unannounced {
  const nodes = Map.groupBy(sessions, ({ peer, why }) => `BGPPeer ${peer}${why === '' ? '' : `: ${why}`}`)
  const clauses = [...nodes].map(([what, some]) => {
    const names = some.map(({ node }) => node).toSorted()
    return `${list(names)} ${names.length === 1 ? 'has' : 'have'} no session with ${what}`
  })
  return { reason: 'noSession', message: `no router is sent the routes of ${key}: ${join(clauses, '; ')}` }
}

/** Returns the first skipped plan whose reason is more specific than that no advertisement selects the node. */
function silenceAmong(plans: Iterable<L2Plan | BgpPlan>, uninvolved: SilenceReason): Silence | null {
  for (const plan of plans) if (!plan.announce && plan.reason !== uninvolved) return plan
  return null
}

function unannounced({ reason, message }: Silence): Unannounced {
  return { reason, message }
}

function unadvertised({ key }: AnnouncedService, pool: string, nodes: readonly string[]): Silence {
  const message =
    nodes.length === 0
      ? `there are no Nodes that could announce ${key}`
      : `no L2Advertisement or BGPAdvertisement that selects a Node is for ${key} and its pool ${pool}`
  return { announce: false, reason: 'noMatchingAdvertisement', message }
}

/** Builds the status for a Service that the given nodes would announce if they had a speaker. */
export function noSpeaker({ key }: Pick<Service, 'key'>, nodes: readonly string[]): Unannounced {
  const message =
    `no speaker runs on ${list(nodes.toSorted())}, where ${key} should be announced; ` +
    'check the nodeSelector and the tolerations of the DaemonSet, and its Pods'
  return { reason: 'speakerSilent', message }
}

/**
 * Builds the status for a single-active Service that nodes could announce but have no permit for. Its annotation
 * determines whether other clusters serve it or this one should.
 */
function withoutPermit(service: AnnouncedService): Unannounced {
  if (!fleetRouteOf(service).announces) return unannounced(withdrawn(service))
  const message = `the speakers have no permit for the strict Service ${service.key}; check that the fleet controller runs, and that they reach it`
  return { reason: 'speakerSilent', message }
}
