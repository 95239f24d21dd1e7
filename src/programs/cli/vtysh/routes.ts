// SPDX-License-Identifier: Apache-2.0
/**
 * Implements the vtysh command `show ip bgp`, which lists the routes advertised to peers or, on a controller, the
 * planned routes of all nodes.
 */
import { fieldAt, listAt, textAt } from '../../../lib/unchecked.ts'
import { columns } from '../../daemon/text-table.ts'
import { countAt, neighbourOf, wordAt, wordsAt } from '../peers/document.ts'
import { count } from '../sections.ts'

export const FAMILIES = ['ipv4', 'ipv6'] as const
export type FamilyName = (typeof FAMILIES)[number]

const NOTHING_USED = 'Routes as peers were told them; of what they tell, nothing is used.'
const PLANNED =
  'These routes come from the plan of the controller: what each node is to announce where an endpoint stands behind the\n' +
  'Service there. What was really sent the speaker of a node says: ask vtysh in its container, or metallb peers.'

const COLUMNS = {
  Network: (route: unknown) => textAt(route, 'prefix'),
  'Next Hop': (route: unknown) => wordsAt(route, 'nextHops') || (textAt(route, 'node') && 'the node'),
  Metric: (route: unknown) => wordAt(route, 'med'),
  LocPrf: (route: unknown) => wordAt(route, 'localPref'),
  Path: (route: unknown) => `${textAt(route, 'asPath')} i`.trim(),
  Communities: (route: unknown) =>
    [wordsAt(route, 'communities'), wordsAt(route, 'largeCommunities')].filter((text) => text !== '').join(', '),
}

/**
 * Renders `show ip bgp` as a human-readable table. A route that was sent to several peers with identical attributes is
 * shown once.
 */
export function routesText(document: unknown, family: FamilyName | null): string {
  const planned = isPlan(document)
  const groups = Map.groupBy(routesOf(document, family), (route) =>
    JSON.stringify([textAt(route, 'node'), ...Object.values(COLUMNS).map((cell) => cell(route))]),
  )
  const peers = new Map(
    [...groups.values()].map((alike) => [
      alike[0],
      [...new Set(alike.map((route) => textAt(route, 'peer')))].join(', '),
    ]),
  )
  const table = columns([...peers.keys()], {
    ...COLUMNS,
    ...(planned && { Node: (route: unknown) => textAt(route, 'node') }),
    'Told to': (route) => peers.get(route) ?? '',
  })
  return `${planned ? PLANNED : NOTHING_USED}\n\n${peers.size === 0 ? '' : `${table}\n`}${count(peers.size, 'route')}\n`
}

/**
 * Builds the output of `show ip bgp json` with FRR's field names: routes by prefix, with one entry per peer. Planned
 * routes are marked as such and include their node.
 */
export function routesJson(document: unknown, family: FamilyName | null): unknown {
  const routes = Map.groupBy(routesOf(document, family), (route) => textAt(route, 'prefix'))
  return {
    vrfName: 'default',
    planned: isPlan(document) || undefined,
    ...ownFields(document, 'routerId'),
    routes: Object.fromEntries([...routes].map(([prefix, all]) => [prefix, all.map(routeJson)])),
  }
}

function ownFields(document: unknown, idName: 'routerId' | 'bgpLocalRouterId'): object {
  const [peer] = listAt(document, 'peers')
  const own = peer === undefined ? {} : { [idName]: textAt(peer, 'routerId'), localAS: countAt(peer, 'localAsn') }
  return { ...own, defaultLocPrf: 100 }
}

/** Selects advertised routes by BGP peer and address family. A null `family` selects both IPv4 and IPv6. */
export type Told = Readonly<{ peers: readonly unknown[]; family: FamilyName | null }>

/** Builds the output of `show bgp neighbors NEIGHBOR advertised-routes json` with FRR's field names. */
export function advertisedJson(document: unknown, told: Told): unknown {
  const routes = advertised(document, told)
  return {
    ...ownFields(document, 'bgpLocalRouterId'),
    advertisedRoutes: Object.fromEntries(routes.map((route) => [textAt(route, 'prefix'), advertisedRoute(route)])),
    totalPrefixCounter: routes.length,
  }
}

/** Renders `show bgp neighbors NEIGHBOR advertised-routes` as a human-readable table. */
export function advertisedText(document: unknown, told: Told): string {
  const routes = advertised(document, told)
  const to = told.peers.map(neighbourOf).join(', ')
  return `Routes told to ${to}\n\n${columns(routes, COLUMNS)}\n${routes.length} routes\n`
}

function advertised(document: unknown, { peers, family }: Told): readonly unknown[] {
  const names = new Set(peers.map((peer) => textAt(peer, 'name')))
  return routesOf(document, family).filter((route) => names.has(textAt(route, 'peer')))
}

function routeJson(route: unknown): unknown {
  const { addrPrefix, ...common } = commonFields(route)
  const nexthops = listAt(route, 'nextHops').map((ip) => {
    const afi = familyOf(String(ip))
    return { ip, afi, scope: afi === 'ipv6' ? scopeOf(String(ip)) : undefined, used: true }
  })
  return {
    valid: true,
    bestpath: true,
    prefix: addrPrefix,
    ...common,
    origin: textAt(route, 'origin').toUpperCase(),
    community: communityField(listAt(route, 'communities')),
    largeCommunity: communityField(listAt(route, 'largeCommunities')),
    nexthops,
    ...(textAt(route, 'node') !== '' && { node: textAt(route, 'node'), peer: textAt(route, 'peer') }),
  }
}

function advertisedRoute(route: unknown): unknown {
  const nextHops = listAt(route, 'nextHops')
  const global = nextHops.find((ip) => scopeOf(String(ip)) === 'global')
  const name = familyOf(textAt(route, 'prefix')) === 'ipv4' ? 'nextHop' : 'nextHopGlobal'
  return { ...commonFields(route), [name]: global ?? nextHops[0], bgpOriginCode: 'i' }
}

/** Returns the FRR JSON fields common to all route formats. Undefined fields are omitted during serialization. */
function commonFields(route: unknown): Readonly<{ addrPrefix: string }> {
  const network = textAt(route, 'prefix')
  const [addrPrefix = '', length = ''] = network.split('/')
  const [metric, locPrf] = [fieldAt(route, 'med') ?? undefined, fieldAt(route, 'localPref') ?? undefined]
  const fields = { addrPrefix, prefixLen: Number(length), network, metric, locPrf, path: textAt(route, 'asPath') }
  return fields
}

function communityField(list: readonly unknown[]): object | undefined {
  return list.length === 0 ? undefined : { string: list.join(' '), list }
}

function familyOf(address: string): FamilyName {
  return address.includes(':') ? 'ipv6' : 'ipv4'
}

function scopeOf(ip: string): 'global' | 'link-local' {
  return ip.startsWith('fe80:') ? 'link-local' : 'global'
}

function routesOf(document: unknown, family: FamilyName | null): readonly unknown[] {
  return listAt(document, 'routes').filter((route) => family === null || familyOf(textAt(route, 'prefix')) === family)
}

/** Groups the routes of a `peers` response by address family and peer name, with keys such as `ipv4 tor-a`. */
export function routesByPeer(document: unknown): ReadonlyMap<string, readonly unknown[]> {
  return Map.groupBy(listAt(document, 'routes'), (route) => {
    return `${familyOf(textAt(route, 'prefix'))} ${textAt(route, 'peer')}`
  })
}

/** Returns true if the `peers` response comes from a controller, which has planned routes but no BGP sessions. */
export function isPlan(document: unknown): boolean {
  return fieldAt(document, 'planned') === true
}
