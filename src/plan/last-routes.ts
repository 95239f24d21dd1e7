// SPDX-License-Identifier: Apache-2.0
/**
 * Decides which BGP routes a node must keep although there are better nodes (docs/concepts/election.md#the-last-route).
 * A successor is a better node whose route replaces one of this node's routes.
 */
import { crc32 } from 'node:zlib'
import type { PeerRoute } from '../bgp/originated-routes.ts'
import type { BgpAdvertisement } from '../model/advertisement/advertisement.ts'
import type { ConfigModel } from '../model/config/config-model.ts'
import type { Peer } from '../model/peer/peer.ts'
import { type IpFamily, isSameIp } from '../net/ip.ts'
import { doesAdvertisementTargetPeer, supportsFamily } from './bgp-routes.ts'
import { sampleMatchingNodes } from './plan-node-dependencies.ts'
import type { ClusterState, PlanContext, PlanDependencyPredicate } from './planner-input.ts'

/** Returns the 32-bit ID of a node's session with a BGPPeer in one IP family. Speakers gossip these IDs. */
export function computeSessionId(peer: string, family: IpFamily): number {
  return crc32(`${peer}/${family}`)
}

/** Reports whether a node can send routes of an IP family to a BGPPeer. A session of unknown state counts as up. */
export function isSessionLive(node: string, peer: string, family: IpFamily, state: ClusterState): boolean {
  if (state.noBgpSession?.has(node)) return false
  return state.liveBgpSessions?.get(node)?.has(computeSessionId(peer, family)) ?? true
}

/** Builds `ClusterState.liveBgpSessions` for programs that know the sessions from status objects instead of gossip. */
export function indexLiveSessions(
  downSessions: readonly Readonly<{ node: string; peer: string }>[],
  { peers }: ConfigModel,
): ReadonlyMap<string, ReadonlySet<number>> {
  const index = new Map<string, ReadonlySet<number>>()
  for (const [node, down] of Map.groupBy(downSessions, (session) => session.node)) {
    const live = peers.filter(({ name, nodes }) => nodes.has(node) && !down.some(({ peer }) => peer === name))
    index.set(
      node,
      new Set(live.flatMap(({ name }) => [computeSessionId(name, 'ipv4'), computeSessionId(name, 'ipv6')])),
    )
  }
  return index
}

const peerNodesCache = new WeakMap<ConfigModel['nodes'], WeakMap<Peer, ReadonlySet<string>>>()

/**
 * Returns the nodes that may have a BGP session with a peer. A sourceAddress that belongs to a Node restricts the peer
 * to that node.
 */
export function findNodesThatMayPeerWith(peer: Peer, model: ConfigModel): ReadonlySet<string> {
  const { nodes, sourceAddress } = peer
  if (sourceAddress === null) return nodes

  const cache = peerNodesCache.get(model.nodes) ?? new WeakMap<Peer, ReadonlySet<string>>()
  const cached = cache.get(peer)
  if (cached) return cached

  const owners = [...model.nodes.values()].filter((node) => node.addresses.some((ip) => isSameIp(ip, sourceAddress)))
  const found = owners.length === 0 ? nodes : nodes.intersection(new Set(owners.map(({ name }) => name)))
  peerNodesCache.set(model.nodes, cache.set(peer, found))
  return found
}

/** The search for the successors of one node. `ads` are the BGPAdvertisements that select the Service, on any node. */
type SuccessorSearch = PlanContext &
  Readonly<{ serviceKey: string; ads: readonly BgpAdvertisement[]; isBetter(other: string): boolean }>

/**
 * Returns one successor of the node, and those of its `routes` that have none. Returns null if no route has a
 * successor.
 */
export function findLastRoutes(
  routes: readonly PeerRoute[],
  search: SuccessorSearch,
): Readonly<{ successor: string; lastRoutes: readonly PeerRoute[] }> | null {
  const { model } = search.clusterState
  const lastRoutes: PeerRoute[] = []
  let successor: string | undefined

  for (const route of routes) {
    const peer = model.peers.find(({ name }) => name === route.peer)
    if (!peer || !findNodesThatMayPeerWith(peer, model).has(search.node)) continue

    const found = findSuccessor(peer, route.route.prefix.family, search)
    if (found === undefined) lastRoutes.push(route)
    successor ??= found
  }

  return successor === undefined ? null : { successor, lastRoutes }
}

/** Returns a better node that replaces this node's route of an IP family at the peer, or undefined if there is none. */
function findSuccessor(peer: Peer, family: IpFamily, search: SuccessorSearch): string | undefined {
  const { clusterState, node, ads } = search
  const peers = clusterState.model.peers.filter(
    (other) => supportsFamily(other, family) && ads.some((ad) => doesAdvertisementTargetPeer(ad, other)),
  )

  const sameRouter = peers.filter((other) => isSameRouter(other, peer))
  const direct = findSender(sameRouter, family, search)
  if (direct !== undefined) return direct

  // The router of another rack is assumed to lead to the same clients. That does not hold for a node that should send
  // the route to this router too.
  const ownPeers = peers.filter((other) => isAdvertisedTo(other, node, search))
  const isOwnRouter = (other: Peer) => ownPeers.some((own) => isSameRouter(own, other))
  const otherRouters = peers.filter((other) => !isOwnRouter(other))
  const inOtherRack = findSender(otherRouters, family, search, sameRouter)
  if (inOtherRack === undefined) return undefined

  // If a better node reaches only some of this node's routers, this router is an additional one, such as an upstream
  // router. Other racks do not replace it.
  const withFewerRouters = findSender(peers.filter(isOwnRouter), family, search, otherRouters)
  return withFewerRouters === undefined ? inOtherRack : undefined
}

/**
 * Returns a better node that sends the Service's route to one of `peers` over a live session, and that is not
 * configured to send it to any of `excludedPeers`. It records the nodes on which the answer depends.
 */
function findSender(
  peers: readonly Peer[],
  family: IpFamily,
  search: SuccessorSearch,
  excludedPeers: readonly Peer[] = [],
): string | undefined {
  const { clusterState, serviceKey, isBetter, dependsOn, dependsOnSessions } = search
  const { model, speakers } = clusterState

  let sender: string | undefined
  for (const peer of peers) {
    const isSender = (other: string) =>
      speakers.has(other) &&
      isSessionLive(other, peer.name, family, clusterState) &&
      isAdvertisedTo(peer, other, search) &&
      !excludedPeers.some((excluded) => isAdvertisedTo(excluded, other, search)) &&
      isBetter(other)

    const peerNodes = findNodesThatMayPeerWith(peer, model)
    const candidates = peerNodes.size <= speakers.size ? peerNodes : speakers
    sender ??= sampleMatchingNodes(candidates, { seed: serviceKey, count: 1 }, isSender)[0]
  }

  // The answer holds for as long as the sender is unchanged. If there is none, a node with a session could become one.
  const dependency = sender ?? createHasSessionPredicate(peers, family)
  dependsOn?.(dependency)
  dependsOnSessions?.(dependency)
  return sender
}

/** The predicate outlives the plan, so it is created here, where it holds no reference to the plan's cluster state. */
function createHasSessionPredicate(peers: readonly Peer[], family: IpFamily): PlanDependencyPredicate {
  return (node, state) => peers.some(({ name, nodes }) => nodes.has(node) && isSessionLive(node, name, family, state))
}

function isAdvertisedTo(peer: Peer, node: string, { ads, clusterState }: SuccessorSearch): boolean {
  if (!findNodesThatMayPeerWith(peer, clusterState.model).has(node)) return false
  return ads.some((ad) => ad.nodes.has(node) && doesAdvertisementTargetPeer(ad, peer))
}

/** One router can have several BGPPeers, such as one for each node's sourceAddress. */
function isSameRouter(a: Peer, b: Peer): boolean {
  if (a.address === null || b.address === null) return a === b
  return isSameIp(a.address, b.address) && a.port === b.port && a.vrf === b.vrf
}
