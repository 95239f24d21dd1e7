// SPDX-License-Identifier: Apache-2.0
/** Determines why no node announces a Service that has an address, as a single reason for the whole Service. */

import { hash } from 'node:crypto'
import { endSentence } from '../lib/sentences.ts'
import type { BgpAdvertisement, L2Advertisement } from '../model/advertisement/advertisement.ts'
import type { ConfigModel } from '../model/config/config-model.ts'
import { formatList, joinClauses } from '../model/message-format.ts'
import { EXCLUDE_FROM_LB_LABEL, isNodeExcluded } from '../model/node/node.ts'
import type { Pool } from '../model/pool/pool.ts'
import { isAnnouncedWithoutEndpoints } from '../model/service/compatibility.ts'
import type { Endpoint } from '../model/service/endpoint-slice.ts'
import type { Service, SpeakerCachedService } from '../model/service/service.ts'
import { type BgpPlan, buildNoEndpointsResult, planBgp } from './bgp.ts'
import { resolveAssignedAddresses } from './eligibility.ts'
import { buildServedByOtherClusterResult, resolveFleetRoute } from './fleet-routes.ts'
import { type L2Plan, planL2, planL2ForAllNodes } from './l2.ts'
import { assumeSessionsDown } from './last-routes.ts'
import { assumeMetadata, describeInterfaces } from './members/known-metadata.ts'
import { DEPENDS_ON_ALL_NODES, sampleMatchingNodes } from './plan-node-dependencies.ts'
import { type ClusterState, deriveState, type PlanContext, type PlanDependency } from './planner-input.ts'
import { formatService, type SkippedPlan, type SkipReason } from './skip-reason.ts'

/**
 * Reasons why a Service is not announced, in addition to those that a single node's plan can give. They apply when a
 * node should announce but has no BGP session, when its speaker is missing, when speaker Pods are forbidden, when the
 * Service's workloads are scaled to 0, or when another program advertises it.
 */
export const NOT_ANNOUNCED_REASONS = [
  'noSession',
  'noSpeakerOnEligibleNodes',
  'speakersForbidden',
  'scaledToZero',
  'advertisedExternally',
] as const

/**
 * Reason why no node announces a Service. `message` is human-readable, and `nodes` lists the nodes that are excluded
 * by their label or lack a speaker.
 */
export type NotAnnouncedStatus = Readonly<{
  reason: SkipReason | (typeof NOT_ANNOUNCED_REASONS)[number]
  message: string
  nodes?: readonly string[]
}>

const INTENDED_REASONS: ReadonlySet<string> = new Set<NotAnnouncedStatus['reason']>([
  'clusterWithdrawn',
  'scaledToZero',
  'advertisedExternally',
])

/**
 * Reports whether the reason why a Service is not announced needs no action from the user, which is the case if other
 * clusters serve the Service, its workloads are scaled to 0, or another program advertises its pool.
 */
export function isIntentionallyNotAnnounced(reason: string): boolean {
  return INTENDED_REASONS.has(reason)
}

/** A node's BGP session with a BGPPeer that is down. `reason` is '' if the node does not know the cause. */
export type DownBgpSession = Readonly<{ node: string; peer: string; reason: string }>

/**
 * Returns the reason why no node can announce a Service regardless of its endpoints, or null if the endpoints must be
 * checked.
 */
export function checkServiceHasAdvertisement(
  service: SpeakerCachedService,
  { model }: Pick<ClusterState, 'model'>,
): NotAnnouncedStatus | null {
  const assigned = resolveAssignedAddresses(service, model)
  if (!assigned.ok) return toNotAnnouncedStatus(assigned.skipped)

  if (!resolveFleetRoute(service, assigned).announces) {
    return toNotAnnouncedStatus(buildServedByOtherClusterResult(service))
  }

  const pool = assigned.pool.name
  if (listPoolAdvertisements(pool, model).some(({ nodes }) => nodes.size > 0)) return null
  return (
    checkAdvertisedExternally(assigned.pool, model) ??
    toNotAnnouncedStatus(buildUnadvertisedPlan(service, pool, [...model.nodes.keys()]))
  )
}

/** Returns a status if a pool is left to another program, such as Calico, and null otherwise. */
export function checkAdvertisedExternally(pool: Pool, model: ConfigModel): NotAnnouncedStatus | null {
  if (!pool.allowsNoAdvertisement || listPoolAdvertisements(pool.name, model).length > 0) return null
  return { reason: 'advertisedExternally', message: `Another program is expected to advertise pool ${pool.name}.` }
}

const SESSIONS_BY_NODE = new WeakMap<readonly DownBgpSession[], ReadonlyMap<string, readonly DownBgpSession[]>>()

/**
 * Returns a `noSession` status if nodes would send the Service's routes but none of their BGP sessions is established,
 * and null otherwise.
 */
export function checkSessionsEstablished(
  service: SpeakerCachedService,
  endpoints: readonly Endpoint[],
  { sessionsDown, ...clusterState }: ClusterState & Readonly<{ sessionsDown: readonly DownBgpSession[] }>,
): NotAnnouncedStatus | null {
  if (planL2ForAllNodes(service, endpoints, clusterState).announcer) return null

  const downByNode = SESSIONS_BY_NODE.getOrInsertComputed(sessionsDown, () =>
    Map.groupBy(sessionsDown, ({ node }) => node),
  )
  const withSessions = assumeSessionsDown(clusterState, sessionsDown)
  const neededButDown = new Set<DownBgpSession>()
  for (const node of clusterState.speakers) {
    const plan = planBgp(service, endpoints, { clusterState: withSessions, node })
    if (!plan.announce) continue

    for (const { peer } of plan.routes) {
      const downSession = downByNode.get(node)?.find((item) => item.peer === peer)
      // A session that is not reported as down is established, so this route reaches a router.
      if (!downSession) return null
      neededButDown.add(downSession)
    }
  }

  return neededButDown.size === 0 ? null : buildNoSessionStatus(service, [...neededButDown])
}

/** Returns the L2Advertisements and BGPAdvertisements of a pool. */
export function listPoolAdvertisements(
  pool: string,
  { l2ByPool, bgpByPool }: ConfigModel,
): readonly (L2Advertisement | BgpAdvertisement)[] {
  return [...(l2ByPool.get(pool) ?? []), ...(bgpByPool.get(pool) ?? [])]
}

/**
 * The input from which a speaker determines why a Service is not announced. `interfaces` are the local interfaces that
 * an advertisement may name, and `arpInterfaces` are those that answer ARP.
 */
export type NotAnnouncedReporterContext = PlanContext &
  Readonly<{ interfaces: ReadonlySet<string>; arpInterfaces: readonly string[] }>

/**
 * Reports whether this speaker is the one that reports why no node announces a Service. Without a memberlist, no
 * speaker knows whether another is alive, so all of them report.
 */
export function isNotAnnouncedReporter(key: string, { clusterState, node }: PlanContext): boolean {
  const reporters = REPORTER_CACHE.getOrInsertComputed(clusterState, () => listReporters(clusterState))
  if (reporters.length === 0) return true

  const index = hash('sha256', key, 'buffer').readUInt32BE() % reporters.length
  return reporters[index] === node
}

const REPORTER_CACHE = new WeakMap<ClusterState, readonly string[]>()

/**
 * Returns the speakers that may report why a Service is not announced. Speakers on unreachable nodes are left out,
 * because the leading controller ignores their reports. If all nodes appear unreachable, that rule does not apply.
 */
function listReporters({ speakers, metadata, model }: ClusterState): readonly string[] {
  const nativeSpeakers = [...speakers].filter((name) => !metadata.get(name)?.isUpstream).toSorted()
  const existsAndIsReachable = (name: string) => model.nodes.get(name)?.isUnreachable === false
  const reachable = nativeSpeakers.filter(existsAndIsReachable)
  return reachable.length > 0 ? reachable : nativeSpeakers
}

/**
 * Returns the reason that a speaker reports for a Service that no node announces. Returns null if a node announces it,
 * or if the leading controller can derive the reason from the configuration (`checkServiceHasAdvertisement`).
 */
export function getNotAnnouncedReport(
  service: SpeakerCachedService,
  endpoints: readonly Endpoint[],
  reporter: NotAnnouncedReporterContext,
): NotAnnouncedStatus | null {
  const { clusterState, node, arpInterfaces } = reporter
  if (checkServiceHasAdvertisement(service, clusterState)) return null

  const localView = restrictToLocalKnowledge(service, endpoints, reporter)
  const status = checkAnyNodeAnnounces(service, endpoints, localView)
  if (!status) return null

  // No node has the interfaces that the advertisement names. List the local ones, so that the user can spot a typo.
  if (status.reason === 'announceFailed') {
    const localInterfaces = formatList(arpInterfaces) || 'none'
    return { ...status, message: `${status.message} The interfaces of ${node} are: ${localInterfaces}.` }
  }

  // If the Service would be announced with a speaker on every Node, then the missing speakers are the cause.
  const withAllSpeakers = deriveState(clusterState, 'all speakers', () => ({
    speakers: new Set(clusterState.model.nodes.keys()),
  }))
  const hasEveryNodeSpeaker = withAllSpeakers.speakers.size === localView.speakers.size
  if (hasEveryNodeSpeaker) return status

  const layer2Owner = planL2ForAllNodes(service, endpoints, withAllSpeakers).announcer?.node
  const wouldAnnounce =
    layer2Owner === undefined ? [...findBgpAnnouncers(service, endpoints, withAllSpeakers)] : [layer2Owner]
  return wouldAnnounce.length > 0 ? buildNoSpeakerStatus(service, wouldAnnounce) : status
}

/**
 * Returns the cluster state by which the reporter judges a Service. The state is restricted only if there is no
 * memberlist and only Layer 2 announces the Service.
 *
 * Without a memberlist, a node can be elected although it is unreachable or lacks the interfaces. The restricted state
 * therefore has the elected node as its only speaker, or no speaker if that node is unreachable. It lists only the
 * interfaces of the local node.
 */
function restrictToLocalKnowledge(
  service: SpeakerCachedService,
  endpoints: readonly Endpoint[],
  { clusterState, node, interfaces }: NotAnnouncedReporterContext,
): ClusterState {
  // Speakers learn each other's networks only through the memberlist.
  const hasMemberlist = clusterState.networks !== undefined
  if (hasMemberlist) return clusterState

  const owner = planL2ForAllNodes(service, endpoints, clusterState).announcer?.node
  if (!owner || hasBgpAnnouncer(service, endpoints, clusterState)) return clusterState

  const speakers = new Set(clusterState.model.nodes.get(owner)?.isUnreachable ? [] : [owner])
  const metadata = assumeMetadata(clusterState.metadata, [[node, describeInterfaces(interfaces)]])
  return { ...clusterState, speakers, metadata }
}

/** Number of nodes per advertisement that `getNotAnnouncedDependencies` samples. */
const MAX_SAMPLED_NODES = 3

/**
 * Returns the nodes on which the report about an unannounced Service depends, combining the dependencies of
 * `isNotAnnouncedReporter` and `getNotAnnouncedReport`. Nothing is reported as long as one node could announce the
 * Service alone. Otherwise, any memberlist change may select a different speaker to report it.
 */
export function getNotAnnouncedDependencies(
  service: SpeakerCachedService,
  endpoints: readonly Endpoint[],
  clusterState: ClusterState,
): PlanDependency[] {
  const assigned = resolveAssignedAddresses(service, clusterState.model)
  if (!assigned.ok) return []

  // Look for one node that could announce the Service alone. To keep this cheap, try only a few of the likely nodes.
  const nodeSets =
    service.externalTrafficPolicy === 'Local'
      ? [findServingNodes(endpoints)]
      : listPoolAdvertisements(assigned.pool.name, clusterState.model).map(({ nodes }) => nodes)
  const search = { seed: assigned.ip, count: MAX_SAMPLED_NODES }
  const sampled = nodeSets.flatMap((nodes) =>
    sampleMatchingNodes(nodes, search, (node) => clusterState.speakers.has(node)),
  )

  const announcesAlone = (node: string) => {
    const alone = deriveState(clusterState, `${node} alone`, () => ({ draining: false, speakers: new Set([node]) }))
    const announcesOnLayer2 = planL2ForAllNodes(service, endpoints, alone).announcer !== null
    return announcesOnLayer2 || planBgp(service, endpoints, { clusterState: alone, node }).announce
  }

  const found = sampled.find(announcesAlone)
  if (found !== undefined) return [found]

  // A cause that follows from the configuration alone is reported by the controller, whichever speakers run.
  const isReportedByController = checkServiceHasAdvertisement(service, clusterState) !== null
  return isReportedByController ? [] : [DEPENDS_ON_ALL_NODES]
}

/** Returns the nodes that have an endpoint that can serve. */
function findServingNodes(endpoints: readonly Endpoint[]): ReadonlySet<string> {
  return new Set(endpoints.filter(({ canServe }) => canServe).flatMap(({ nodeName }) => nodeName ?? []))
}

/** Reports whether any node announces the Service over BGP. Stops planning at the first node that does. */
function hasBgpAnnouncer(
  service: SpeakerCachedService,
  endpoints: readonly Endpoint[],
  clusterState: ClusterState,
): boolean {
  return !findBgpAnnouncers(service, endpoints, clusterState).next().done
}

/** Returns the nodes whose plans announce the Service over BGP. */
function findBgpAnnouncers(
  service: SpeakerCachedService,
  endpoints: readonly Endpoint[],
  clusterState: ClusterState,
): IteratorObject<string> {
  return clusterState.speakers.values().filter((node) => planBgp(service, endpoints, { clusterState, node }).announce)
}

/** Returns the reason why no node's plan announces a Service, or null if one does. */
export function checkAnyNodeAnnounces(
  service: SpeakerCachedService,
  endpoints: readonly Endpoint[],
  known: ClusterState,
): NotAnnouncedStatus | null {
  const clusterState = { ...known, draining: false }
  const assigned = resolveAssignedAddresses(service, clusterState.model)
  if (!assigned.ok) return toNotAnnouncedStatus(assigned.skipped)
  if (!resolveFleetRoute(service, assigned).announces) {
    return toNotAnnouncedStatus(buildServedByOtherClusterResult(service))
  }

  if (!endpoints.some(({ canServe }) => canServe) && !isAnnouncedWithoutEndpoints(service)) {
    return toNotAnnouncedStatus(buildNoEndpointsResult(service))
  }

  const { announcer, preferredOwner } = planL2ForAllNodes(service, endpoints, clusterState)
  if (announcer || hasBgpAnnouncer(service, endpoints, clusterState)) return null

  const pool = assigned.pool.name
  const excluded = checkAllNodesExcluded(service, { pool, endpoints }, clusterState)
  if (excluded) return excluded

  return toNotAnnouncedStatus(selectSkippedPlan(service, endpoints, { clusterState, pool, preferredOwner }))
}

/**
 * Returns the plan of a single node that best explains why no node announces a Service. A node that an advertisement
 * selects has the more specific reason, so its plan is preferred, and Layer 2 is preferred to BGP. `preferredOwner` is
 * the node that would announce on Layer 2 if it had the advertised interfaces, or null.
 */
function selectSkippedPlan(
  service: SpeakerCachedService,
  endpoints: readonly Endpoint[],
  {
    clusterState,
    pool,
    preferredOwner,
  }: Readonly<{ clusterState: ClusterState; pool: string; preferredOwner: string | null }>,
): SkippedPlan {
  const nodes = [...clusterState.model.nodes.keys()].filter((node) => clusterState.speakers.has(node))
  const isLayer2 = clusterState.model.l2ByPool.get(pool)?.some((ad) => ad.nodes.size > 0) ?? false
  let layer2Nodes = isLayer2 ? nodes : []
  if (preferredOwner !== null) layer2Nodes = [preferredOwner]

  // The iterators are lazy, so planning stops at the first node that is found.
  const planLayer2 = () => layer2Nodes.values().map((node) => planL2(service, endpoints, { clusterState, node }))
  const bgpPlans = nodes.values().map((node) => planBgp(service, endpoints, { clusterState, node }))

  // Pass over the nodes that no advertisement selects. The two protocols give different reasons for those.
  const layer2 = findSkippedPlan(planLayer2(), { exceptReason: 'noMatchingAdvertisement' })
  const bgp = findSkippedPlan(bgpPlans, { exceptReason: 'notOwner' })

  // Layer 2 never announces an address that several clusters share, so the BGP reason is the relevant one.
  const relevant = layer2?.reason === 'sharedByClusters' ? (bgp ?? layer2) : (layer2 ?? bgp)
  if (relevant) return relevant

  // No advertisement applies on any node. A Layer 2 plan, if there is one, names the selectors that do not match.
  const unselected = findSkippedPlan(planLayer2(), { exceptReason: 'notOwner' })
  return unselected ?? buildUnadvertisedPlan(service, pool, nodes)
}

/**
 * Returns a not-announced status if every candidate node of a Service has the label that excludes it from load
 * balancers. The candidates are the nodes that the pool's advertisements select. With externalTrafficPolicy Local, a
 * candidate must also have an endpoint. Returns null if a candidate is not excluded, or if there is no candidate.
 */
function checkAllNodesExcluded(
  service: SpeakerCachedService,
  { pool, endpoints }: Readonly<{ pool: string; endpoints: readonly Endpoint[] }>,
  { model, ignoreExcludeLabel }: ClusterState,
): NotAnnouncedStatus | null {
  const isLocal = service.externalTrafficPolicy === 'Local'
  const serving = findServingNodes(endpoints)
  const selected = listPoolAdvertisements(pool, model).map(({ nodes }) =>
    isLocal ? serving.intersection(nodes) : nodes,
  )

  const isExcluded = (node: string) => isNodeExcluded(model.nodes.get(node), ignoreExcludeLabel)
  if (!selected.every((group) => group.values().every(isExcluded))) return null
  const nodes = [...new Set(selected.flatMap((group) => [...group]))].toSorted()
  if (nodes.length === 0) return null

  const carry = nodes.length === 1 ? 'carries' : 'carry'
  const which = isLocal ? 'No node with a ready endpoint' : 'No node'
  const message = `${which} may announce ${formatService(service)}: ${formatList(nodes)} ${carry} the label ${EXCLUDE_FROM_LB_LABEL}.`
  return { reason: 'nodeLabeledExcludeBalancers', message, nodes }
}

/**
 * Builds the `noSession` status for a Service whose announcing nodes have none of the given BGP sessions established.
 */
export function buildNoSessionStatus(
  { key }: Pick<Service, 'key'>,
  sessions: readonly DownBgpSession[],
): NotAnnouncedStatus {
  const byCause = Map.groupBy(sessions, ({ peer, reason }) =>
    reason === '' ? `BGPPeer ${peer}` : `BGPPeer ${peer}: ${reason}`,
  )
  const clauses = [...byCause].map(([session, group]) => {
    const names = group.map(({ node }) => node).toSorted()
    return `${formatList(names)} ${names.length === 1 ? 'has' : 'have'} no session with ${session}`
  })

  return {
    reason: 'noSession',
    message: `${key} is not advertised to any router. ${endSentence(joinClauses(clauses, '; '))}`,
  }
}

/** Returns the first plan that announces nothing for a reason other than `exceptReason`, or null if there is none. */
function findSkippedPlan(
  plans: Iterable<L2Plan | BgpPlan>,
  { exceptReason }: Readonly<{ exceptReason: SkipReason }>,
): SkippedPlan | null {
  for (const plan of plans) {
    if (!plan.announce && plan.reason !== exceptReason) return plan
  }
  return null
}

function toNotAnnouncedStatus({ reason, message }: SkippedPlan): NotAnnouncedStatus {
  return { reason, message }
}

function buildUnadvertisedPlan(service: SpeakerCachedService, pool: string, nodes: readonly string[]): SkippedPlan {
  const message =
    nodes.length === 0
      ? `There are no Nodes that could announce ${formatService(service)}.`
      : `No L2Advertisement or BGPAdvertisement applies to ${formatService(service)}. An advertisement must select pool ${pool}, the Service and at least one Node.`
  return { announce: false, reason: 'noMatchingAdvertisement', message }
}

/** Builds the not-announced status of a Service that the given nodes would announce if they ran a speaker. */
export function buildNoSpeakerStatus(
  service: Pick<Service, 'key' | 'placeholders'>,
  nodes: readonly string[],
): NotAnnouncedStatus {
  const message =
    `No speaker runs on ${formatList(nodes.toSorted())}, where ${formatService(service)} should be announced. ` +
    "Check the nodeSelector, the tolerations and the Pods of the speakers' DaemonSet."
  return { reason: 'noSpeakerOnEligibleNodes', message, nodes: nodes.toSorted() }
}
