// SPDX-License-Identifier: Apache-2.0
/**
 * Restricts what a node announces from the moment its memberlist link goes down until it has rejoined. The restrictions
 * cannot be gossiped and need not be: the peers have either marked the node dead or lost their links as well.
 */
import { parseIp } from '../lib/ip.ts'
import { contains } from '../lib/prefix.ts'
import type { Endpoint } from '../model/endpoint.ts'
import type { AnnouncedService } from '../model/service.ts'
import { type BgpPlan, planBgp } from './bgp.ts'
import { type L2Plan, planL2, surveyL2 } from './l2.ts'
import { silence } from './silence.ts'
import type { LinkOutage, Site, World } from './world.ts'

/**
 * Returns the cluster state with this node's drain and failback state reset to what it last published. While all nodes
 * keep their addresses, acting on a change that the peers cannot receive would leave an address with no owner or with
 * two (split brain).
 */
function restorePublishedState(world: World): World {
  const { peers, published } = world.linkOutage ?? {}
  if (peers !== 'listed' || !published) return world
  const { node, isDrained } = published
  const drained = new Set(world.drained)
  if (isDrained) drained.add(node)
  else drained.delete(node)
  const seniority = world.seniority && published.seniority && new Map(world.seniority).set(node, published.seniority)
  return { ...world, drained, seniority }
}

/** Returns the result of `planL2` without the claims that an outage of the memberlist link forbids. */
export function planL2DuringOutage(service: AnnouncedService, endpoints: readonly Endpoint[], site: Site): L2Plan {
  const { world, node } = site
  const plan = planL2(service, endpoints, { ...site, world: restorePublishedState(world) })
  const outage = world.linkOutage
  if (!outage || !plan.announce || isOnlyNode(site)) return plan
  const canOthersAnnounce = () =>
    surveyL2(service, endpoints, { ...world, speakers: listOtherNodes(site) }).announcer !== null
  const yields = outage.peers === 'announcing' || (outage.peers === 'unreachable' && world.drained?.has(node))
  if (yields && canOthersAnnounce()) {
    return silence('notOwner', `node ${node} cannot reach the memberlist, and leaves ${service.key} to other nodes`)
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
  return claims.length > 0 ? { announce: true, claims } : silence('notOwner', describeOutage(node, outage))
}

/** Returns the result of `planBgp` without the routes that an outage of the memberlist link forbids. */
export function planBgpDuringOutage(service: AnnouncedService, endpoints: readonly Endpoint[], site: Site): BgpPlan {
  const { world, node } = site
  const outage = world.linkOutage
  if (!outage || isOnlyNode(site)) return planBgp(service, endpoints, site)
  // A drained node announces again if no other speaker can, and an incomplete memberlist is no evidence of that.
  const speakers = outage.peers === 'listed' ? world.speakers : world.speakers.union(listOtherNodes(site))
  const plan = planBgp(service, endpoints, { ...site, world: { ...world, speakers } })
  return plan.announce && outage.withholdsRoutes ? silence('noPeer', describeOutage(node, outage)) : plan
}

/** Returns the other Nodes that may have a live speaker: all except those whose Ready condition is Unknown. */
function listOtherNodes({ world, node }: Site): ReadonlySet<string> {
  return new Set(world.model.nodes.values().flatMap(({ name, isLost }) => (name === node || isLost ? [] : [name])))
}

function isOnlyNode({ world }: Site): boolean {
  return world.model.nodes.size <= 1
}

function isOnLostNetwork(address: string, { lostNetworks }: LinkOutage): boolean {
  const ip = parseIp(address)
  return ip !== undefined && lostNetworks.some((network) => contains(network, ip))
}

function describeOutage(node: string, { link }: LinkOutage): string {
  return `node ${node} lost the carrier on ${link}, and announces there again when it has rejoined the memberlist`
}
