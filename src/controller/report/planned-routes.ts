// SPDX-License-Identifier: Apache-2.0
/**
 * Computes the BGP routes that each node should announce, as far as the controller can determine. It does not watch
 * endpoints, so it assumes that every Service has an endpoint on every node. Only speakers know which routes were
 * actually sent.
 */

import { formatCommunity } from '../../bgp/format.ts'
import type { BgpRoute } from '../../bgp/route.ts'
import type { ConfigModel } from '../../model/config/config-model.ts'
import type { Node } from '../../model/node/node.ts'
import { isIbgpPeer, type Peer } from '../../model/peer/peer.ts'
import type { Service } from '../../model/service/service.ts'
import { formatIp } from '../../net/ip.ts'
import { formatCidr } from '../../net/prefix.ts'
import { type PeerRoute, planBgp } from '../../plan/bgp.ts'
import type { ClusterState } from '../../plan/planner-input.ts'
import type { RouteEntry } from '../../server/peers-schema.ts'
import type { ControllerView } from '../controller.ts'

/**
 * Yields the planned BGP routes of each Service and node, or none without a valid configuration. Routes for the same
 * prefix are not merged.
 */
export function* listPlannedRoutes({
  configuration,
  services,
  standings,
}: Pick<ControllerView, 'configuration' | 'services' | 'standings'>): Generator<Required<RouteEntry>> {
  const { model } = configuration
  if (!model || model.peers.length === 0) return

  const clusterState = standings.getClusterState(model)
  for (const { service, readable } of services.values()) {
    if (readable) yield* listServiceRoutes(service, clusterState)
  }
}

function* listServiceRoutes(service: Service, clusterState: ClusterState): Generator<Required<RouteEntry>> {
  const { model } = clusterState

  // With policy Cluster, a single endpoint on any node is enough.
  const served: Service = { ...service, externalTrafficPolicy: 'Cluster' }
  const endpoints = [{ nodeName: null, canServe: true, addresses: 1 }]

  for (const node of model.nodes.values()) {
    if (!clusterState.speakers.has(node.name)) continue

    const plan = planBgp(served, endpoints, { clusterState, node: node.name })
    if (!plan.announce) continue
    for (const route of plan.routes) yield { service: service.key, node: node.name, ...toRouteJson(route, node, model) }
  }
}

function toRouteJson(
  { peer: name, route }: PeerRoute,
  node: Node,
  { peers }: ConfigModel,
): Omit<Required<RouteEntry>, 'service' | 'node'> {
  const peer = peers.find((candidate) => candidate.name === name)
  const { prefix, med, localPref, communities, largeCommunities } = route
  return {
    peer: name,
    prefix: formatCidr(prefix),
    nextHops: peer ? guessNextHops(peer, node, prefix.family) : [],
    asPath: peer ? formatAsPath(peer, route) : '',
    origin: 'igp',
    med,
    localPref: peer && isIbgpPeer(peer) ? localPref : null,
    communities: communities.map(formatCommunity),
    largeCommunities,
  }
}

/**
 * Returns the likely next hop: the session's source address, or else an address of the Node. The speaker itself uses
 * the address that the peer can reach.
 */
function guessNextHops(
  { sourceAddress }: Peer,
  { addresses }: Node,
  family: BgpRoute['prefix']['family'],
): readonly string[] {
  const candidates = sourceAddress ? [sourceAddress, ...addresses] : addresses
  const address = candidates.find((ip) => ip.family === family)
  return address ? [formatIp(address)] : []
}

function formatAsPath(peer: Peer, { prepend }: BgpRoute): string {
  return isIbgpPeer(peer) ? '' : [peer.localAsn ?? peer.myAsn, ...prepend].join(' ')
}
