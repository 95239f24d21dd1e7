// SPDX-License-Identifier: Apache-2.0
/**
 * Plans connection forwarding: the nodes to which a node forwards a packet of a connection that it does not know
 * (docs/guides/connections.md). Only the node on which a connection started knows it. This is the plan for an
 * address with one bucket; buckets.ts has the one for 256.
 *
 * The nodes that may have the connection form a ring in address order. A packet makes eight hops along it, and each node
 * chooses the next from its local view. If no node has the connection, the packet returns to the ingress node: that node
 * may only have lost its conntrack entry, and its Pod can then resume the connection.
 *
 * Layer 2: the ring has the previous owners, and the search starts at the most recent one. A restarted speaker does not
 * know them, so the best-ranked nodes of the election fill the ring.
 *
 * BGP: the ring has all eligible nodes. The search starts just before the ingress node, because a router moves flows to
 * adjacent next hops when one is added or removed (RFC 2992).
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
export const MAX_NODES_PER_FORWARDED_PACKET = 8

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

/** The targets of one bucket on the local node. None of them is the local node, and one that is unset is skipped. */
export type Bucket = Readonly<{
  /** Receives a packet whose search starts here. */
  first?: OnLinkNode | undefined
  /** Receives a packet whose search has started elsewhere. */
  next?: OnLinkNode | undefined
  /** Receives a packet that no node has claimed, and the new flows of a balanced address. */
  owner?: OnLinkNode | undefined
}>

/** Connection forwarding targets for one address. */
export type AddressForwardingTargets = Bucket &
  Readonly<{
    ip: Ip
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
  // An address has one search, which must find the connections of all its Services.
  const sharers = clusterState.sharers?.get(service.key) ?? [{ service, endpoints }]
  const isLocal = sharers.every((one) => one.service.externalTrafficPolicy === 'Local')
  const pods = isLocal ? getEndpointNodes(sharers.flatMap((one) => one.endpoints)) : null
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
  const announcers = updateFormerAnnouncerNodes(context.announcers, sharers[0]?.service ?? service, current)
  const former = announcers?.former ?? []
  const owners = allOwners.filter((name) => hasPods(name) || former.includes(name) || current.length === 0)
  const forwardings = [...assigned.ips.values()].flatMap((ip) => {
    const segment = context.segments[ip.family]
    const self = segment.get(node)
    if (!self) return []
    if (!tracksOwner && bgp.length === 0) return { ip }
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
    const { resetRisk, ...bucket } =
      bgp.length === 0
        ? selectLayer2Targets(input, hasPods)
        : selectBgpTargets({ ...input, eligible: addFormerAnnouncers(input, listTargets(former)) })
    // With policy Cluster a connection is masqueraded, so losing its conntrack entry breaks it even without forwarding.
    const mayResume = pods?.has(node) && (bgp.length > 0 || context.isL2Owner)
    return { ip, ...bucket, resetRisk: mayResume ? resetRisk : undefined }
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

/** Adds former announcers to the eligible nodes, as long as a packet can still visit all of them. */
function addFormerAnnouncers({ eligible, segment }: TargetInput, former: Nodes): Nodes {
  if (former.length === 0 || eligible.length >= MAX_NODES_PER_FORWARDED_PACKET) return eligible
  return segment.resolve(
    [...new Set([...eligible, ...former])].slice(0, MAX_NODES_PER_FORWARDED_PACKET).map(({ name }) => name),
  )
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

/** Moves the current owner to the front of the owner history. */
function updateOwnerHistory(before: readonly string[], owner: string | undefined): readonly string[] {
  return owner === undefined ? before : [...new Set([owner, ...before])].slice(0, MAX_NODES_PER_FORWARDED_PACKET)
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

type Search = Omit<AddressForwardingTargets, 'ip'>

function selectLayer2Targets(input: TargetInput, hasPods: (name: string) => boolean): Search {
  const { self, segment, eligible, owners, ranked } = input
  // Ranking costs a hash for each node. Only the owner, where every packet arrives, needs it if all nodes fit.
  const guesses = owners[0] === self || eligible.length > MAX_NODES_PER_FORWARDED_PACKET ? ranked() : eligible
  const likely = [...new Set([...owners, ...guesses])].slice(0, MAX_NODES_PER_FORWARDED_PACKET)
  const forwarders = likely.filter((node) => node !== self && node.canForward)
  const ring = segment.resolve(forwarders.map(({ name }) => name))
  const search = { first: forwarders[0], next: findNeighbor(ring, 1, input) }
  const withoutRules = likely.find((node) => node !== self && !node.canForward)
  if (withoutRules) return { ...search, owner: withoutRules, resetRisk: 'targetWithoutRules' }
  const owner = likely.find(({ name }) => hasPods(name))
  return { ...search, owner: owner === self ? undefined : owner }
}

function selectBgpTargets(input: TargetInput): Search {
  const { self, segment, eligible, terminating, owners } = input
  const { ring, withoutRules, leaving } = segment.classify(eligible)
  const isComplete = ring.length <= MAX_NODES_PER_FORWARDED_PACKET
  const start = isComplete ? -1 : -3
  const search = { first: findNeighbor(ring, start, input), next: findNeighbor(ring, 1, input) }
  if (withoutRules && withoutRules !== self) return { ...search, owner: withoutRules, resetRisk: 'targetWithoutRules' }
  // A router may have moved the flows of a node without routes anywhere. Those with only terminating endpoints have
  // withdrawn their routes, unless no node has a ready one.
  const distant = (terminating.length < eligible.length ? terminating[0] : undefined) ?? leaving ?? owners[0]
  if (!isComplete && distant && distant !== self) return { ...search, owner: distant, resetRisk: 'tooManyNodes' }
  return { ...search, owner: findNeighbor(ring, 1 - start - MAX_NODES_PER_FORWARDED_PACKET, input) }
}

/** Returns the node that is `steps` places after the local node in a ring, unless that is the local node again. */
function findNeighbor(ring: Nodes, steps: number, { self, segment }: TargetInput): OnLinkNode | undefined {
  const position = findPosition(ring, self, segment)
  const distance = steps > 0 && ring[position] !== self ? steps - 1 : steps
  const node = ring.at((position + distance) % ring.length)
  return node === self ? undefined : node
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
