// SPDX-License-Identifier: Apache-2.0
/**
 * Assigns each Layer 2 address to the node that verifies it with ARP/NDP probes. Like the election, the assignment is
 * computed independently by every speaker.
 */
import type { AddressClaim } from '../../l2/claimed-address-table.ts'
import type { Endpoint } from '../../model/service/endpoint-slice.ts'
import type { SpeakerCachedService } from '../../model/service/service.ts'
import { formatIp, parseIp } from '../../net/ip.ts'
import { planL2, planL2ForAllNodes } from '../../plan/l2.ts'
import { createOutranksPredicate, electL2OwnerNode } from '../../plan/l2-election.ts'
import { canSendProbes } from '../../plan/members/known-metadata.ts'
import { DEPENDS_ON_ALL_NODES, sampleMatchingNodes } from '../../plan/plan-node-dependencies.ts'
import type { ClusterState, PlanContext } from '../../plan/planner-input.ts'

/** An address that a node probes with ARP/NDP, and the node that is expected to reply. */
export type L2ProbeTarget = AddressClaim & Readonly<{ owner: string }>

/**
 * Returns the addresses of a Service that the given node must verify with ARP/NDP probes. The announcing node cannot
 * receive its own reply. The next metallb-ts speaker in the address's subnet therefore probes, even if that speaker is
 * not eligible to announce. If there is no such speaker, the announcing node probes, to detect external hosts that
 * reply for the address.
 */
export function assignProbeTargets(
  service: SpeakerCachedService,
  endpoints: readonly Endpoint[],
  context: PlanContext,
): readonly L2ProbeTarget[] {
  // The election of the owner is expensive, so two cheap tests first rule out that this node is the prober.
  const mayProbe = ({ ip }: Readonly<{ ip: string }>) => isAmongFirstTwo(ip, context)
  if (!service.ingress.some(mayProbe) && !isOffSubnetOwner(service, endpoints, context)) return []

  const { announcer, getDependencies } = planL2ForAllNodes(service, endpoints, context.clusterState)
  context.dependsOn?.(...getDependencies())
  if (!announcer) return []

  const targets = announcer.claims.map((claim) => ({ ...claim, owner: announcer.node }))
  return targets.filter((target) => selectProberNode(target, context) === context.node)
}

/**
 * Selects the node that probes an address, by an election among the other speakers in its subnet. If there is none, the
 * owner probes. The election gets no advertisements, so that node preferences are ignored. Otherwise, the second most
 * preferred node would have to probe every address.
 */
function selectProberNode({ ip, owner }: L2ProbeTarget, { clusterState, dependsOn }: PlanContext): string {
  const isInSubnet = createSubnetPredicate(ip, clusterState)
  if (!isInSubnet(owner)) return owner

  const candidates = [...clusterState.speakers].filter(
    (speaker) => speaker !== owner && isInSubnet(speaker) && canSendProbes(clusterState.metadata.get(speaker)),
  )
  const prober = electL2OwnerNode({ candidates, ads: [], ip })

  // The result depends only on the elected prober and on the nodes that outrank it. If no prober was elected, any node
  // may become the prober.
  if (prober === null) dependsOn?.(DEPENDS_ON_ALL_NODES)
  else dependsOn?.(prober, createOutranksPredicate(prober, { ads: [], ip }))
  return prober ?? owner
}

/**
 * Reports whether the node is among the first two in hash order. Only such a node can be the prober, because the
 * election of the prober skips no node but the owner. This test needs few hashes at any cluster size.
 */
function isAmongFirstTwo(text: string, { clusterState, node, dependsOn }: PlanContext): boolean {
  const ip = parseIp(text)
  const isInSubnet = ip && clusterState.networks?.createContainsPredicate(ip, clusterState.rules.nestedNetworks)
  if (!ip || !isInSubnet?.(node)) return false

  const outranksThisNode = createOutranksPredicate(node, { ads: [], ip: formatIp(ip) })
  const isBetterCandidate = (speaker: string) =>
    isInSubnet(speaker) && canSendProbes(clusterState.metadata.get(speaker)) && outranksThisNode(speaker)

  // The search stops at two better candidates. While both remain, no change of another node can alter the result.
  const betterCandidates = sampleMatchingNodes(clusterState.speakers, { seed: text, count: 2 }, isBetterCandidate)
  dependsOn?.(...betterCandidates)
  return betterCandidates.length < 2
}

/** Reports whether the node announces an address outside its subnets, which no other node probes. */
function isOffSubnetOwner(
  service: SpeakerCachedService,
  endpoints: readonly Endpoint[],
  context: PlanContext,
): boolean {
  const isOffSubnet = service.ingress.some(({ ip }) => !createSubnetPredicate(ip, context.clusterState)(context.node))
  return isOffSubnet && planL2(service, endpoints, context).announce
}

function createSubnetPredicate(text: string, { networks, rules }: ClusterState): (node: string) => boolean {
  const ip = parseIp(text)
  return (ip && networks?.createContainsPredicate(ip, rules.nestedNetworks)) ?? (() => false)
}
