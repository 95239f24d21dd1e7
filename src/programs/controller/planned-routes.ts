// SPDX-License-Identifier: Apache-2.0
/**
 * Computes the BGP routes that each node should announce, as far as the controller can determine. It does not watch
 * endpoints, so it assumes that every Service has an endpoint on every node. Only speakers know which routes were
 * actually sent.
 */
import type { Route } from '../../bgp/route.ts'
import { formatIp } from '../../lib/ip.ts'
import { formatCidr } from '../../lib/prefix.ts'
import type { Fields } from '../../lib/unchecked.ts'
import type { Model } from '../../model/model.ts'
import { drainedNodes, ignoresExcludeLabel, type Node } from '../../model/node.ts'
import { isInternal, type Peer } from '../../model/peer.ts'
import type { Service } from '../../model/service.ts'
import { type PeerRoute, planBgp } from '../../plan/bgp.ts'
import { communityText } from '../daemon/bgp-words.ts'
import type { ControllerView } from './controller.ts'

/**
 * Yields the planned BGP routes of each Service and node, or none without a valid configuration. Routes for the same
 * prefix are not merged.
 */
export function* plannedRoutes({
  configuration,
  services,
}: Pick<ControllerView, 'configuration' | 'services'>): Generator<Fields> {
  const { model } = configuration
  if (!model || model.peers.length === 0) return
  for (const { service, readable } of services.values()) if (readable) yield* routesOf(service, model)
}

function* routesOf(service: Service, model: Model): Generator<Fields> {
  const world = {
    model,
    speakers: new Set(model.nodes.keys()),
    interfaces: new Map(),
    ignoreExcludeLabel: ignoresExcludeLabel(null, model.nodes),
    drained: drainedNodes(model.nodes),
  }
  // With policy Cluster, a single endpoint on any node is enough.
  const served: Service = { ...service, externalTrafficPolicy: 'Cluster' }
  const endpoints = [{ nodeName: null, canServe: true, addresses: 1 }]
  for (const node of model.nodes.values()) {
    const plan = planBgp(served, endpoints, { world, node: node.name })
    if (!plan.announce) continue
    for (const one of plan.routes) yield { service: service.key, node: node.name, ...routeFields(one, node, model) }
  }
}

function routeFields({ peer: name, route }: PeerRoute, node: Node, { peers }: Model): Fields {
  const peer = peers.find((one) => one.name === name)
  const { prefix, med, localPref, communities, largeCommunities } = route
  return {
    peer: name,
    prefix: formatCidr(prefix),
    nextHops: peer ? nextHops(peer, node, prefix.family) : [],
    asPath: peer ? asPath(peer, route) : '',
    origin: 'igp',
    med,
    localPref: peer && isInternal(peer) ? localPref : null,
    communities: communities.map(communityText),
    largeCommunities,
  }
}

/**
 * Returns the likely next hop: the session's source address, or else an address of the Node. The speaker itself uses
 * the address that the peer can reach.
 */
function nextHops({ sourceAddress }: Peer, { addresses }: Node, family: Route['prefix']['family']): readonly string[] {
  const known = [...(sourceAddress ? [sourceAddress] : []), ...addresses].find((ip) => ip.family === family)
  return known ? [formatIp(known)] : []
}

function asPath(peer: Peer, { prepend }: Route): string {
  return isInternal(peer) ? '' : [peer.localAsn ?? peer.myAsn, ...prepend].join(' ')
}
