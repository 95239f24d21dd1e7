// SPDX-License-Identifier: Apache-2.0
/**
 * Restricts what a node announces from the moment its memberlist link goes down until it has rejoined. The restrictions
 * cannot be gossiped and need not be: the peers have either marked the node dead or lost their links as well. They
 * apply only to addresses that another node could have taken, and on Layer 2 only while somebody answers for them.
 */

import type { AddressClaim } from '../l2/claimed-address-table.ts'
import type { Endpoint } from '../model/service/endpoint-slice.ts'
import type { SpeakerCachedService } from '../model/service/service.ts'
import { parseIp } from '../net/ip.ts'
import { isIpInCidrPrefix } from '../net/prefix.ts'
import { type BgpPlan, planBgp } from './bgp.ts'
import { type L2Plan, planL2, planL2ForAllNodes, runL2Election } from './l2.ts'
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
  const { node } = context
  const clusterState = restorePublishedState(context.clusterState)
  const plan = planL2(service, endpoints, { ...context, clusterState })
  const outage = clusterState.linkOutage
  if (!outage) return plan
  const rivals = listRivals(context)
  const elect = (speakers: ReadonlySet<string>) =>
    planL2ForAllNodes(service, endpoints, { ...clusterState, speakers }).announcer
  if (plan.announce && elect(rivals) === null) return plan
  const kept = plan.announce && !mustYield(context) ? restrictClaims(plan.claims, outage, []) : []
  if (kept.length > 0) return { announce: true, claims: kept }

  const skipped = plan.announce ? buildSkippedPlan('notOwner', describeOutage(node, outage)) : plan
  const self = clusterState.speakers.intersection(new Set([node]))
  const claims = restrictClaims(elect(self)?.claims ?? [], outage, outage.restoredLinks ?? [])
  if (!claims[0]) return skipped
  const { order } = runL2Election(service, endpoints, { ...clusterState, speakers: rivals.union(self) })
  const standby = { ip: claims[0].ip, rank: order.includes(node) ? order.indexOf(node) : order.length }
  // Silence says nothing about a link on which no probe could be sent.
  const silentLinks = clusterState.unanswered?.get(service.key) ?? []
  const taken = claims.flatMap((claim) => restrictToLinks(claim, silentLinks))
  return taken.length > 0 ? { announce: true, claims: taken, standby } : { ...skipped, standby }
}

/** Restricts claims to the intact links and `moreLinks`. */
function restrictClaims(
  claims: readonly AddressClaim[],
  outage: CarrierLossRestrictions,
  moreLinks: readonly string[],
): readonly AddressClaim[] {
  if (outage.intactLinks === 'all') return claims
  const links = [...outage.intactLinks, ...moreLinks]
  return claims.flatMap((claim) => {
    if (claim.interfaces === 'all' && moreLinks.length === 0 && isOnLostNetwork(claim.ip, outage)) return []
    return restrictToLinks(claim, links)
  })
}

function restrictToLinks({ ip, interfaces }: AddressClaim, links: readonly string[]): readonly AddressClaim[] {
  const usable = links.filter((name) => interfaces === 'all' || interfaces.includes(name))
  return usable.length > 0 ? [{ ip, interfaces: usable }] : []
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
  if (!outage) return planBgp(service, endpoints, context)
  // A drained node announces again if no other speaker can, and an incomplete memberlist is no evidence of that.
  const rivals = listRivals(context)
  const assumed = { ...clusterState, speakers: clusterState.speakers.union(rivals) }
  const plan = planBgp(service, endpoints, { ...context, clusterState: assumed })
  const announces = (rival: string) =>
    planBgp(service, endpoints, { node: rival, clusterState: { ...assumed, speakers: rivals } }).announce
  const waits = plan.announce && outage.withholdsRoutes && rivals.values().some(announces)
  return waits ? buildSkippedPlan('noPeer', describeOutage(node, outage)) : plan
}

/** Returns whether the node leaves its addresses to other nodes, although its memberlist may have none. */
function mustYield({ clusterState: { linkOutage, drained }, node }: PlanContext): boolean {
  return linkOutage?.peers === 'announcing' || (linkOutage?.peers === 'unreachable' && drained?.has(node) === true)
}

/**
 * Returns the other nodes that could have taken over: the speakers that were alive before the outage. For a node that
 * must yield, they are all Nodes except those whose Ready condition is Unknown.
 */
function listRivals(context: PlanContext): ReadonlySet<string> {
  const { speakers, model } = context.clusterState
  const names = mustYield(context)
    ? model.nodes.values().flatMap(({ name, isUnreachable }) => (isUnreachable ? [] : [name]))
    : speakers.values()
  return new Set(names.filter((name) => name !== context.node))
}

function isOnLostNetwork(address: string, { lostNetworks }: CarrierLossRestrictions): boolean {
  const ip = parseIp(address)
  return ip !== undefined && lostNetworks.some((network) => isIpInCidrPrefix(network, ip))
}

function describeOutage(node: string, { link }: CarrierLossRestrictions): string {
  return `node ${node} lost the carrier on ${link}, and leaves the address to other nodes until it has rejoined the memberlist`
}
