// SPDX-License-Identifier: Apache-2.0
/**
 * Whom a node asks for a connection that it does not know (docs/guides/connections.md). Only the node at which a connection
 * began knows it. A packet is passed on three times at most, and each node chooses the next one by its own view.
 * If none of them has the connection, a fourth hop returns the packet to the node at which it arrived: that node may only have
 * lost its conntrack entry, and its Pod can then resume the connection.
 *
 * Layer 2: the nodes that answered before, the latest first. A restarted speaker does not know them, and asks the nodes
 * that would answer after it. These have a memory of their own, and go on with it.
 *
 * BGP: up to four nodes that may announce form a ring. With more, a connection can be anywhere. Then the nodes
 * beside this one are asked, because that is where a router moves flows when a next hop comes or goes (RFC 2992).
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

/** The most nodes that see a packet, the first one included. */
export const MOST_TRIES = 4

/** Up to this number of nodes, each of them follows who answers. */
const FEW = 64
/** Among more nodes, only the first ones in the order of the address do. The others are never asked, and do not ask. */
const NEAR = 8

/** What a plan remembers for the next plan of the same address, also if that is for another Service. */
export type ForwardingHistory = Readonly<{
  /** The nodes that have answered for the address on Layer 2, the latest first. */
  owners: readonly string[]
  /** Unset if no node could announce the address yet. */
  announcers?: AnnouncerHistory | undefined
}>

/** `answers`: this node answers for the Service on Layer 2. */
export type SearchSite = Site &
  ForwardingHistory &
  Readonly<{ segments: Readonly<Record<Family, NodeSegment>>; answers: boolean }>

/** `ask[n]` gets a packet that was passed on n times before. It has three nodes or none, and never this node. */
export type Search = Readonly<{
  ip: Ip
  ask: readonly SegmentNode[]
  /** Gets a packet that is still unclaimed after three hops. Unset: kube-proxy on this node gets it. */
  returnTo?: SegmentNode | undefined
  /** Why an unclaimed packet may not return to this node, whose Pod could have resumed the connection. */
  resetRisk?: ResetRisk | undefined
}>

/** `targetWithoutRules`: a forwarding target keeps the packet. `tooManyNodes`: the last target cannot tell where it came from. */
export type ResetRisk = 'targetWithoutRules' | 'tooManyNodes'

export type SearchPlan = ForwardingHistory & Readonly<{ searches: readonly Search[] }>

/** For each address of the Service, the nodes that `node` asks. An address is left out if `node` has no segment of its family. */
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
  if (bgp.length > 0) restsOn?.(ALL_NODES) // any node that leaves may be asked
  const hasPods = (name: string) => pods?.has(name) !== false
  const isBarred = (name: string) => !world.ignoreExcludeLabel && world.model.nodes.get(name)?.excluded === true
  const isSelected = (name: string) => [...l2, ...bgp].some(({ nodes }) => nodes.has(name)) && !isBarred(name)
  const allOwners = follows ? ownersAfter(site.owners, elect()) : []
  // With policy Cluster every node may announce, so a few of them stand for all.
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
    // A node without endpoints may still hold the connections of Pods that the address led to before. It needs the rules,
    // because its kube-proxy would drop the packets of all other connections.
    const listTargets = (names: readonly string[]) => inSegment(names).filter((one) => one.asksOn || hasPods(one.name))
    const ranked = () => inSegment(rankingOf({ ...ballot, candidates: able.map(({ name }) => name) }))
    const terminating = inSegment([...findTerminatingNodes(service, endpoints, world)].filter(isSelected))
    const scene = { me, segment, able, terminating, owners: listTargets(owners), ranked }
    // With policy Cluster a connection is masqueraded, so it does not survive the loss of its entry without forwarding either.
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

/** Whether `askByBgp` sends the third hop to a node that all others share, and which therefore cannot return the packet. */
function hasDetour({ segment, able, terminating, owners }: Scene): boolean {
  if (able.length <= MOST_TRIES) return false
  const hasWithdrawn = terminating.length > 0 && terminating.length < able.length
  return hasWithdrawn || owners.length > 0 || segment.staying(able).length < able.length
}

/** Adds former announcers to the nodes that may announce, as long as a packet can still visit all of them. */
function addFormerAnnouncers({ able, segment }: Scene, former: Nodes): Nodes {
  if (former.length === 0 || able.length >= MOST_TRIES) return able
  return segment.among([...new Set([...able, ...former])].slice(0, MOST_TRIES).map(({ name }) => name))
}

/** On Layer 2, a packet arrives at the node that answers. */
function findLayer2ReturnNode({ me, able, owners }: Scene, hasPods: (name: string) => boolean) {
  const first = owners.find(({ name }) => hasPods(name)) ?? able[0]
  return first === me ? undefined : first
}

/** Completes the circle that `askByBgp` begins. If that went by way of a node that leaves, the first node is not known. */
function findBgpReturnNode({ me, segment, able }: Scene, hasPods: (name: string) => boolean) {
  const row = able.length <= MOST_TRIES ? able : segment.staying(able)
  const place = placeIn(row, me, segment)
  if (row !== able) return [row[(place + 2) % row.length]].find((node) => node !== me)
  const others = [...row.slice(place), ...row.slice(0, place)].filter((node) => node !== me && node.asksOn)
  // Among three nodes, the third hop has already returned the packet.
  return others.length === 2 && hasPods(me.name) ? undefined : others.find(({ name }) => hasPods(name))
}

/** Whether `node` may answer soon. Among many nodes, a few hashes mostly say no. */
function isNear({ node, restsOn }: Site, rivals: ReadonlySet<string>, ballot: Pick<Ballot, 'ads' | 'ip'>): boolean {
  if (rivals.size <= FEW) return true
  const isBefore = comesBefore(node, ballot)
  const isAhead = (other: string) => ballot.ads.some(({ nodes }) => nodes.has(other)) && isBefore(other)
  const ahead = findAround(rivals, { seed: ballot.ip, count: NEAR }, isAhead)
  restsOn?.(...(ahead.length < NEAR ? [isBefore] : ahead))
  return ahead.length < NEAR
}

/** Keeps more nodes than are asked, since some of them lose their power. */
function ownersAfter(before: readonly string[], owner: string | undefined): readonly string[] {
  return owner === undefined ? before : [...new Set([owner, ...before])].slice(0, 2 * MOST_TRIES)
}

/** The advertisements of the pool that select the Service. */
export function advertisementsOf({ labels }: AnnouncedService, pool: string, { model }: Pick<World, 'model'>) {
  const selects = (ad: Readonly<{ serviceSelectors: readonly Selector[] }>) => matchesAny(ad.serviceSelectors, labels)
  const routed = model.peers.length > 0 ? model.bgpByPool.get(pool) : undefined
  return { l2: model.l2ByPool.get(pool)?.filter(selects) ?? [], bgp: routed?.filter(selects) ?? [] }
}

/** A Pod that ends, or is not ready, still has its connections. */
function nodesOf(endpoints: readonly Endpoint[]): ReadonlySet<string> {
  return new Set(endpoints.flatMap(({ nodeName }) => nodeName ?? []))
}

type Nodes = readonly SegmentNode[]

type Scene = Readonly<{
  me: SegmentNode
  segment: NodeSegment
  /** The nodes that may announce the Service, also if they are drained or their speaker is away. */
  able: Nodes
  /** Those of them that have only terminating endpoints, which still drain their connections. */
  terminating: Nodes
  /** The nodes that have answered on Layer 2 and may still have connections, the latest first. */
  owners: Nodes
  /** The able nodes in the order of the election, whoever is drained. */
  ranked(): Nodes
}>

function askOnLayer2({ me, able, owners, ranked }: Scene): Nodes {
  const known = owners.slice(0, MOST_TRIES)
  const answers = known[0] === me
  // Guesses cost a hash for each node. In a large cluster only the node that answers makes them.
  const guesses = known.length < MOST_TRIES && (answers || able.length <= MOST_TRIES) ? ranked() : []
  const likely = [...new Set([...known, ...guesses.slice(0, MOST_TRIES)])].slice(0, MOST_TRIES)
  return passes(
    likely.filter((node) => node !== me),
    // The first of the others is the node that answers, which has looked already. If a packet comes back to that node,
    // the likeliest one had no better idea.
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
  // Seen from the node at which the packet arrived: one to the left, one to the right, and two to the left.
  return passes([beside(-1), beside(2), leaver ?? owners.find(isOther) ?? beside(-3)].filter(isOther), () => [0, 1, 2])
}

/**
 * The three passes. `choose` gives their indexes among so many nodes that can ask on; one beyond the end means the last.
 * The first of the other nodes takes the third pass.
 */
function passes(others: Nodes, choose: (count: number) => readonly number[]): Nodes {
  const passing = others.filter(({ asksOn }) => asksOn)
  const last = others.find(({ asksOn }) => !asksOn)
  return choose(passing.length).flatMap((index, pass) => {
    return (pass === 2 ? last : undefined) ?? passing[index] ?? passing.at(-1) ?? last ?? []
  })
}

/** Where the node is, or would be, in a list that has the order of the segment. */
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
