// SPDX-License-Identifier: Apache-2.0
/** Builds the BGP routes of one Service for one peer from the Service's BGPAdvertisements. */
import type { BgpRoute } from '../bgp/route.ts'
import type { BgpAdvertisement, BgpCommunity } from '../model/advertisement/advertisement.ts'
import { getPeerFamily, isIbgpPeer, type Peer } from '../model/peer/peer.ts'
import type { Ip, IpFamily } from '../net/ip.ts'
import { type Cidr, isSameCidr, maskIp } from '../net/prefix.ts'

/**
 * Input for building a Service's BGP routes on one node: its conflict-free advertisements and its addresses. `rank` is
 * this cluster's priority among several clusters that announce the addresses; if it is null or absent, the
 * advertisements set the attributes.
 */
export type ServiceRouteInput = Readonly<{ ads: readonly BgpAdvertisement[]; ips: readonly Ip[]; rank?: number | null }>

/**
 * Builds one BGP route for each prefix that an advertisement sends to the given peer, limited to the address families
 * of the session.
 */
export function buildPeerRoutes(peer: Peer, { ads, ips, rank = null }: ServiceRouteInput): BgpRoute[] {
  // Several advertisements can yield the same prefix, but a peer gets only one route for it. Group them by prefix.
  const groups: { prefix: Cidr; ads: BgpAdvertisement[] }[] = []
  for (const ip of ips) {
    if (!supportsFamily(peer, ip.family)) continue
    for (const ad of ads) {
      if (!doesAdvertisementTargetPeer(ad, peer)) continue
      const prefix = getAggregatePrefix(ip, ad)
      const group = groups.find((known) => isSameCidr(known.prefix, prefix))
      if (group) group.ads.push(ad)
      else groups.push({ prefix, ads: [ad] })
    }
  }

  const routes = groups.map((group) => buildMergedRoute(group.prefix, group.ads, peer))
  if (rank === null) return routes

  // Several clusters announce these addresses. This cluster's rank overrides the attributes of the advertisements.
  return routes.map((route) => ({ ...route, ...buildRankAttributes(rank, peer) }))
}

/** Reports whether a BGPAdvertisement applies to a peer. An advertisement without spec.peers applies to all peers. */
export function doesAdvertisementTargetPeer({ peers }: BgpAdvertisement, { name }: Peer): boolean {
  return peers.size === 0 || peers.has(name)
}

/**
 * Reports whether a BGP session carries an address family: the family of the peer's address, or both for
 * dualStackAddressFamily and unnumbered peers.
 */
export function supportsFamily(peer: Peer, family: IpFamily): boolean {
  return peer.dualStackAddressFamily || (getPeerFamily(peer) ?? family) === family
}

/** Returns the prefix that an advertisement announces for an address. */
export function getAggregatePrefix(ip: Ip, { aggregationLength, aggregationLengthV6 }: BgpAdvertisement): Cidr {
  const prefixBits = ip.family === 'ipv4' ? aggregationLength : aggregationLengthV6
  return { family: ip.family, first: maskIp(ip, prefixBits).bits, prefixBits }
}

/**
 * Merges the advertisements for one prefix into a route with all communities, the lowest MED and the longest prepend.
 * Their localPref values are equal, because otherwise the Service would not be announced (`hasLocalPrefConflict`).
 */
function buildMergedRoute(prefix: Cidr, ads: readonly BgpAdvertisement[], peer: Peer): BgpRoute {
  const meds = ads.flatMap(({ med }) => med ?? [])
  return {
    prefix,
    localPref: ads[0]?.localPref ?? null,
    ...mergeCommunities(ads.flatMap(({ communities }) => communities)),
    med: meds.length === 0 ? null : Math.min(...meds),
    // RFC 4271 §5.1.2: AS_PATH is not modified towards an internal peer.
    prepend: isIbgpPeer(peer) ? [] : selectAsPathPrepend(ads, peer),
  }
}

/** LOCAL_PREF of rank 0, which is the default that routers assume. */
const DEFAULT_LOCAL_PREF = 100

/**
 * Returns the LOCAL_PREF, MED and AS_PATH prepend that make routers in any AS prefer the cluster with the lowest rank.
 */
function buildRankAttributes(rank: number, peer: Peer): Pick<BgpRoute, 'localPref' | 'med' | 'prepend'> {
  const prepend = isIbgpPeer(peer) ? [] : Array.from({ length: rank }, () => getEffectiveLocalAsn(peer))
  return { localPref: DEFAULT_LOCAL_PREF - rank, med: rank, prepend }
}

/** Exceeds the number of autonomous systems between two racks, which is five in a Clos network with three tiers. */
const BACKUP_PREPEND_COUNT = 8

/** Returns a route with attributes that make routers use it only if they know no path to another node. */
export function buildBackupRoute(route: BgpRoute, peer: Peer): BgpRoute {
  if (isIbgpPeer(peer)) return { ...route, localPref: 0 }

  const added = Array.from({ length: BACKUP_PREPEND_COUNT }, () => getEffectiveLocalAsn(peer))
  return { ...route, prepend: [...added, ...route.prepend] }
}

/**
 * Returns the local AS number as the peer sees it. Prepending myASN instead of localASN could insert the peer's AS
 * number, and the peer would drop the route as a loop.
 */
function getEffectiveLocalAsn({ localAsn, myAsn }: Peer): number {
  return localAsn ?? myAsn
}

/** Splits communities into standard (RFC 1997) and large (RFC 8092) ones, each sorted and without duplicates. */
function mergeCommunities(all: readonly BgpCommunity[]): Pick<BgpRoute, 'communities' | 'largeCommunities'> {
  if (all.length === 0) return { communities: [], largeCommunities: [] }

  const standard = all.flatMap((item) => (item.type === 'standard' ? item.value : []))
  const large = all.filter((item) => item.type === 'large')
  large.sort((a, b) => a.global - b.global || a.local1 - b.local1 || a.local2 - b.local2)
  return {
    communities: [...new Set(standard)].toSorted((a, b) => a - b),
    largeCommunities: [...new Set(large.map(({ text }) => text))],
  }
}

/**
 * Returns the longest AS_PATH prepend of the advertisements. Ties go to the lower AS number, so that the order of
 * advertisements does not matter.
 */
function selectAsPathPrepend(ads: readonly BgpAdvertisement[], peer: Peer): readonly number[] {
  let best = { count: 0, asn: 0 }
  for (const { asPrepend } of ads) {
    if (!asPrepend) continue
    const { count } = asPrepend
    const asn = asPrepend.asn ?? getEffectiveLocalAsn(peer)
    if (count > best.count || (count === best.count && asn < best.asn)) best = { count, asn }
  }
  return Array.from({ length: best.count }, () => best.asn)
}
