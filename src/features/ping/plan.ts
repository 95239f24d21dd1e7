// SPDX-License-Identifier: Apache-2.0
/**
 * Plans which addresses answer ping, and for which clients (docs/guides/services.md). All nodes answer for an address
 * that any node announces, so that a failover needs no rule change and Pods on every node get a reply.
 */
import type { Endpoint } from '../../model/service/endpoint-slice.ts'
import type { SpeakerCachedService } from '../../model/service/service.ts'
import { findSourceRestriction, listSourceRanges } from '../../model/service/source-ranges.ts'
import { type Ip, type IpFamily, parseIp } from '../../net/ip.ts'
import type { Cidr } from '../../net/prefix.ts'
import type { BgpPlan } from '../../plan/bgp.ts'
import { buildPeerRoutes } from '../../plan/bgp-routes.ts'
import { findServiceAdvertisements, resolveAssignedAddresses } from '../../plan/eligibility.ts'
import { resolveFleetRoute } from '../../plan/fleet-routes.ts'
import type { L2Plan } from '../../plan/l2.ts'
import type { ClusterState } from '../../plan/planner-input.ts'

/** An address that answers ping, and the clients that get a reply. The prefix length 0 stands for all clients. */
export type PingAddress = Readonly<{ ip: Ip; sources: readonly Cidr[] }>

/** The local node's announcement plans for a Service, and the cluster state from which they were made. */
export type PingPlanInput = Readonly<{ l2: L2Plan; bgp: BgpPlan | null; clusterState: ClusterState }>

const ANY_SOURCE: Readonly<Record<IpFamily, readonly Cidr[]>> = {
  ipv4: [{ family: 'ipv4', first: 0n, prefixBits: 0 }],
  ipv6: [{ family: 'ipv6', first: 0n, prefixBits: 0 }],
}

/** Returns the addresses of a Service that answer ping: all if it is announced and has a ready endpoint, or none. */
export function planPing(
  service: SpeakerCachedService,
  endpoints: readonly Endpoint[],
  input: PingPlanInput,
): readonly PingAddress[] {
  if (!endpoints.some(isReadyEndpoint) || !isAnnouncedByAnyNode(service, endpoints, input)) return []

  return service.ingress
    .flatMap(({ ip }) => parseIp(ip) ?? [])
    .map((ip) => ({ ip, sources: listPingSources(service, ip.family) }))
}

/** Returns whether an endpoint is ready. One that is terminating is not, even if it still serves. */
export function isReadyEndpoint({ canServe, isTerminating, addresses }: Endpoint): boolean {
  return canServe && !isTerminating && addresses > 0
}

/**
 * Returns whether some node announces the Service. Unless the local plan shows the answer, it is inferred from the
 * configuration, because an election for each Service on each node would be too slow in a large cluster.
 */
function isAnnouncedByAnyNode(
  service: SpeakerCachedService,
  endpoints: readonly Endpoint[],
  { l2, bgp, clusterState }: PingPlanInput,
): boolean {
  const hasLostL2Election = !l2.announce && l2.outrankedBy !== undefined
  if (l2.announce || hasLostL2Election || bgp?.announce) return true

  const assigned = resolveAssignedAddresses(service, clusterState.model)
  if (!assigned.ok) return false

  const ads = findServiceAdvertisements(service, assigned.pool.name, clusterState)

  // Reports whether one of `nodes` matches the predicate and may announce. With policy Local, it needs a serving endpoint.
  const hasEligibleNode = (nodes: ReadonlySet<string>, predicate: (node: string) => boolean = () => true) =>
    service.externalTrafficPolicy === 'Cluster'
      ? nodes.values().some(predicate)
      : endpoints.some(({ canServe, nodeName }) => canServe && nodeName && nodes.has(nodeName) && predicate(nodeName))

  // The local node skips the Layer 2 election if no L2Advertisement selects it, so another node may be the announcer.
  // Any other `l2.reason` means that the local node has run the election and that no node has won.
  const hasSkippedL2Election = l2.reason === 'noMatchingAdvertisement'
  if (hasSkippedL2Election && ads.l2.some(({ nodes }) => hasEligibleNode(nodes))) return true

  if (!bgp || bgp.reason === 'conflictingAdvertisements') return false
  if (!resolveFleetRoute(service, assigned).announces) return false

  // BGP needs an advertisement that gives some peer a route, and an eligible node that has a session with that peer.
  const ips = [...assigned.ips.values()]
  return ads.bgp.some((ad) => {
    const peers = clusterState.model.peers.filter((peer) => buildPeerRoutes(peer, { ads: [ad], ips }).length > 0)
    const hasPeer = (node: string) => peers.some(({ nodes }) => nodes.has(node))
    return peers.length > 0 && hasEligibleNode(ad.nodes, hasPeer)
  })
}

/** Returns the clients of one IP family that may ping a Service. */
export function listPingSources(service: SpeakerCachedService, family: IpFamily): readonly Cidr[] {
  return findSourceRestriction(service, family, listSourceRanges(service)) ?? ANY_SOURCE[family]
}
