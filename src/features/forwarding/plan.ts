// SPDX-License-Identifier: Apache-2.0
/**
 * Plans connection forwarding: the nodes to which a node forwards a packet of a connection that it does not know
 * (docs/guides/connections.md). Only the node on which a connection started knows it. A packet is forwarded at most
 * three times, and each node chooses the next hop from its local view. If none of them has the connection, a fourth hop
 * returns the packet to the ingress node: that node may only have lost its conntrack entry, and its Pod can then resume
 * the connection.
 *
 * Layer 2: the targets are the previous owners, most recent first. A restarted speaker does not know them, and forwards
 * to its successors in the election. Those have their own owner history and continue from it.
 *
 * BGP: up to four eligible nodes form a cycle. With more nodes, a connection can be anywhere. The targets are then the
 * adjacent nodes, because a router moves flows to those when a next hop is added or removed (RFC 2992).
 */

import { getExcludeLabelEffect } from '../../model/node/node.ts'
import type { Endpoint } from '../../model/service/endpoint-slice.ts'
import type { SpeakerCachedService } from '../../model/service/service.ts'
import type { Ip, IpFamily } from '../../net/ip.ts'
import { findServiceAdvertisements, resolveAssignedAddresses } from '../../plan/eligibility.ts'
import { type CurrentAndFormerAnnouncerNodes, updateFormerAnnouncerNodes } from '../../plan/former-announcer-nodes.ts'
import { planL2ForAllNodes } from '../../plan/l2.ts'
import { createOutranksPredicate, type ElectionInput, rankL2Candidates } from '../../plan/l2-election.ts'
import type { OnLinkNode, OnLinkNodeSet } from '../../plan/on-link-nodes.ts'
import { DEPENDS_ON_ALL_NODES, sampleMatchingNodes } from '../../plan/plan-node-dependencies.ts'
import type { PlanContext } from '../../plan/planner-input.ts'
import { findNodesWithOnlyTerminatingEndpoints } from '../../plan/terminating-endpoints.ts'

/** Maximum number of nodes that a forwarded packet visits, including the ingress node. */
export const MAX_NODES_PER_FORWARDED_PACKET = 4

/** Up to this number of nodes, every node tracks the owner of each address. */
const MAX_SMALL_CLUSTER_NODES = 64
/**
 * In larger clusters, only this many top-ranked nodes of an address track its owner. The others neither forward nor
 * receive forwarded packets.
 */
const MAX_OWNER_TRACKING_NODES = 8

/**
 * The connection forwarding state of an address that is kept from one plan to the next, even if the address has moved
 * to another Service.
 */
export type ForwardingStateBetweenPlans = Readonly<{
  /** The nodes that have owned the address on Layer 2, most recent first. */
  owners: readonly string[]
  /** Unset until some node is eligible to announce the address. */
  announcers?: CurrentAndFormerAnnouncerNodes | undefined
}>

/** Input of a node's connection forwarding plan. `isL2Owner` is true if the node announces the Service on Layer 2. */
export type ForwardingPlanInput = PlanContext &
  ForwardingStateBetweenPlans &
  Readonly<{ segments: Readonly<Record<IpFamily, OnLinkNodeSet>>; isL2Owner: boolean }>

/**
 * Connection forwarding targets for one address. `targets[n]` receives a packet that has already been forwarded n
 * times. The list has three nodes or none, and never contains the local node.
 */
export type AddressForwardingTargets = Readonly<{
  ip: Ip
  targets: readonly OnLinkNode[]
  /** Receives a packet that is still unclaimed after three hops. If unset, kube-proxy on the local node handles it. */
  returnTo?: OnLinkNode | undefined
  /** Why an unclaimed packet may not return to this node, whose Pod could have resumed the connection. */
  resetRisk?: ConnectionResetRisk | undefined
}>

/**
 * Reason why connection forwarding may reset a connection. `targetWithoutRules`: a target without forwarding rules
 * keeps the packet. `tooManyNodes`: the last target cannot determine the ingress node.
 */
export type ConnectionResetRisk = 'targetWithoutRules' | 'tooManyNodes'

export type ForwardingPlan = ForwardingStateBetweenPlans &
  Readonly<{ forwardings: readonly AddressForwardingTargets[] }>

/**
 * Returns, for each address of a Service, the nodes to which a node forwards packets of connections that it does not
 * know. An address is omitted if the node has no network segment of that IP family.
 */
export function planConnectionForwarding(
  service: SpeakerCachedService,
  endpoints: readonly Endpoint[],
  context: ForwardingPlanInput,
): ForwardingPlan {
  const { clusterState, node, dependsOn } = context
  const assigned = resolveAssignedAddresses(service, clusterState.model)
  const unchanged = { forwardings: [], owners: context.owners, announcers: context.announcers }
  if (!assigned.ok) return unchanged
  const { l2, bgp } = findServiceAdvertisements(service, assigned.pool.name, clusterState)
  if (l2.length + bgp.length === 0) return unchanged
  const pods = service.externalTrafficPolicy === 'Local' ? getEndpointNodes(endpoints) : null
  const electionInput = { ads: l2, ip: assigned.ip }
  const tracksOwner =
    context.isL2Owner || (l2.length > 0 && isLikelyOwner(context, pods ?? clusterState.speakers, electionInput))
  const elect = () => {
    if (context.isL2Owner) return node
    const { announcer, getDependencies } = planL2ForAllNodes(service, endpoints, clusterState)
    dependsOn?.(...getDependencies())
    return announcer?.node
  }
  if (bgp.length > 0) dependsOn?.(DEPENDS_ON_ALL_NODES) // Any leaving node may become a target.
  const hasPods = (name: string) => pods?.has(name) !== false
  const isExcluded = createExclusionPredicate(context)
  const isSelected = (name: string) => [...l2, ...bgp].some(({ nodes }) => nodes.has(name)) && !isExcluded(name)
  const allOwners = tracksOwner ? updateOwnerHistory(context.owners, elect()) : []
  // With policy Cluster every node may announce, so a few of them represent all.
  const candidates = pods
    ? [...pods]
    : bgp.flatMap(({ nodes }) => [...nodes.values().take(MAX_NODES_PER_FORWARDED_PACKET)])
  const current = [...new Set([...allOwners.filter(hasPods), ...candidates.filter(isSelected)])]
  const announcers = updateFormerAnnouncerNodes(context.announcers, service, current)
  const former = announcers?.former ?? []
  const owners = allOwners.filter((name) => hasPods(name) || former.includes(name) || current.length === 0)
  const forwardings = [...assigned.ips.values()].flatMap((ip) => {
    const segment = context.segments[ip.family]
    const self = segment.get(node)
    if (!self) return []
    if (!tracksOwner && bgp.length === 0) return { ip, targets: [] }
    const eligible = pods
      ? segment.resolve(pods.values().filter(isSelected))
      : segment.filterSelected(l2, bgp, isExcluded)
    const toSegmentNodes = (names: readonly string[]) => names.flatMap((name) => segment.get(name) ?? [])
    // A node without endpoints may still hold connections to Pods that the address pointed to before. It must have the
    // forwarding rules, because its kube-proxy would drop the packets of all other connections.
    const listTargets = (names: readonly string[]) =>
      toSegmentNodes(names).filter((item) => item.canForward || hasPods(item.name))
    const ranked = () =>
      toSegmentNodes(rankL2Candidates({ ...electionInput, candidates: eligible.map(({ name }) => name) }))
    const terminating = toSegmentNodes(
      [...findNodesWithOnlyTerminatingEndpoints(service, endpoints, clusterState)].filter(isSelected),
    )
    const input = { self, segment, eligible, terminating, owners: listTargets(owners), ranked }
    // With policy Cluster a connection is masqueraded, so losing its conntrack entry breaks it even without forwarding.
    const addResetRisk = (forwarding: AddressForwardingTargets, isOneWay = false): AddressForwardingTargets =>
      pods?.has(node) ? { ...forwarding, resetRisk: findResetRisk(forwarding.targets, isOneWay) } : forwarding
    if (bgp.length === 0) {
      const forwarding = { ip, targets: selectLayer2Targets(input), returnTo: findLayer2ReturnNode(input, hasPods) }
      return context.isL2Owner ? addResetRisk(forwarding) : forwarding
    }
    const routed = { ...input, eligible: addFormerAnnouncers(input, listTargets(former)) }
    const forwarding = { ip, targets: selectBgpTargets(routed), returnTo: findBgpReturnNode(routed, hasPods) }
    return addResetRisk(forwarding, usesSharedThirdHop(routed))
  })
  return { forwardings, owners, announcers }
}

/**
 * Returns a predicate for the nodes that the exclude label rules out as targets. Control-plane nodes with the label
 * rarely have connections while other nodes announce, so they are targets only for each other.
 */
function createExclusionPredicate({ clusterState, node }: PlanContext): (name: string) => boolean {
  const getEffect = (name: string) =>
    getExcludeLabelEffect(clusterState.model.nodes.get(name), clusterState.ignoreExcludeLabel)
  const tolerated = getEffect(node) === 'lastResort' ? [null, 'lastResort'] : [null]
  return (name) => !tolerated.includes(getEffect(name))
}

function findResetRisk(targets: Nodes, isOneWay: boolean): ConnectionResetRisk | undefined {
  if (targets.some(({ canForward }) => !canForward)) return 'targetWithoutRules'
  return isOneWay && targets.length > 0 ? 'tooManyNodes' : undefined
}

/**
 * Reports whether `selectBgpTargets` sends the third hop to a node that all others share, and which therefore cannot
 * return the packet.
 */
function usesSharedThirdHop({ segment, eligible, terminating, owners }: TargetInput): boolean {
  if (eligible.length <= MAX_NODES_PER_FORWARDED_PACKET) return false
  const hasWithdrawn = terminating.length > 0 && terminating.length < eligible.length
  return hasWithdrawn || owners.length > 0 || segment.excludeLeaving(eligible).length < eligible.length
}

/** Adds former announcers to the eligible nodes, as long as a packet can still visit all of them. */
function addFormerAnnouncers({ eligible, segment }: TargetInput, former: Nodes): Nodes {
  if (former.length === 0 || eligible.length >= MAX_NODES_PER_FORWARDED_PACKET) return eligible
  return segment.resolve(
    [...new Set([...eligible, ...former])].slice(0, MAX_NODES_PER_FORWARDED_PACKET).map(({ name }) => name),
  )
}

/** Returns the node to which an unclaimed Layer 2 packet returns. That is the owner, where every packet arrives. */
function findLayer2ReturnNode({ self, eligible, owners }: TargetInput, hasPods: (name: string) => boolean) {
  const first = owners.find(({ name }) => hasPods(name)) ?? eligible[0]
  return first === self ? undefined : first
}

/**
 * Returns the node that completes the cycle of `selectBgpTargets`. If the packet went through a leaving node, the
 * ingress node is unknown.
 */
function findBgpReturnNode({ self, segment, eligible }: TargetInput, hasPods: (name: string) => boolean) {
  const order = eligible.length <= MAX_NODES_PER_FORWARDED_PACKET ? eligible : segment.excludeLeaving(eligible)
  const position = findPosition(order, self, segment)
  if (order !== eligible) return [order[(position + 2) % order.length]].find((node) => node !== self)
  const others = [...order.slice(position), ...order.slice(0, position)].filter(
    (node) => node !== self && node.canForward,
  )
  // Among three nodes, the third hop has already returned the packet.
  return others.length === 2 && hasPods(self.name) ? undefined : others.find(({ name }) => hasPods(name))
}

/**
 * Reports whether a node ranks high enough that it may soon own the address. In a large cluster, a few hashes usually
 * rule that out.
 */
function isLikelyOwner(
  { node, dependsOn }: PlanContext,
  candidates: ReadonlySet<string>,
  electionInput: Pick<ElectionInput, 'ads' | 'ip'>,
): boolean {
  if (candidates.size <= MAX_SMALL_CLUSTER_NODES) return true
  const isBefore = createOutranksPredicate(node, electionInput)
  const isAhead = (other: string) => electionInput.ads.some(({ nodes }) => nodes.has(other)) && isBefore(other)
  const ahead = sampleMatchingNodes(candidates, { seed: electionInput.ip, count: MAX_OWNER_TRACKING_NODES }, isAhead)
  dependsOn?.(...(ahead.length < MAX_OWNER_TRACKING_NODES ? [isBefore] : ahead))
  return ahead.length < MAX_OWNER_TRACKING_NODES
}

/**
 * Moves the current owner to the front of the owner history. The history is longer than the target list, because some
 * of its nodes may lose power.
 */
function updateOwnerHistory(before: readonly string[], owner: string | undefined): readonly string[] {
  return owner === undefined ? before : [...new Set([owner, ...before])].slice(0, 2 * MAX_NODES_PER_FORWARDED_PACKET)
}

/** Returns the nodes of all endpoints, because a terminating or unready Pod still has its connections. */
function getEndpointNodes(endpoints: readonly Endpoint[]): ReadonlySet<string> {
  return new Set(endpoints.flatMap(({ nodeName }) => nodeName ?? []))
}

type Nodes = readonly OnLinkNode[]

type TargetInput = Readonly<{
  self: OnLinkNode
  segment: OnLinkNodeSet
  /** The nodes that may announce the Service, even if they are drained or their speaker is down. */
  eligible: Nodes
  /** The eligible nodes that have only terminating endpoints, which are still draining their connections. */
  terminating: Nodes
  /** The previous and current Layer 2 owners that may still have connections, most recent first. */
  owners: Nodes
  /** Returns the eligible nodes in election order, ignoring drains. */
  ranked(): Nodes
}>

function selectLayer2Targets({ self, eligible, owners, ranked }: TargetInput): Nodes {
  const known = owners.slice(0, MAX_NODES_PER_FORWARDED_PACKET)
  const isL2Owner = known[0] === self
  // Guessing costs one hash per node, so in a large cluster only the owner guesses.
  const guesses =
    known.length < MAX_NODES_PER_FORWARDED_PACKET && (isL2Owner || eligible.length <= MAX_NODES_PER_FORWARDED_PACKET)
      ? ranked()
      : []
  const likely = [...new Set([...known, ...guesses.slice(0, MAX_NODES_PER_FORWARDED_PACKET)])].slice(
    0,
    MAX_NODES_PER_FORWARDED_PACKET,
  )
  return assignHops(
    likely.filter((node) => node !== self),
    // The first of the other nodes is the owner, which has already checked the packet. If a packet returns to the
    // owner, the most likely target had no better candidate.
    (others) => (isL2Owner ? [0, 0, 1] : [0, 1, others - 1]),
  )
}

function selectBgpTargets({ self, segment, eligible, terminating, owners }: TargetInput): Nodes {
  // Nodes with only terminating endpoints have withdrawn their routes, unless no node has a ready one.
  const withdrawn = terminating.length < eligible.length ? terminating : []
  const routed = (nodes: Nodes) => (withdrawn.length === 0 ? nodes : nodes.filter((node) => !withdrawn.includes(node)))
  const order = eligible.length <= MAX_NODES_PER_FORWARDED_PACKET ? eligible : routed(segment.excludeLeaving(eligible))
  const position = findPosition(order, self, segment)
  const isOther = (node: OnLinkNode | undefined): node is OnLinkNode => node !== undefined && node !== self
  if (order === eligible) {
    const cycle = [...order.slice(position), ...order.slice(0, position)].filter(isOther)
    return assignHops(cycle, () => [0, 0, 0])
  }
  const getNeighbor = (steps: number) => order.at((position + steps) % order.length)
  const leavingNode =
    withdrawn.find(isOther) ??
    segment.leaving.values().find((node) => node !== self && eligible[findPosition(eligible, node, segment)] === node)
  // Relative to the ingress node, the hops go one to the left, one to the right, and two to the left.
  return assignHops(
    [getNeighbor(-1), getNeighbor(2), leavingNode ?? owners.find(isOther) ?? getNeighbor(-3)].filter(isOther),
    () => [0, 1, 2],
  )
}

/**
 * Assigns a target to each of the three hops. Given the number of nodes that can forward, `choose` returns their
 * indexes; an index past the end means the last. The first node that cannot forward gets the third hop.
 */
function assignHops(others: Nodes, choose: (count: number) => readonly number[]): Nodes {
  const forwarders = others.filter(({ canForward }) => canForward)
  const last = others.find(({ canForward }) => !canForward)
  return choose(forwarders.length).flatMap((index, hop) => {
    return (hop === 2 ? last : undefined) ?? forwarders[index] ?? forwarders.at(-1) ?? last ?? []
  })
}

/** Returns the index that a node has, or would have, in a list that is sorted in segment order. */
function findPosition(nodes: Nodes, { name }: OnLinkNode, segment: OnLinkNodeSet): number {
  const position = segment.indexOf(name)
  let [low, high] = [0, nodes.length]
  while (low < high) {
    const middle = (low + high) >> 1
    if (segment.indexOf(nodes[middle]?.name ?? '') < position) low = middle + 1
    else high = middle
  }
  return low
}
