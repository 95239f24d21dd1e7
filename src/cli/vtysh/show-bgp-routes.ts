// SPDX-License-Identifier: Apache-2.0
/**
 * Implements the vtysh command `show ip bgp`, which lists the routes advertised to peers or, on a controller, the
 * planned routes of all nodes.
 */

import { formatPluralizedCount } from '../../lib/plural.ts'
import type { PeerEntry, PeersResponse, RouteEntry } from '../../server/peers-schema.ts'
import { getNeighborAddressOrInterface } from '../peers/daemon-response.ts'
import { formatTable } from '../table.ts'

export const ADDRESS_FAMILIES = ['ipv4', 'ipv6'] as const
export type AddressFamilyName = (typeof ADDRESS_FAMILIES)[number]

const FRR_DEFAULT_LOCAL_PREF = 100
const SENT_ROUTES_NOTICE = 'Routes advertised to peers. Routes received from peers are ignored.'
const PLANNED_ROUTES_NOTICE =
  'These routes come from the plan of the controller: each node advertises them if the Service has an eligible endpoint.\n' +
  "To see the routes that were actually sent, run vtysh or metallb peers in the node's speaker container."

const COLUMNS = {
  Network: (route: RouteEntry) => route.prefix,
  'Next Hop': (route: RouteEntry) => route.nextHops.join(', ') || (route.node ? 'the node' : ''),
  Metric: (route: RouteEntry) => String(route.med ?? ''),
  LocPrf: (route: RouteEntry) => String(route.localPref ?? ''),
  Path: (route: RouteEntry) => `${route.asPath} i`.trim(),
  Communities: (route: RouteEntry) =>
    [route.communities.join(', '), route.largeCommunities.join(', ')].filter((text) => text !== '').join(', '),
}

/**
 * Renders `show ip bgp` as a human-readable table. A route that was sent to several peers with identical attributes is
 * shown once.
 */
export function renderRoutes(response: PeersResponse, family: AddressFamilyName | null): string {
  const { planned } = response
  const getRowKey = (route: RouteEntry): string => {
    const cells = Object.values(COLUMNS).map((formatCell) => formatCell(route))
    return JSON.stringify([route.node ?? '', ...cells])
  }
  const groups = Map.groupBy(listRoutes(response, family), getRowKey)

  // The first route of each group stands for the group, and its row names all the peers that got the route.
  const peersByRoute = new Map<RouteEntry, string>()
  for (const identicalRoutes of groups.values()) {
    const [first] = identicalRoutes
    const peers = new Set(identicalRoutes.map((route) => route.peer))
    if (first) peersByRoute.set(first, [...peers].join(', '))
  }

  const routes = [...peersByRoute.keys()]
  const table = formatTable(routes, {
    ...COLUMNS,
    ...(planned && { Node: (route: RouteEntry) => route.node ?? '' }),
    'Advertised to': (route) => peersByRoute.get(route) ?? '',
  })

  const notice = planned ? PLANNED_ROUTES_NOTICE : SENT_ROUTES_NOTICE
  const body = routes.length === 0 ? '' : `${table}\n`
  return `${notice}\n\n${body}${formatPluralizedCount(routes.length, 'route')}\n`
}

/**
 * Builds the output of `show ip bgp json` with FRR's field names: routes by prefix, with one entry per peer. Planned
 * routes are marked as such and include their node.
 */
export function buildRoutesJson(response: PeersResponse, family: AddressFamilyName | null): unknown {
  const routes = Map.groupBy(listRoutes(response, family), (route) => route.prefix)
  return {
    vrfName: 'default',
    planned: response.planned || undefined,
    ...buildLocalRouterFields(response, 'routerId'),
    routes: Object.fromEntries([...routes].map(([prefix, paths]) => [prefix, paths.map(buildRouteJson)])),
  }
}

function buildLocalRouterFields(response: PeersResponse, idName: 'routerId' | 'bgpLocalRouterId'): object {
  const [peer] = response.peers
  const local = peer === undefined ? {} : { [idName]: peer.routerId, localAS: peer.localAsn ?? 0 }
  return { ...local, defaultLocPrf: FRR_DEFAULT_LOCAL_PREF }
}

/** Selects advertised routes by BGP peer and address family. A null `family` selects both IPv4 and IPv6. */
export type AdvertisedRoutesFilter = Readonly<{ peers: readonly PeerEntry[]; family: AddressFamilyName | null }>

/** Builds the output of `show bgp neighbors NEIGHBOR advertised-routes json` with FRR's field names. */
export function buildAdvertisedRoutesJson(response: PeersResponse, filter: AdvertisedRoutesFilter): unknown {
  const routes = listAdvertisedRoutes(response, filter)
  return {
    ...buildLocalRouterFields(response, 'bgpLocalRouterId'),
    advertisedRoutes: Object.fromEntries(routes.map((route) => [route.prefix, buildAdvertisedRouteJson(route)])),
    totalPrefixCounter: routes.length,
  }
}

/** Renders `show bgp neighbors NEIGHBOR advertised-routes` as a human-readable table. */
export function renderAdvertisedRoutes(response: PeersResponse, filter: AdvertisedRoutesFilter): string {
  const routes = listAdvertisedRoutes(response, filter)
  const to = filter.peers.map(getNeighborAddressOrInterface).join(', ')
  return `Routes advertised to ${to}\n\n${formatTable(routes, COLUMNS)}\n${routes.length} routes\n`
}

function listAdvertisedRoutes(
  response: PeersResponse,
  { peers, family }: AdvertisedRoutesFilter,
): readonly RouteEntry[] {
  const names = new Set(peers.map((peer) => peer.name))
  return listRoutes(response, family).filter((route) => names.has(route.peer))
}

function buildRouteJson(route: RouteEntry): unknown {
  const { addrPrefix, ...common } = buildCommonFields(route)
  const nexthops = route.nextHops.map((ip) => {
    const afi = getFamily(ip)
    return { ip, afi, scope: afi === 'ipv6' ? getScope(ip) : undefined, used: true }
  })

  return {
    valid: true,
    bestpath: true,
    prefix: addrPrefix,
    ...common,
    origin: (route.origin ?? '').toUpperCase(),
    community: buildCommunityField(route.communities),
    largeCommunity: buildCommunityField(route.largeCommunities),
    nexthops,
    ...(route.node && { node: route.node, peer: route.peer }),
  }
}

function buildAdvertisedRouteJson(route: RouteEntry): unknown {
  const { nextHops } = route
  const global = nextHops.find((ip) => getScope(ip) === 'global')
  const name = getFamily(route.prefix) === 'ipv4' ? 'nextHop' : 'nextHopGlobal'
  return { ...buildCommonFields(route), [name]: global ?? nextHops[0], bgpOriginCode: 'i' }
}

/** Returns the FRR JSON fields common to all route formats. Undefined fields are omitted during serialization. */
function buildCommonFields(route: RouteEntry) {
  const network = route.prefix
  const [addrPrefix = '', length = ''] = network.split('/')
  const metric = route.med ?? undefined
  const locPrf = route.localPref ?? undefined
  return { addrPrefix, prefixLen: Number(length), network, metric, locPrf, path: route.asPath }
}

function buildCommunityField(list: readonly string[]): object | undefined {
  return list.length === 0 ? undefined : { string: list.join(' '), list }
}

function getFamily(address: string): AddressFamilyName {
  return address.includes(':') ? 'ipv6' : 'ipv4'
}

function getScope(ip: string): 'global' | 'link-local' {
  return ip.startsWith('fe80:') ? 'link-local' : 'global'
}

function listRoutes(response: PeersResponse, family: AddressFamilyName | null): readonly RouteEntry[] {
  return response.routes.filter((route) => family === null || getFamily(route.prefix) === family)
}

/** Groups the routes of a `peers` response by address family and peer name, with keys such as `ipv4 tor-a`. */
export function groupRoutesByPeer(response: PeersResponse): ReadonlyMap<string, readonly RouteEntry[]> {
  return Map.groupBy(response.routes, (route) => {
    return `${getFamily(route.prefix)} ${route.peer}`
  })
}
