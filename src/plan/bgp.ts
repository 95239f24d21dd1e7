// SPDX-License-Identifier: Apache-2.0
/**
 * Plans the BGP routes of one node for one Service. Every node that can forward the traffic announces, and the routers
 * balance across them (ECMP).
 */
import type { PeerRoute } from '../bgp/rib-offers.ts'
import { sameIp } from '../lib/ip.ts'
import type { BgpAdvertisement } from '../model/advertisement.ts'
import type { Endpoint } from '../model/endpoint.ts'
import { localPrefsClash } from '../model/local-pref.ts'
import type { Model } from '../model/model.ts'
import type { Peer } from '../model/peer.ts'
import { matchesAny } from '../model/selector.ts'
import type { AnnouncedService } from '../model/service.ts'
import { join, list } from '../model/wording.ts'
import { admits, routesFor } from './bgp-routes.ts'
import { clusterRouteOf, withdrawn } from './clusters.ts'
import { failsGate, type HeldAddresses, holdingOf } from './eligibility.ts'
import { gateOf } from './gate.ts'
import { ALL_NODES } from './grounds.ts'
import { type Silence, silence } from './silence.ts'
import { findTerminatingNodes } from './terminating.ts'
import type { Site, World } from './world.ts'

export type { PeerRoute } from '../bgp/rib-offers.ts'

/**
 * A node's BGP routes for a Service, or the reason why it announces none. There is at most one route per peer and
 * prefix, in the order of the configured peers.
 */
export type BgpPlan = Readonly<{ announce: true; routes: readonly PeerRoute[] }> | Silence

/** Returns the BGP routes that a node announces for a Service and their peers, or the reason why it announces none. */
export function planBgp(service: AnnouncedService, endpoints: readonly Endpoint[], site: Site): BgpPlan {
  const holding = holdingOf(service, site.world.model)
  if (!holding.ok) return holding.silence
  const cluster = clusterRouteOf(service, holding, site.world)
  if (!cluster.announces) return withdrawn(service)
  const known = site.world.model.bgpByPool.get(holding.pool.name) ?? []
  const here = known.filter(({ nodes }) => nodes.has(site.node))
  const ads = here.filter(({ serviceSelectors }) => matchesAny(serviceSelectors, service.labels))
  if (ads.length === 0) return nothingToSay(service, holding, { here, node: site.node })
  const forbidden =
    conflictOf(ads, service, holding) ??
    unfit(site) ??
    outdone(service, endpoints, { ...site, known, holding }) ??
    unserved(service, endpoints, site)
  if (forbidden) return forbidden

  const peers = site.world.model.peers.filter(({ nodes }) => nodes.has(site.node))
  const offer = { ads, ips: [...holding.ips.values()], rank: cluster.rank }
  const routes = peers.flatMap((peer) => routesFor(peer, offer).map((route) => ({ peer: peer.name, route })))
  return routes.length > 0 ? { announce: true, routes } : noPeer(ads, peers, site)
}

/**
 * Removes from a BGP plan the routes to peers with which the local node cannot have a session. `unusablePeers` maps
 * BGPPeer names to reasons. If no peer remains, the Service is not announced.
 */
export function heardBgp(plan: BgpPlan, deaf: ReadonlyMap<string, string>): BgpPlan {
  if (!plan.announce || deaf.size === 0) return plan
  const routes = plan.routes.filter(({ peer }) => !deaf.has(peer))
  if (routes.length > 0) return { announce: true, routes }
  const whys = new Map(
    plan.routes.map(({ peer }) => [peer, `BGPPeer ${peer} hears nothing from here: ${deaf.get(peer)}`]),
  )
  return silence('noPeer', join([...whys.values()], '; '))
}

function nothingToSay(
  { key }: AnnouncedService,
  { pool }: HeldAddresses,
  { here, node }: Readonly<{ here: readonly BgpAdvertisement[]; node: string }>,
): Silence {
  const names = list(here.map(({ name }) => name))
  if (names === '') return silence('notOwner', `no BGPAdvertisement for pool ${pool.name} selects node ${node}`)
  return silence(
    'noMatchingAdvertisement',
    `no serviceSelectors of ${names} (BGPAdvertisements for pool ${pool.name} on node ${node}) select ${key}`,
  )
}

/**
 * Checks the advertisements for conflicting localPref values. Configuration validation applies the same rule; this
 * check also covers advertisements with serviceSelectors.
 */
function conflictOf(
  ads: readonly BgpAdvertisement[],
  { key }: AnnouncedService,
  { pool }: HeldAddresses,
): Silence | null {
  for (const [at, ad] of ads.entries()) {
    const other = ads.slice(at + 1).find((later) => localPrefsClash(ad, later, pool))
    if (!other) continue
    const [a, b] = [ad, other].map(({ name, localPref }) => `${name} (localPref ${localPref ?? 'unset'})`)
    return silence(
      'conflictingAdvertisements',
      `BGPAdvertisements ${a} and ${b} send the same prefix of ${key} to the same peers; give them one localPref, ` +
        'or different peers, nodes or aggregation lengths',
    )
  }
  return null
}

/** Returns the reason why a node cannot announce any Service regardless of the other nodes, or null if it can. */
function unfit({ world, node }: Site): Silence | null {
  const state = world.model.nodes.get(node)
  if (state?.networkUnavailable) {
    return silence('nodeNetworkUnavailable', `node ${node} has the condition NetworkUnavailable`)
  }
  if (world.draining) return null
  if (state?.excluded && !world.ignoreExcludeLabel) {
    return silence(
      'nodeLabeledExcludeBalancers',
      `node ${node} carries the label node.kubernetes.io/exclude-from-external-load-balancers`,
    )
  }
  return null
}

/**
 * Returns a skip reason if the node is degraded and a better node can announce the Service, so that the last route is
 * never withdrawn. A node is degraded if it has only terminating endpoints, fails the health check, or is leaving. A
 * leaving node still serves, so it ranks above a failing one. Terminating endpoints weigh most, because the health
 * check detects them only seconds later.
 */
function outdone(
  service: AnnouncedService,
  endpoints: readonly Endpoint[],
  {
    world,
    node,
    restsOn,
    known,
    holding,
  }: Site & Readonly<{ known: readonly BgpAdvertisement[]; holding: HeldAddresses }>,
): Silence | null {
  const { model, speakers, draining = false } = world
  const gate = gateOf(service)
  const leavingOf = (name: string) => (draining && name === node ? null : whyLeaving(name, world))
  const terminating = findTerminatingNodes(service, endpoints, world)
  const flawsOf = (name: string) =>
    (terminating.has(name) ? 4 : 0) + (gate && failsGate(name, gate, world) ? 2 : 0) + (leavingOf(name) ? 1 : 0)
  const flaws = flawsOf(node)
  if (flaws === 0) return null
  restsOn?.(ALL_NODES)
  const ads = known.filter(({ serviceSelectors }) => matchesAny(serviceSelectors, service.labels))
  const settled = { ...world, draining: false }
  const sessions = model.peers.map((peer) => ({ peer, nodes: nodesWith(peer, model) }))
  const offer = { ips: [...holding.ips.values()] }
  const isBetter = (other: string) => {
    if (flawsOf(other) >= flaws || world.unheard?.has(other)) return false
    if (unfit({ world: settled, node: other })) return false
    if (unserved(service, endpoints, { world, node: other })) return false
    const theirs = ads.filter(({ nodes }) => nodes.has(other))
    if (conflictOf(theirs, service, holding)) return false
    return sessions.some(({ peer, nodes }) => nodes.has(other) && routesFor(peer, { ...offer, ads: theirs }).length > 0)
  }
  if (!speakers.values().some(isBetter)) return null
  const leaving = leavingOf(node)
  if (leaving) return silence('nodeLeaving', `node ${node} is ${leaving}, and others announce ${service.key}`)
  if (terminating.has(node)) {
    return silence(
      'noLocalEndpoints',
      `node ${node} has only terminating endpoints, and others announce ${service.key}`,
    )
  }
  const message = `node ${node} fails the health check of ${service.key} on port ${gate?.port}, which others pass`
  return silence('healthCheckFailing', message)
}

/** Returns why a node is leaving ("being deleted", "shutting down" or "drained"), or null if it is not. */
function whyLeaving(node: string, { model, drained }: World): string | null {
  const leaving = model.nodes.get(node)?.leaving
  if (leaving) return leaving === 'deleted' ? 'being deleted' : 'shutting down'
  return drained?.has(node) ? 'drained' : null
}

/**
 * Returns the nodes that may have a BGP session with a peer. A sourceAddress that belongs to a Node restricts the peer
 * to that node.
 */
export function nodesWith({ nodes, sourceAddress }: Peer, model: Model): ReadonlySet<string> {
  if (sourceAddress === null) return nodes
  const owners = [...model.nodes.values()].filter((node) => node.addresses.some((ip) => sameIp(ip, sourceAddress)))
  return owners.length === 0 ? nodes : nodes.intersection(new Set(owners.map(({ name }) => name)))
}

/**
 * Returns a skip reason if no endpoint can serve the traffic that arrives at the node. Endpoints without an address are
 * ignored, and each is evaluated independently of other EndpointSlices.
 */
function unserved(
  { key, externalTrafficPolicy }: AnnouncedService,
  endpoints: readonly Endpoint[],
  { node }: Site,
): Silence | null {
  const serving = endpoints.filter(({ canServe, addresses }) => canServe && addresses > 0)
  if (externalTrafficPolicy === 'Local' && !serving.some(({ nodeName }) => nodeName === node)) {
    return silence(
      'noLocalEndpoints',
      `${key} has externalTrafficPolicy Local and no endpoint that can serve on ${node}`,
    )
  }
  return serving.length > 0 ? null : withoutEndpoints(key)
}

/**
 * Builds the `noEndpoints` skip result for the Service `key`, which no node should announce because no endpoint can
 * serve.
 */
export function withoutEndpoints(key: string): Silence {
  return silence('noEndpoints', `${key} has no endpoint that can serve, on any node`)
}

function noPeer(ads: readonly BgpAdvertisement[], peers: readonly Peer[], { node }: Site): Silence {
  if (peers.length === 0)
    return silence('noPeer', `no BGPPeer selects node ${node}, so there is no session to announce on`)
  const admitted = peers.filter((peer) => ads.some((ad) => admits(ad, peer)))
  if (admitted.length === 0) {
    const wanted = list([...new Set(ads.flatMap((ad) => [...ad.peers]))].toSorted())
    const found = list(peers.map(({ name }) => name))
    return silence(
      'noPeer',
      `the BGPAdvertisements ask for peers ${wanted}, but node ${node} has sessions with ${found}`,
    )
  }
  return silence(
    'noPeer',
    `no session of node ${node} (${list(admitted.map(({ name }) => name))}) carries the addresses' family; ` +
      'set dualStackAddressFamily, or add a BGPPeer of that family',
  )
}
