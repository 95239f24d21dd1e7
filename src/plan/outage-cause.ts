// SPDX-License-Identifier: Apache-2.0
/** Finds out whether any node announces a Service, and what has changed if none does any more. */
import { isAnnouncedWithoutEndpoints } from '../model/service/compatibility.ts'
import type { Endpoint } from '../model/service/endpoint-slice.ts'
import type { ServiceWithEndpoints } from '../model/service/service-types.ts'
import { planBgp } from './bgp.ts'
import { findServiceAdvertisements, resolveAssignedAddresses } from './eligibility.ts'
import { hasL2Announcer, planL2ForAllNodes } from './l2.ts'
import { selectLiveRoutes } from './last-routes.ts'
import type { MoveCause } from './move-cause.ts'
import type { ClusterState } from './planner-input.ts'

/** `speakerGone` leaves it to the memberlist whether the speaker has died or left. */
export type OutageCause =
  | Readonly<{ cause: 'speakerGone'; node: string; isLayer2: boolean }>
  | Readonly<{
      cause: MoveCause | 'noSession'
      message: string
      node?: string
      peer?: string
    }>

export const NO_READY_PODS = { cause: 'noEndpoints', message: 'none of its Pods was ready' } as const
export const CONFIGURATION_CHANGED = { cause: 'configurationChanged', message: 'the configuration changed' } as const

/** Reports whether a node has a live speaker that sends a route of the Service over a session that is up. */
export function sendsRoute({ service, endpoints }: ServiceWithEndpoints, node: string, state: ClusterState): boolean {
  if (!state.speakers.has(node) || state.metadata.get(node)?.noBgpSession) return false

  const context = { clusterState: state, node }
  const plan = planBgp(service, endpoints, context)
  return plan.announce && selectLiveRoutes(plan.routes, context).length > 0
}

/** Reports whether any node answers for the Service on Layer 2, or gets one of its routes to a router. */
export function isAnnounced(cached: ServiceWithEndpoints, state: ClusterState): boolean {
  return findRouteSender(cached, state) !== undefined || hasL2Announcer(cached.service, cached.endpoints, state)
}

export function listServingNodes(endpoints: readonly Endpoint[]): ReadonlySet<string> {
  return new Set(endpoints.flatMap(({ canServe, nodeName }) => (canServe && nodeName ? nodeName : [])))
}

/** Returns the ID of a speaker's process. In a handover, it changes although the node stays in the memberlist. */
function readInstanceId(node: string, { metadata }: ClusterState): unknown {
  const known = metadata.get(node) ?? {}
  return 'instanceId' in known ? known.instanceId : undefined
}

function findRouteSender(cached: ServiceWithEndpoints, state: ClusterState): string | undefined {
  const { service, endpoints } = cached
  const assigned = resolveAssignedAddresses(service, state.model)
  if (!assigned.ok || state.model.peers.length === 0) return undefined

  // Only the likely nodes are planned, because there may be a thousand.
  if (!endpoints.some(({ canServe }) => canServe) && !isAnnouncedWithoutEndpoints(service)) return undefined

  const { bgp } = findServiceAdvertisements(service, assigned.pool.name, state)
  const isLocal = service.externalTrafficPolicy === 'Local'
  const candidates = isLocal ? listServingNodes(endpoints).values() : bgp.values().flatMap(({ nodes }) => nodes)
  return candidates.find((node) => sendsRoute(cached, node, state))
}

/**
 * Returns why a Service is unannounced in the state `now`, given the state and the endpoints with which it was last
 * announced. Returns null if the cause is an edit of the Service itself.
 */
export function findOutageCause(
  { service, endpoints }: ServiceWithEndpoints,
  before: Readonly<{ state: ClusterState; endpoints: readonly Endpoint[] }>,
  now: ClusterState,
): OutageCause | null {
  const unchanged = { service, endpoints: before.endpoints }
  const owner = planL2ForAllNodes(service, before.endpoints, before.state).announcer?.node
  const node = owner ?? findRouteSender(unchanged, before.state)
  if (node === undefined) return null

  if (isAnnounced(unchanged, now)) {
    if (!endpoints.some(({ canServe }) => canServe)) return NO_READY_PODS
    return { cause: 'podMoved', message: 'its ready Pods ran only on nodes that could not announce it' }
  }

  if (!now.speakers.has(node)) return { cause: 'speakerGone', node, isLayer2: node === owner }
  if (readInstanceId(node, now) !== readInstanceId(node, before.state)) {
    return { cause: 'speakerStopped', node, message: `the speaker on ${node} was replaced` }
  }

  const plan = planBgp(service, before.endpoints, { clusterState: now, node })
  const [route] = plan.lastRoutes ?? (plan.announce ? plan.routes : [])
  if (route) {
    return { cause: 'noSession', peer: route.peer, message: `the BGP sessions with BGPPeer ${route.peer} were down` }
  }

  const state = now.model.nodes.get(node)
  if (state?.networkUnavailable || state?.outOfService) {
    return { cause: 'nodeNotReady', node, message: `${node} was not ready` }
  }
  if (now.model !== before.state.model) return CONFIGURATION_CHANGED
  return { cause: 'interfaceUnusable', node, message: `${node} had no usable interface` }
}
