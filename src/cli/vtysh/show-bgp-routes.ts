// SPDX-License-Identifier: Apache-2.0
/**
 * Implements the vtysh command `show ip bgp`, which lists the routes advertised to peers or, on a controller, the
 * planned routes of all nodes.
 */

import { formatPluralizedCount } from '../../lib/plural.ts'
import { getNestedField, getNestedList, getNestedString } from '../../lib/unstructured.ts'
import {
  getNeighborAddressOrInterface,
  getNumberOrZero,
  getScalarText,
  joinListField,
} from '../peers/daemon-response.ts'
import { formatTable } from '../table.ts'

export const ADDRESS_FAMILIES = ['ipv4', 'ipv6'] as const
export type AddressFamilyName = (typeof ADDRESS_FAMILIES)[number]

const SENT_ROUTES_NOTICE = 'Routes advertised to peers. Routes received from peers are ignored.'
const PLANNED_ROUTES_NOTICE =
  'These routes come from the plan of the controller: each node advertises them if the Service has an eligible endpoint.\n' +
  "To see the routes that were actually sent, run vtysh or metallb peers in the node's speaker container."

const COLUMNS = {
  Network: (route: unknown) => getNestedString(route, 'prefix'),
  'Next Hop': (route: unknown) => joinListField(route, 'nextHops') || (getNestedString(route, 'node') && 'the node'),
  Metric: (route: unknown) => getScalarText(route, 'med'),
  LocPrf: (route: unknown) => getScalarText(route, 'localPref'),
  Path: (route: unknown) => `${getNestedString(route, 'asPath')} i`.trim(),
  Communities: (route: unknown) =>
    [joinListField(route, 'communities'), joinListField(route, 'largeCommunities')]
      .filter((text) => text !== '')
      .join(', '),
}

/**
 * Renders `show ip bgp` as a human-readable table. A route that was sent to several peers with identical attributes is
 * shown once.
 */
export function renderRoutes(response: unknown, family: AddressFamilyName | null): string {
  const planned = isControllerResponse(response)
  const groups = Map.groupBy(listRoutes(response, family), (route) =>
    JSON.stringify([getNestedString(route, 'node'), ...Object.values(COLUMNS).map((cell) => cell(route))]),
  )
  const peers = new Map(
    [...groups.values()].map((identicalRoutes) => [
      identicalRoutes[0],
      [...new Set(identicalRoutes.map((route) => getNestedString(route, 'peer')))].join(', '),
    ]),
  )
  const table = formatTable([...peers.keys()], {
    ...COLUMNS,
    ...(planned && { Node: (route: unknown) => getNestedString(route, 'node') }),
    'Advertised to': (route) => peers.get(route) ?? '',
  })
  return `${planned ? PLANNED_ROUTES_NOTICE : SENT_ROUTES_NOTICE}\n\n${peers.size === 0 ? '' : `${table}\n`}${formatPluralizedCount(peers.size, 'route')}\n`
}

/**
 * Builds the output of `show ip bgp json` with FRR's field names: routes by prefix, with one entry per peer. Planned
 * routes are marked as such and include their node.
 */
export function buildRoutesJson(response: unknown, family: AddressFamilyName | null): unknown {
  const routes = Map.groupBy(listRoutes(response, family), (route) => getNestedString(route, 'prefix'))
  return {
    vrfName: 'default',
    planned: isControllerResponse(response) || undefined,
    ...buildLocalRouterFields(response, 'routerId'),
    routes: Object.fromEntries([...routes].map(([prefix, all]) => [prefix, all.map(buildRouteJson)])),
  }
}

function buildLocalRouterFields(response: unknown, idName: 'routerId' | 'bgpLocalRouterId'): object {
  const [peer] = getNestedList(response, 'peers')
  const local =
    peer === undefined
      ? {}
      : { [idName]: getNestedString(peer, 'routerId'), localAS: getNumberOrZero(peer, 'localAsn') }
  return { ...local, defaultLocPrf: 100 }
}

/** Selects advertised routes by BGP peer and address family. A null `family` selects both IPv4 and IPv6. */
export type AdvertisedRoutesFilter = Readonly<{ peers: readonly unknown[]; family: AddressFamilyName | null }>

/** Builds the output of `show bgp neighbors NEIGHBOR advertised-routes json` with FRR's field names. */
export function buildAdvertisedRoutesJson(response: unknown, filter: AdvertisedRoutesFilter): unknown {
  const routes = listAdvertisedRoutes(response, filter)
  return {
    ...buildLocalRouterFields(response, 'bgpLocalRouterId'),
    advertisedRoutes: Object.fromEntries(
      routes.map((route) => [getNestedString(route, 'prefix'), buildAdvertisedRouteJson(route)]),
    ),
    totalPrefixCounter: routes.length,
  }
}

/** Renders `show bgp neighbors NEIGHBOR advertised-routes` as a human-readable table. */
export function renderAdvertisedRoutes(response: unknown, filter: AdvertisedRoutesFilter): string {
  const routes = listAdvertisedRoutes(response, filter)
  const to = filter.peers.map(getNeighborAddressOrInterface).join(', ')
  return `Routes advertised to ${to}\n\n${formatTable(routes, COLUMNS)}\n${routes.length} routes\n`
}

function listAdvertisedRoutes(response: unknown, { peers, family }: AdvertisedRoutesFilter): readonly unknown[] {
  const names = new Set(peers.map((peer) => getNestedString(peer, 'name')))
  return listRoutes(response, family).filter((route) => names.has(getNestedString(route, 'peer')))
}

function buildRouteJson(route: unknown): unknown {
  const { addrPrefix, ...common } = buildCommonFields(route)
  const nexthops = getNestedList(route, 'nextHops').map((ip) => {
    const afi = getFamily(String(ip))
    return { ip, afi, scope: afi === 'ipv6' ? getScope(String(ip)) : undefined, used: true }
  })
  return {
    valid: true,
    bestpath: true,
    prefix: addrPrefix,
    ...common,
    origin: getNestedString(route, 'origin').toUpperCase(),
    community: buildCommunityField(getNestedList(route, 'communities')),
    largeCommunity: buildCommunityField(getNestedList(route, 'largeCommunities')),
    nexthops,
    ...(getNestedString(route, 'node') !== '' && {
      node: getNestedString(route, 'node'),
      peer: getNestedString(route, 'peer'),
    }),
  }
}

function buildAdvertisedRouteJson(route: unknown): unknown {
  const nextHops = getNestedList(route, 'nextHops')
  const global = nextHops.find((ip) => getScope(String(ip)) === 'global')
  const name = getFamily(getNestedString(route, 'prefix')) === 'ipv4' ? 'nextHop' : 'nextHopGlobal'
  return { ...buildCommonFields(route), [name]: global ?? nextHops[0], bgpOriginCode: 'i' }
}

/** Returns the FRR JSON fields common to all route formats. Undefined fields are omitted during serialization. */
function buildCommonFields(route: unknown): Readonly<{ addrPrefix: string }> {
  const network = getNestedString(route, 'prefix')
  const [addrPrefix = '', length = ''] = network.split('/')
  const [metric, locPrf] = [getNestedField(route, 'med') ?? undefined, getNestedField(route, 'localPref') ?? undefined]
  const fields = {
    addrPrefix,
    prefixLen: Number(length),
    network,
    metric,
    locPrf,
    path: getNestedString(route, 'asPath'),
  }
  return fields
}

function buildCommunityField(list: readonly unknown[]): object | undefined {
  return list.length === 0 ? undefined : { string: list.join(' '), list }
}

function getFamily(address: string): AddressFamilyName {
  return address.includes(':') ? 'ipv6' : 'ipv4'
}

function getScope(ip: string): 'global' | 'link-local' {
  return ip.startsWith('fe80:') ? 'link-local' : 'global'
}

function listRoutes(response: unknown, family: AddressFamilyName | null): readonly unknown[] {
  return getNestedList(response, 'routes').filter(
    (route) => family === null || getFamily(getNestedString(route, 'prefix')) === family,
  )
}

/** Groups the routes of a `peers` response by address family and peer name, with keys such as `ipv4 tor-a`. */
export function groupRoutesByPeer(response: unknown): ReadonlyMap<string, readonly unknown[]> {
  return Map.groupBy(getNestedList(response, 'routes'), (route) => {
    return `${getFamily(getNestedString(route, 'prefix'))} ${getNestedString(route, 'peer')}`
  })
}

/** Returns true if the `peers` response comes from a controller, which has planned routes but no BGP sessions. */
export function isControllerResponse(response: unknown): boolean {
  return getNestedField(response, 'planned') === true
}
