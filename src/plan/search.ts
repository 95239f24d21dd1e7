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
import type { Family, Ip } from '../lib/ip.ts'
import type { Endpoint } from '../model/endpoint.ts'
import { matchesAny, type Selector } from '../model/selector.ts'
import type { AnnouncedService } from '../model/service.ts'
import { type AnnouncerHistory, updateAnnouncerHistory } from './announcer-history.ts'
import { type Ballot, comesBefore, rankingOf } from './election.ts'
import { holdingOf } from './eligibility.ts'
import { ALL_NODES, findAround } from './grounds.ts'
import { surveyL2 } from './l2.ts'
import type { NodeSegment, SegmentNode } from './segment.ts'
import { findTerminatingNodes } from './terminating.ts'
import type { Site, World } from './world.ts'

/** Maximum number of nodes that a forwarded packet visits, including the ingress node. */
export const MOST_TRIES = 4

/** Up to this number of nodes, every node tracks the owner of each address. */
const FEW = 64
/**
 * In larger clusters, only this many top-ranked nodes of an address track its owner. The others neither forward nor
 * receive forwarded packets.
 */
const NEAR = 8

/** State that a forwarding plan passes to the next plan for the same address, even if that is for another Service. */
export type ForwardingHistory = Readonly<{
  /** The nodes that have owned the address on Layer 2, most recent first. */
  owners: readonly string[]
  /** Unset until some node is eligible to announce the address. */
  announcers?: AnnouncerHistory | undefined
}>

/** Input of a node's connection forwarding plan. `isL2Owner` is true if the node announces the Service on Layer 2. */
export type SearchSite = Site &
  ForwardingHistory &
  Readonly<{ segments: Readonly<Record<Family, NodeSegment>>; answers: boolean }>

/**
 * Connection forwarding targets for one address. `targets[n]` receives a packet that has already been forwarded n
 * times. The list has three nodes or none, and never contains the local node.
 */
export type Search = Readonly<{
  ip: Ip
  ask: readonly SegmentNode[]
  /** Receives a packet that is still unclaimed after three hops. If unset, kube-proxy on the local node handles it. */
  returnTo?: SegmentNode | undefined
  /** Why an unclaimed packet may not return to this node, whose Pod could have resumed the connection. */
  resetRisk?: ResetRisk | undefined
}>

/**
 * Reason why connection forwarding may reset a connection. `targetWithoutRules`: a target without forwarding rules
 * keeps the packet. `tooManyNodes`: the last target cannot determine the ingress node.
 */
export type ResetRisk = 'targetWithoutRules' | 'tooManyNodes'

export type SearchPlan = ForwardingHistory & Readonly<{ searches: readonly Search[] }>

/**
 * Returns the connection forwarding targets of a node for each address of a Service. An address is omitted if the node
 * has no segment of its family.
 */
export function planSearch(service: AnnouncedService, endpoints: readonly Endpoint[], site: SearchSite): SearchPlan {
  const { world, node, restsOn } = site
  const holding = holdingOf(service, world.model)
  const unchanged = { searches: [], owners: site.owners, announcers: site.announcers }
  if (!holding.ok) return unchanged
  const { l2, bgp } = advertisementsOf(service, holding.pool.name, world)
  if (l2.length + bgp.length === 0) return unchanged
  const pods = service.externalTrafficPolicy === 'Local' ? nodesOf(endpoints) : null
  const ballot = { ads: l2, ip: holding.ip }
  const follows = site.answers || (l2.length > 0 && isNear(site, pods ?? world.speakers, ballot))
  const elect = () => {
    if (site.answers) return node
    const { announcer, grounds } = surveyL2(service, endpoints, world)
    restsOn?.(...grounds())
    return announcer?.node
  }
  if (bgp.length > 0) restsOn?.(ALL_NODES) // Any leaving node may become a target.
  const hasPods = (name: string) => pods?.has(name) !== false
  const isBarred = (name: string) => !world.ignoreExcludeLabel && world.model.nodes.get(name)?.excluded === true
  const isSelected = (name: string) => [...l2, ...bgp].some(({ nodes }) => nodes.has(name)) && !isBarred(name)
  const allOwners = follows ? ownersAfter(site.owners, elect()) : []
  // With policy Cluster every node may announce, so a few of them represent all.
  const candidates = pods ? [...pods] : bgp.flatMap(({ nodes }) => [...nodes.values().take(MOST_TRIES)])
  const current = [...new Set([...allOwners.filter(hasPods), ...candidates.filter(isSelected)])]
  const announcers = updateAnnouncerHistory(site.announcers, service, current)
  const former = announcers?.former ?? []
  const owners = allOwners.filter((name) => hasPods(name) || former.includes(name) || current.length === 0)
  const searches = [...holding.ips.values()].flatMap((ip) => {
    const segment = site.segments[ip.family]
    const me = segment.get(node)
    if (!me) return []
    if (!follows && bgp.length === 0) return { ip, ask: [] }
    const able = pods ? segment.among(pods.values().filter(isSelected)) : segment.selectedBy(l2, bgp, isBarred)
    const inSegment = (names: readonly string[]) => names.flatMap((name) => segment.get(name) ?? [])
    // A node without endpoints may still hold connections to Pods that the address pointed to before. It must have the
    // forwarding rules, because its kube-proxy would drop the packets of all other connections.
    const listTargets = (names: readonly string[]) => inSegment(names).filter((one) => one.asksOn || hasPods(one.name))
    const ranked = () => inSegment(rankingOf({ ...ballot, candidates: able.map(({ name }) => name) }))
    const terminating = inSegment([...findTerminatingNodes(service, endpoints, world)].filter(isSelected))
    const scene = { me, segment, able, terminating, owners: listTargets(owners), ranked }
    // With policy Cluster a connection is masqueraded, so losing its conntrack entry breaks it even without forwarding.
    const withRisk = (search: Search, isOneWay = false): Search =>
      pods?.has(node) ? { ...search, resetRisk: findResetRisk(search.ask, isOneWay) } : search
    if (bgp.length === 0) {
      const search = { ip, ask: askOnLayer2(scene), returnTo: findLayer2ReturnNode(scene, hasPods) }
      return site.answers ? withRisk(search) : search
    }
    const routed = { ...scene, able: addFormerAnnouncers(scene, listTargets(former)) }
    const search = { ip, ask: askByBgp(routed), returnTo: findBgpReturnNode(routed, hasPods) }
    return withRisk(search, hasDetour(routed))
  })
  return { searches, owners, announcers }
}

function findResetRisk(targets: Nodes, isOneWay: boolean): ResetRisk | undefined {
  if (targets.some(({ asksOn }) => !asksOn)) return 'targetWithoutRules'
  return isOneWay && targets.length > 0 ? 'tooManyNodes' : undefined
}

/**
 * Reports whether `selectBgpTargets` sends the third hop to a node that all others share, and which therefore cannot
 * return the packet.
 */
function hasDetour({ segment, able, terminating, owners }: Scene): boolean {
  if (able.length <= MOST_TRIES) return false
  const hasWithdrawn = terminating.length > 0 && terminating.length < able.length
  return hasWithdrawn || owners.length > 0 || segment.staying(able).length < able.length
}

/** Adds former announcers to the eligible nodes, as long as a packet can still visit all of them. */
function addFormerAnnouncers({ able, segment }: Scene, former: Nodes): Nodes {
  if (former.length === 0 || able.length >= MOST_TRIES) return able
  return segment.among([...new Set([...able, ...former])].slice(0, MOST_TRIES).map(({ name }) => name))
}

/** Returns the node to which an unclaimed Layer 2 packet returns. That is the owner, where every packet arrives. */
function findLayer2ReturnNode({ me, able, owners }: Scene, hasPods: (name: string) => boolean) {
  const first = owners.find(({ name }) => hasPods(name)) ?? able[0]
  return first === me ? undefined : first
}

/**
 * Returns the node that completes the cycle of `selectBgpTargets`. If the packet went through a leaving node, the
 * ingress node is unknown.
 */
function findBgpReturnNode({ me, segment, able }: Scene, hasPods: (name: string) => boolean) {
  const row = able.length <= MOST_TRIES ? able : segment.staying(able)
  const place = placeIn(row, me, segment)
  if (row !== able) return [row[(place + 2) % row.length]].find((node) => node !== me)
  const others = [...row.slice(place), ...row.slice(0, place)].filter((node) => node !== me && node.asksOn)
  // Among three nodes, the third hop has already returned the packet.
  return others.length === 2 && hasPods(me.name) ? undefined : others.find(({ name }) => hasPods(name))
}

/**
 * Reports whether a node ranks high enough that it may soon own the address. In a large cluster, a few hashes usually
 * rule that out.
 */
function isNear({ node, restsOn }: Site, rivals: ReadonlySet<string>, ballot: Pick<Ballot, 'ads' | 'ip'>): boolean {
  if (rivals.size <= FEW) return true
  const isBefore = comesBefore(node, ballot)
  const isAhead = (other: string) => ballot.ads.some(({ nodes }) => nodes.has(other)) && isBefore(other)
  const ahead = findAround(rivals, { seed: ballot.ip, count: NEAR }, isAhead)
  restsOn?.(...(ahead.length < NEAR ? [isBefore] : ahead))
  return ahead.length < NEAR
}

/**
 * Moves the current owner to the front of the owner history. The history is longer than the target list, because some
 * of its nodes may lose power.
 */
function ownersAfter(before: readonly string[], owner: string | undefined): readonly string[] {
  return owner === undefined ? before : [...new Set([owner, ...before])].slice(0, 2 * MOST_TRIES)
}

/** Returns the L2Advertisements and BGPAdvertisements of a pool that select a Service. */
export function advertisementsOf({ labels }: AnnouncedService, pool: string, { model }: Pick<World, 'model'>) {
  const selects = (ad: Readonly<{ serviceSelectors: readonly Selector[] }>) => matchesAny(ad.serviceSelectors, labels)
  const routed = model.peers.length > 0 ? model.bgpByPool.get(pool) : undefined
  return { l2: model.l2ByPool.get(pool)?.filter(selects) ?? [], bgp: routed?.filter(selects) ?? [] }
}

/** Returns the nodes of all endpoints, because a terminating or unready Pod still has its connections. */
function nodesOf(endpoints: readonly Endpoint[]): ReadonlySet<string> {
  return new Set(endpoints.flatMap(({ nodeName }) => nodeName ?? []))
}

type Nodes = readonly SegmentNode[]

type Scene = Readonly<{
  me: SegmentNode
  segment: NodeSegment
  /** The nodes that may announce the Service, even if they are drained or their speaker is down. */
  able: Nodes
  /** The eligible nodes that have only terminating endpoints, which are still draining their connections. */
  terminating: Nodes
  /** The previous and current Layer 2 owners that may still have connections, most recent first. */
  owners: Nodes
  /** Returns the eligible nodes in election order, ignoring drains. */
  ranked(): Nodes
}>

function askOnLayer2({ me, able, owners, ranked }: Scene): Nodes {
  const known = owners.slice(0, MOST_TRIES)
  const answers = known[0] === me
  // Guessing costs one hash per node, so in a large cluster only the owner guesses.
  const guesses = known.length < MOST_TRIES && (answers || able.length <= MOST_TRIES) ? ranked() : []
  const likely = [...new Set([...known, ...guesses.slice(0, MOST_TRIES)])].slice(0, MOST_TRIES)
  return passes(
    likely.filter((node) => node !== me),
    // The first of the other nodes is the owner, which has already checked the packet. If a packet returns to the
    // owner, the most likely target had no better candidate.
    (others) => (answers ? [0, 0, 1] : [0, 1, others - 1]),
  )
}

function askByBgp({ me, segment, able, terminating, owners }: Scene): Nodes {
  // Nodes with only terminating endpoints have withdrawn their routes, unless no node has a ready one.
  const withdrawn = terminating.length < able.length ? terminating : []
  const routed = (nodes: Nodes) => (withdrawn.length === 0 ? nodes : nodes.filter((node) => !withdrawn.includes(node)))
  const row = able.length <= MOST_TRIES ? able : routed(segment.staying(able))
  const place = placeIn(row, me, segment)
  const isOther = (node: SegmentNode | undefined): node is SegmentNode => node !== undefined && node !== me
  if (row === able) {
    const ring = [...row.slice(place), ...row.slice(0, place)].filter(isOther)
    return passes(ring, () => [0, 0, 0])
  }
  const beside = (steps: number) => row.at((place + steps) % row.length)
  const leaver =
    withdrawn.find(isOther) ??
    segment.leaving.values().find((node) => node !== me && able[placeIn(able, node, segment)] === node)
  // Relative to the ingress node, the hops go one to the left, one to the right, and two to the left.
  return passes([beside(-1), beside(2), leaver ?? owners.find(isOther) ?? beside(-3)].filter(isOther), () => [0, 1, 2])
}

/**
 * Assigns a target to each of the three hops. Given the number of nodes that can forward, `choose` returns their
 * indexes; an index past the end means the last. The first node that cannot forward gets the third hop.
 */
function passes(others: Nodes, choose: (count: number) => readonly number[]): Nodes {
  const passing = others.filter(({ asksOn }) => asksOn)
  const last = others.find(({ asksOn }) => !asksOn)
  return choose(passing.length).flatMap((index, pass) => {
    return (pass === 2 ? last : undefined) ?? passing[index] ?? passing.at(-1) ?? last ?? []
  })
}

/** Returns the index that a node has, or would have, in a list that is sorted in segment order. */
function placeIn(nodes: Nodes, { name }: SegmentNode, segment: NodeSegment): number {
  const place = segment.placeOf(name)
  let [low, high] = [0, nodes.length]
  while (low < high) {
    const middle = (low + high) >> 1
    if (segment.placeOf(nodes[middle]?.name ?? '') < place) low = middle + 1
    else high = middle
  }
  return low
}
