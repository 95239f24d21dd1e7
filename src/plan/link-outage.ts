// SPDX-License-Identifier: Apache-2.0
/**
 * Limits what a node announces while the link of its memberlist is down, and until it has rejoined. Its peers cannot
 * hear of these limits and need not: they have marked the node dead, or have lost their own links as well.
 */
import { parseIp } from '../lib/ip.ts'
import { contains } from '../lib/prefix.ts'
import type { Endpoint } from '../model/endpoint.ts'
import type { AnnouncedService } from '../model/service.ts'
import { type BgpPlan, planBgp } from './bgp.ts'
import { type L2Plan, planL2, surveyL2 } from './l2.ts'
import { silence } from './silence.ts'
import type { LinkOutage, Site } from './world.ts'

/** Returns the result of `planL2`, without the claims that `world.linkOutage` forbids. */
export function planL2DuringOutage(service: AnnouncedService, endpoints: readonly Endpoint[], site: Site): L2Plan {
  const plan = planL2(service, endpoints, site)
  const { world, node } = site
  const outage = world.linkOutage
  if (!outage || !plan.announce || isOnlyNode(site)) return plan
  if (outage.peers === 'announcing' || (outage.peers === 'unreachable' && world.drained?.has(node))) {
    const others = { ...world, speakers: listOtherNodes(site), spread: undefined }
    if (surveyL2(service, endpoints, others).announcer) {
      return silence('notOwner', `node ${node} cannot reach the memberlist, and leaves ${service.key} to other nodes`)
    }
  }
  const { intactLinks } = outage
  if (intactLinks === 'all') return plan
  const claims = plan.claims.flatMap(({ ip, interfaces }) => {
    if (interfaces === 'all' && isOnLostNetwork(ip, outage)) return []
    const usable = intactLinks.filter((name) => interfaces === 'all' || interfaces.includes(name))
    return usable.length > 0 ? { ip, interfaces: usable } : []
  })
  return claims.length > 0 ? { announce: true, claims } : silence('notOwner', describeOutage(node, outage))
}

/** Returns the result of `planBgp`, without the routes that `world.linkOutage` forbids. */
export function planBgpDuringOutage(service: AnnouncedService, endpoints: readonly Endpoint[], site: Site): BgpPlan {
  const { world, node } = site
  const outage = world.linkOutage
  if (!outage || isOnlyNode(site)) return planBgp(service, endpoints, site)
  // A drained node announces again if no other speaker can, and an incomplete memberlist is no evidence of that.
  const speakers = outage.peers === 'listed' ? world.speakers : world.speakers.union(listOtherNodes(site))
  const plan = planBgp(service, endpoints, { ...site, world: { ...world, speakers } })
  return plan.announce && outage.withholdsRoutes ? silence('noPeer', describeOutage(node, outage)) : plan
}

/** The other Nodes that may have a live speaker: all but those whose Ready condition is Unknown. */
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
