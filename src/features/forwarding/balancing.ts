// SPDX-License-Identifier: Apache-2.0
/** Decides which nodes take part in the load balancing of a Service (docs/guides/load-balancing.md), and from when. */
import { isDeepStrictEqual } from 'node:util'
import type { Endpoint } from '../../model/service/endpoint-slice.ts'
import { hasTcpPort, type SpeakerCachedService } from '../../model/service/service.ts'
import { allowsDifferentBackends } from '../../model/service/service-annotations.ts'
import { planBgp } from '../../plan/bgp.ts'
import { buildEligibilityInput, findServiceAdvertisements, resolveAssignedAddresses } from '../../plan/eligibility.ts'
import { findSharedElection } from '../../plan/l2.ts'
import { findL2Candidates } from '../../plan/l2-candidates.ts'
import { createAssumption } from '../../plan/members/known-metadata.ts'
import type { ClusterState } from '../../plan/planner-input.ts'

/** Time until a node with a new endpoint is searched for flows. That node has written its buckets by then. */
const SEARCH_DELAY_MS = 1000
/** Time until a new Pod gets flows. By then, all nodes search the Pod's node, and kube-proxy knows the Pod. */
const WEIGHT_DELAY_MS = 2000

/**
 * Maximum numbers of balanced addresses on one node. Their buckets use half of the agent's entries for one IP family.
 * One namespace may use seven eighths, which leaves 32 addresses for the others.
 */
export const MAX_BALANCED_ADDRESSES = { perNode: 256, perNamespace: 224 } as const

/**
 * Why a node with working rules does not balance an address.
 * - `NoMemberlist`: the memberlist is off.
 * - `NoInternalIP`: the Node has no InternalIP of the IP family.
 * - `SeveralInterfaces`: packets may arrive on several interfaces.
 * - `NoAddress`: the node has no address on the interface.
 * - `ReversePathFilter`: the rp_filter of the interface drops the packets of routed clients.
 * - `Quota`: the node has reached MAX_BALANCED_ADDRESSES.
 */
export const BALANCING_OBSTACLES = [
  'NoMemberlist',
  'NoInternalIP',
  'SeveralInterfaces',
  'NoAddress',
  'ReversePathFilter',
  'Quota',
] as const
export type BalancingObstacle = (typeof BALANCING_OBSTACLES)[number]

/**
 * Numbers of ready endpoints by node name. A dual-stack Pod has two endpoints. A node that has endpoints, but no ready
 * ones, has 0.
 */
export type EndpointCounts = ReadonlyMap<string, number>

/**
 * Counts the endpoints on the nodes that an advertisement selects for a Service. Returns null unless the Service has
 * externalTrafficPolicy Local and a TCP port, lacks allow-different-backends, and its pool has spec.loadBalancing.
 */
export function countBalancedEndpoints(
  service: SpeakerCachedService,
  endpoints: readonly Endpoint[],
  { model }: ClusterState,
): EndpointCounts | null {
  if (service.externalTrafficPolicy !== 'Local' || !hasTcpPort(service) || allowsDifferentBackends(service)) return null
  const assigned = resolveAssignedAddresses(service, model)
  if (!assigned.ok || !assigned.pool.loadBalancing) return null

  const { l2, bgp } = findServiceAdvertisements(service, assigned.pool.name, { model })
  const ads = [...l2, ...bgp]

  const counts = new Map<string, number>()
  for (const { nodeName, canServe, isTerminating } of endpoints) {
    if (nodeName === null || !ads.some(({ nodes }) => nodes.has(nodeName))) continue

    const readyCount = counts.get(nodeName) ?? 0
    const isReady = canServe && !isTerminating
    counts.set(nodeName, isReady ? readyCount + 1 : readyCount)
  }
  return counts
}

const ignoreBootDelaysAndSessions = createAssumption({ bootDelayEndMs: undefined, liveBgpSessions: undefined })

/**
 * Returns the nodes that may get new flows of a `Local` Service: those that advertise it by BGP, and the candidates of its
 * Layer 2 election, unless they are drained.
 */
export function findBalancingTargets(
  service: SpeakerCachedService,
  endpoints: readonly Endpoint[],
  state: ClusterState,
): ReadonlySet<string> {
  const assigned = resolveAssignedAddresses(service, state.model)
  if (!assigned.ok) return new Set()

  // Failback and the boot delay only postpone announcing, so they are ignored. `draining` is ignored because it is
  // about this speaker, whereas all nodes must find the same targets. `liveBgpSessions` is ignored so that
  // the loss of one of a node's sessions does not change the targets.
  const clusterState = {
    ...state,
    metadata: ignoreBootDelaysAndSessions(state.metadata),
    rules: { ...state.rules, delaysFailback: false },
    draining: false,
  }
  const { model, speakers, metadata } = clusterState
  const { l2, bgp } = findServiceAdvertisements(service, assigned.pool.name, clusterState)
  const input = buildEligibilityInput(service, endpoints, { clusterState, ads: l2, assigned })

  const hasRoute = (node: string) => {
    if (!speakers.has(node) || metadata.get(node)?.noBgpSession) return false

    // A node with `lastRoutes` announces only where no better node does, so its Pods get no share.
    const plan = planBgp(service, endpoints, { clusterState, node })
    return plan.announce && !plan.lastRoutes
  }
  const routed = bgp.length > 0 ? [...(input.serving ?? [])].filter(hasRoute) : []

  const isStaying = (node: string) => !metadata.get(node)?.drained && !model.nodes.get(node)?.leaving
  const candidates = findSharedElection(service, clusterState)?.candidates ?? findL2Candidates(input)
  return new Set([...candidates, ...routed].filter(isStaying))
}

/** The recent results of `countBalancedEndpoints`, oldest first. The last one is current, and ends at Infinity. */
export type EndpointHistory = readonly Readonly<{ counts: EndpointCounts | null; endMs: number }>[]

/** Appends the current counts to a history if they have changed, and drops the entries that no longer matter. */
export function recordEndpointCounts(
  history: EndpointHistory,
  counts: EndpointCounts | null,
  nowMs: number,
): EndpointHistory {
  const recent = history.filter(({ endMs }) => endMs + WEIGHT_DELAY_MS > nowMs)
  if (isDeepStrictEqual(recent.at(-1)?.counts, counts)) return recent

  const ended = recent.map((past) => ({ ...past, endMs: Math.min(past.endMs, nowMs) }))
  return [...ended, { counts, endMs: Infinity }]
}

/**
 * Returns the counts that are in effect: a new node or Pod counts after a delay, and one that is gone stops counting at
 * once. Turning balancing on or off is delayed too, and the result is null while it is off.
 */
export function getEffectiveCounts(history: EndpointHistory, nowMs: number): EndpointCounts | null {
  // The oldest entry decides whether balancing is on, which delays the switch until that entry has expired.
  if (!history[0]?.counts) return null

  // Start with the latest counts, and lower each count to its minimum over the history. An increase thus takes effect
  // only when the older entries have expired. A node is left out entirely if it was missing from the counts at any time
  // within the last SEARCH_DELAY_MS.
  const entriesWithCounts = history.flatMap(({ counts, endMs }) => (counts ? { counts, endMs } : []))
  const effective = new Map(entriesWithCounts.at(-1)?.counts)
  for (const { counts, endMs } of entriesWithCounts) {
    const isWithinSearchDelay = endMs + SEARCH_DELAY_MS > nowMs
    for (const [node, count] of effective) {
      if (!counts.has(node) && isWithinSearchDelay) effective.delete(node)
      else effective.set(node, Math.min(count, counts.get(node) ?? 0))
    }
  }
  return effective
}

/** Returns the times at which the result of `getEffectiveCounts` may change by itself. */
export function listCountDeadlinesMs(history: EndpointHistory): readonly number[] {
  return history.flatMap(({ endMs }) => [endMs + SEARCH_DELAY_MS, endMs + WEIGHT_DELAY_MS])
}
