// SPDX-License-Identifier: Apache-2.0
/**
 * Decides which BGP routes a node must keep although there are better nodes (docs/concepts/election.md#the-last-route).
 * A successor is a better node whose route replaces one of this node's routes.
 */
import { crc32 } from 'node:zlib'
import type { PeerRoute } from '../bgp/originated-routes.ts'
import type { BgpAdvertisement } from '../model/advertisement/advertisement.ts'
import type { ConfigModel } from '../model/config/config-model.ts'
import { getPeerFamily, type Peer } from '../model/peer/peer.ts'
import { formatIp, type Ip, type IpFamily, isSameIp, parseIp } from '../net/ip.ts'
import { buildBackupRoute, doesAdvertisementTargetPeer, supportsFamily } from './bgp-routes.ts'
import { assumeMetadata, createAssumption, type KnownMetadata, type MetadataByNode } from './members/known-metadata.ts'
import { sampleMatchingNodes } from './plan-node-dependencies.ts'
import type { ClusterState, PlanContext, PlanDependencyPredicate } from './planner-input.ts'
import { memoize } from './shared-nodes.ts'

/**
 * Returns the 32-bit ID of a node's session with a BGPPeer in one IP family. Speakers gossip these IDs. With
 * `dynamicAddress`, the session with each `gateway` has a second ID.
 */
export function computeSessionId(peer: string, family: IpFamily, gateway?: string): number {
  return crc32(gateway ? `${peer}/${family}/${gateway}` : `${peer}/${family}`)
}

/** Reports whether a node can send routes of an IP family to a BGPPeer. A session of unknown state counts as up. */
function isSessionLive(node: string, peer: string, family: IpFamily, state: ClusterState): boolean {
  const known = state.metadata.get(node)
  if (known?.noBgpSession) return false
  return known?.liveBgpSessions?.has(computeSessionId(peer, family)) ?? true
}

/** Reports whether a node can send routes of an IP family to one gateway of a BGPPeer with `dynamicAddress`. */
function isGatewayLive(known: KnownMetadata | undefined, peer: string, family: IpFamily, gateway: string): boolean {
  if (known?.noBgpSession || !known?.bgpGateways?.has(gateway)) return false
  return known.liveBgpSessions?.has(computeSessionId(peer, family, gateway)) ?? true
}

/** Returns the gateways that a node has published for a BGPPeer with `dynamicAddress`. Other peers have none. */
export function listPeerGateways(peer: Peer, known: KnownMetadata | undefined): readonly Ip[] {
  if (peer.dynamicAddress === null) return []

  const gateways = [...(known?.bgpGateways ?? [])].flatMap((text) => parseIp(text) ?? [])
  return gateways.filter(({ family }) => family === getPeerFamily(peer))
}

/** Returns those of a node's routes that it can send, because their sessions are up. */
export function selectLiveRoutes(
  routes: readonly PeerRoute[],
  { node, clusterState }: PlanContext,
): readonly PeerRoute[] {
  return routes.filter(({ peer, route }) => isSessionLive(node, peer, route.prefix.family, clusterState))
}

const nodePeersCache = new WeakMap<ConfigModel['peers'], Map<string, readonly Peer[]>>()

/** Returns the BGPPeers that select a node. They are cached, because each node can have peers of its own. */
export function listNodePeers(node: string, { peers }: ConfigModel): readonly Peer[] {
  const cache = nodePeersCache.get(peers) ?? new Map<string, readonly Peer[]>()
  const found = cache.get(node) ?? peers.filter(({ nodes }) => nodes.has(node))
  nodePeersCache.set(peers, cache.set(node, found))
  return found
}

const forgetLiveSessions = createAssumption({ liveBgpSessions: undefined })

/**
 * Returns a cluster state in which exactly the given sessions are missing from `liveBgpSessions`. It is for programs that
 * know the sessions from status objects instead of gossip.
 */
export function assumeSessionsDown(clusterState: ClusterState, downSessions: DownSessions): ClusterState {
  const changes = listLiveSessions(downSessions, clusterState.model)
  return { ...clusterState, metadata: replaceLiveSessions(changes, clusterState.metadata) }
}

type DownSessions = readonly Readonly<{ node: string; peer: string }>[]

// Both steps are cached, because the controller asks about each Service with the same sessions.
const listLiveSessions = memoize((downSessions: DownSessions, model: ConfigModel) => {
  const changes = new Map<string, KnownMetadata>()
  for (const [node, down] of Map.groupBy(downSessions, (session) => session.node)) {
    const live = listNodePeers(node, model).filter(({ name }) => !down.some(({ peer }) => peer === name))
    const ids = live.flatMap(({ name }) => [computeSessionId(name, 'ipv4'), computeSessionId(name, 'ipv6')])
    changes.set(node, { liveBgpSessions: new Set(ids) })
  }
  return changes
})

const replaceLiveSessions = memoize((changes: MetadataByNode, metadata: MetadataByNode) =>
  assumeMetadata(forgetLiveSessions(metadata), changes),
)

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
  Readonly<{
    serviceKey: string
    ads: readonly BgpAdvertisement[]
    /** Whether the node has no known defect, so that its route is better than none. */
    mayServe: boolean
    isBetter(other: string): boolean
  }>

/** The routes that a node keeps. `liveRoutes` are those of them that reach a router which needs them. */
export type LastRoutes = Readonly<{ lastRoutes: readonly PeerRoute[]; liveRoutes: readonly PeerRoute[] }>

/**
 * Returns one successor of the node, and those of its `routes` that have none. Returns null if no route has a
 * successor.
 */
export function findLastRoutes(
  routes: readonly PeerRoute[],
  search: SuccessorSearch,
): (LastRoutes & Readonly<{ successor: string }>) | null {
  const { clusterState, node } = search
  // Maps each route that stays to the form in which it stays, which is either the route itself or its backup.
  const kept = new Map<PeerRoute, PeerRoute>()
  // These backups are for gateways with which this node has no session either, so they do not make it an announcer.
  const unneeded = new Set<PeerRoute>()
  let successor: string | undefined

  for (const route of routes) {
    const peer = listNodePeers(node, clusterState.model).find(({ name }) => name === route.peer)
    if (!peer || !findNodesThatMayPeerWith(peer, clusterState.model).has(node)) continue

    const found = findSuccessor(peer, route.route.prefix.family, search)
    if (!found) kept.set(route, route)
    successor ??= found?.node

    const backup = found && search.mayServe ? planBackupRoute(route, peer, search) : null
    if (backup) kept.set(route, backup.route)
    if (backup?.isLive === false) unneeded.add(backup.route)

    // A drained node without routes closes its sessions. If only they show its rack, it would then take the route
    // back. It therefore holds the routes that it cannot send.
    if (found?.isRackKnownFromSessions) {
      const liveRoutes = selectLiveRoutes(routes, search)
      for (const other of routes) if (!liveRoutes.includes(other)) kept.getOrInsert(other, other)
    }
  }

  if (successor === undefined) return null

  const lastRoutes = [...kept.values()]
  const liveRoutes = selectLiveRoutes(lastRoutes, search).filter((route) => !unneeded.has(route))
  return { successor, lastRoutes, liveRoutes }
}

/**
 * A BGPPeer with `dynamicAddress` stands for many routers, which may not exchange routes. Returns a backup route if no
 * better node serves one of this node's gateways, and whether this node has a session with such a gateway.
 */
function planBackupRoute({ route }: PeerRoute, peer: Peer, search: SuccessorSearch) {
  const { metadata } = search.clusterState
  const { family } = route.prefix
  const reaches = (node: string, gateway: string) => isGatewayLive(metadata.get(node), peer.name, family, gateway)

  const gateways = listPeerGateways(peer, metadata.get(search.node)).map(formatIp)
  const unserved = gateways.filter((gateway) => {
    const isBetter = (other: string) => reaches(other, gateway) && search.isBetter(other)
    return findSender([peer], family, { ...search, isBetter }) === undefined
  })
  if (unserved.length === 0) return null

  const isLive = unserved.some((gateway) => reaches(search.node, gateway))
  return { route: { peer: peer.name, route: buildBackupRoute(route, peer) }, isLive }
}

/** Returns a better node that replaces this node's route of an IP family at the peer, or null if there is none. */
function findSuccessor(
  peer: Peer,
  family: IpFamily,
  search: SuccessorSearch,
): Readonly<{ node: string; isRackKnownFromSessions?: true }> | null {
  const { clusterState, node, ads } = search
  const peers = clusterState.model.peers.filter(
    (other) => supportsFamily(other, family) && ads.some((ad) => doesAdvertisementTargetPeer(ad, other)),
  )

  // 1. A better node delivers the route to the same router.
  const thisRouter = peers.filter((other) => isSameRouter(other, peer))
  const direct = findSender(thisRouter, family, search)
  if (direct) return { node: direct }

  // 2. Nothing else replaces the route at an additional router, such as the upstream router of an edge node. A router is
  // additional if some node is configured for only this node's other routers, whatever the state of that node.
  const ownPeers = peers.filter((other) => isAdvertisedTo(other, node, search))
  const isOwnRouter = (other: Peer) => ownPeers.some((own) => isSameRouter(own, other))
  const foreignRouters = peers.filter((other) => !isOwnRouter(other))
  const excluded = [...thisRouter, ...foreignRouters]
  const otherOwnRouters = peers.filter((other) => isOwnRouter(other) && !isSameRouter(other, peer))
  const isAdditional = otherOwnRouters.some((own) =>
    own.nodes.values().some((other) => isAdvertisedToOnly(own, other, search, excluded)),
  )
  if (isAdditional) return null

  // 3. The router of another rack is assumed to lead to the same clients.
  const inOtherRack = findSender(foreignRouters, family, search, thisRouter)
  if (inOtherRack) return { node: inOtherRack }

  // 4. If the same nodes try several routers and only this one answers, the others belong to other racks.
  const isLive = ({ name }: Peer) => isSessionLive(node, name, family, clusterState)
  if (!isLive(peer) || ownPeers.some((own) => otherOwnRouters.includes(own) && isLive(own))) return null

  const silentRouters = otherOwnRouters.filter(({ nodes }) => nodes.symmetricDifference(peer.nodes).size === 0)
  const behindSilentRouter = findSender(silentRouters, family, search)
  return behindSilentRouter ? { node: behindSilentRouter, isRackKnownFromSessions: true } : null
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
      isAdvertisedToOnly(peer, other, search, excludedPeers) &&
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

/** Reports whether a node is configured to send the Service's route to `peer`, and to none of `excluded`. */
function isAdvertisedToOnly(peer: Peer, node: string, search: SuccessorSearch, excluded: readonly Peer[]): boolean {
  return isAdvertisedTo(peer, node, search) && !excluded.some((other) => isAdvertisedTo(other, node, search))
}

/** One router can have several BGPPeers, such as one for each node's sourceAddress. */
function isSameRouter(a: Peer, b: Peer): boolean {
  if (a.address === null || b.address === null) return a === b
  return isSameIp(a.address, b.address) && a.port === b.port && a.vrf === b.vrf
}
