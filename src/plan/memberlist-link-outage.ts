// SPDX-License-Identifier: Apache-2.0
/**
 * Restricts what a node announces from the moment its memberlist link goes down until it has rejoined. The restrictions
 * cannot be gossiped and need not be: the peers have either marked the node dead or lost their links as well.
 */

import type { Endpoint } from '../model/endpoint-slice.ts'
import type { SpeakerCachedService } from '../model/service.ts'
import { parseIp } from '../net/ip.ts'
import { isIpInCidrPrefix } from '../net/prefix.ts'
import { type BgpPlan, planBgp } from './bgp.ts'
import { type L2Plan, planL2, planL2ForAllNodes } from './l2.ts'
import type { CarrierLossRestrictions, ClusterState, PlanContext } from './planner-input.ts'
import { buildSkippedPlan } from './skip-reason.ts'

/**
 * Returns the cluster state with this node's rank reset to what it last gossiped, for use during a
 * link outage. While all nodes keep their addresses, acting on a change that the peers cannot receive would leave an
 * address with no owner or with two (split brain).
 */
function restorePublishedState(clusterState: ClusterState): ClusterState {
  const { peers, published } = clusterState.linkOutage ?? {}
  if (peers !== 'listed' || !published) return clusterState
  const { node, isDrained } = published
  const drained = new Set(clusterState.drained)
  if (isDrained) drained.add(node)
  else drained.delete(node)
  const failback =
    clusterState.failback && published.failback && new Map(clusterState.failback).set(node, published.failback)
  const lastResort = new Map(clusterState.lastResort)
  if (published.lastResort) lastResort.set(node, published.lastResort)
  return { ...clusterState, drained, failback, lastResort }
}

/**
 * Returns a node's Layer 2 plan for a Service (see `planL2`), without the announcements that are forbidden during an
 * outage of the link that carries memberlist traffic.
 */
export function planL2DuringLinkOutage(
  service: SpeakerCachedService,
  endpoints: readonly Endpoint[],
  context: PlanContext,
): L2Plan {
  const { clusterState, node } = context
  const plan = planL2(service, endpoints, { ...context, clusterState: restorePublishedState(clusterState) })
  const outage = clusterState.linkOutage
  if (!outage || !plan.announce || isOnlyNode(context)) return plan
  const canOthersAnnounce = () =>
    planL2ForAllNodes(service, endpoints, { ...clusterState, speakers: listOtherNodes(context) }).announcer !== null
  const yields = outage.peers === 'announcing' || (outage.peers === 'unreachable' && clusterState.drained?.has(node))
  if (yields && canOthersAnnounce()) {
    return buildSkippedPlan(
      'notOwner',
      `node ${node} cannot reach the memberlist, and leaves ${service.key} to other nodes`,
    )
  }
  const { intactLinks, restoredLinks = [] } = outage
  if (intactLinks === 'all') return plan
  // The node cannot have missed a takeover of an address that no other node can announce.
  const usesRestored = restoredLinks.length > 0 && !canOthersAnnounce()
  const links = usesRestored ? [...intactLinks, ...restoredLinks] : intactLinks
  const claims = plan.claims.flatMap(({ ip, interfaces }) => {
    if (interfaces === 'all' && !usesRestored && isOnLostNetwork(ip, outage)) return []
    const usable = links.filter((name) => interfaces === 'all' || interfaces.includes(name))
    return usable.length > 0 ? { ip, interfaces: usable } : []
  })
  return claims.length > 0 ? { announce: true, claims } : buildSkippedPlan('notOwner', describeOutage(node, outage))
}

/**
 * Returns a node's BGP plan for a Service (see `planBgp`), without the routes that are forbidden during an outage of
 * the link that carries memberlist traffic.
 */
export function planBgpDuringLinkOutage(
  service: SpeakerCachedService,
  endpoints: readonly Endpoint[],
  context: PlanContext,
): BgpPlan {
  const { clusterState, node } = context
  const outage = clusterState.linkOutage
  if (!outage || isOnlyNode(context)) return planBgp(service, endpoints, context)
  // A drained node announces again if no other speaker can, and an incomplete memberlist is no evidence of that.
  const speakers =
    outage.peers === 'listed' ? clusterState.speakers : clusterState.speakers.union(listOtherNodes(context))
  const plan = planBgp(service, endpoints, { ...context, clusterState: { ...clusterState, speakers } })
  return plan.announce && outage.withholdsRoutes ? buildSkippedPlan('noPeer', describeOutage(node, outage)) : plan
}

/** Returns the other Nodes that may have a live speaker: all except those whose Ready condition is Unknown. */
function listOtherNodes({ clusterState, node }: PlanContext): ReadonlySet<string> {
  return new Set(
    clusterState.model.nodes
      .values()
      .flatMap(({ name, isUnreachable }) => (name === node || isUnreachable ? [] : [name])),
  )
}

function isOnlyNode({ clusterState }: PlanContext): boolean {
  return clusterState.model.nodes.size <= 1
}

function isOnLostNetwork(address: string, { lostNetworks }: CarrierLossRestrictions): boolean {
  const ip = parseIp(address)
  return ip !== undefined && lostNetworks.some((network) => isIpInCidrPrefix(network, ip))
}

function describeOutage(node: string, { link }: CarrierLossRestrictions): string {
  return `node ${node} lost the carrier on ${link}, and announces there again when it has rejoined the memberlist`
}
