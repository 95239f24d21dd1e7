// SPDX-License-Identifier: Apache-2.0
/**
 * Builds the path attributes that a BGP session advertises for a route (RFC 4271 §5.1), or determines why the route is
 * suppressed.
 */
import type { Ip } from '../net/ip.ts'
import type { AddressFamily, AsPathSegment, CodecOptions, PathAttributes } from './codec/message-types.ts'
import { canAttributesFitInUpdate } from './codec/update-encode.ts'
import type { BgpPath } from './route.ts'

/** Properties of an established BGP session that affect the routes it advertises. */
export type OutboundSessionParams = Readonly<{
  /** Local AS number as seen by the peer: the BGPPeer's localASN if set, otherwise myASN. */
  asn: number
  /** Address family of the session's TCP connection. */
  transport: AddressFamily
  localAddresses: NextHopAddresses
  /** Negotiated codec options. They also indicate whether the peer is in the local AS (iBGP). */
  codecOptions: CodecOptions
  /** True while this node is being drained, so that peers should prefer other routes (graceful shutdown, RFC 8326). */
  draining: boolean
}>

/**
 * Local addresses that a BGP session can advertise as next hops. A field is null if the session has no address of that
 * family.
 */
export type NextHopAddresses = Readonly<{
  ipv4: Ip | null
  ipv6: Ip | null
  /** IPv6 link-local address, or null unless the peer is on the same link (RFC 2545 §3). */
  linkLocal: Ip | null
}>

/**
 * Path attributes and next hops as advertised to one peer. Two values have the same `key` exactly if the peer receives
 * identical attributes for both.
 */
export type OutboundAttributes = Readonly<{
  key: string
  family: AddressFamily
  attributes: PathAttributes
  nextHops: readonly Ip[]
}>

/**
 * Reason why a route is not advertised to a BGP peer: no established session, family not negotiated, no local next hop
 * address, or attributes too long for one UPDATE.
 */
export type RouteSuppressionReason = 'notEstablished' | 'familyNotNegotiated' | 'noNextHop' | 'attributesTooLong'

/** The well-known GRACEFUL_SHUTDOWN community, 65535:0 (RFC 8326 §5). */
const GRACEFUL_SHUTDOWN = 0xffff_0000
/** Conventional LOCAL_PREF that routers assume, and other BGP speakers send, if none is configured. */
const DEFAULT_LOCAL_PREF = 100

/**
 * Returns the attributes and next hops that a BGP session advertises for prefixes of `family` with the given path, or
 * the reason why they are suppressed.
 */
export function buildOutboundAttributes(
  path: BgpPath,
  family: AddressFamily,
  egress: OutboundSessionParams,
): OutboundAttributes | RouteSuppressionReason {
  if (!egress.codecOptions.families.has(family)) return 'familyNotNegotiated'
  const nextHops = selectNextHops(family, egress)
  if (nextHops.length === 0) return 'noNextHop'

  const attributes: PathAttributes = {
    origin: 'igp',
    asPath: buildAsPath(path, egress),
    ...(path.med === null ? {} : { med: path.med }),
    // RFC 4271 §5.1.5: LOCAL_PREF is never sent to external peers.
    ...(egress.codecOptions.internal ? { localPref: selectLocalPref(path, egress) } : {}),
    ...buildCommunities(path, egress),
  }

  if (!canAttributesFitInUpdate({ family, nextHops }, attributes, egress.codecOptions)) return 'attributesTooLong'
  return { key: formatAttributesKey(attributes, nextHops, family), family, attributes, nextHops }
}

/** Reports whether a BGP session has negotiated an address family, and has a next hop for it. */
export function canSendFamily(family: AddressFamily, egress: OutboundSessionParams): boolean {
  return egress.codecOptions.families.has(family) && selectNextHops(family, egress).length > 0
}

/**
 * Builds the AS_PATH of a locally originated route (RFC 4271 §5.1.2): empty for iBGP, and the local AS number plus any
 * prepends for eBGP. With localASN the peer sees only that number and not myASN.
 */
function buildAsPath({ prepend }: BgpPath, { asn, codecOptions }: OutboundSessionParams): readonly AsPathSegment[] {
  return codecOptions.internal ? [] : [{ type: 'sequence', asns: [asn, ...prepend] }]
}

function selectLocalPref({ localPref }: BgpPath, { draining }: OutboundSessionParams): number {
  // RFC 8326 §4: the lowest preference, for peers that ignore communities.
  return draining ? 0 : (localPref ?? DEFAULT_LOCAL_PREF)
}

function buildCommunities(
  path: BgpPath,
  { draining }: OutboundSessionParams,
): Pick<PathAttributes, 'communities' | 'largeCommunities'> {
  const { largeCommunities } = path
  const addGracefulShutdown = draining && !path.communities.includes(GRACEFUL_SHUTDOWN)
  const communities = addGracefulShutdown
    ? [...path.communities, GRACEFUL_SHUTDOWN].toSorted((a, b) => a - b)
    : path.communities

  return {
    ...(communities.length === 0 ? {} : { communities }),
    ...(largeCommunities.length === 0 ? {} : { largeCommunities }),
  }
}

/**
 * Selects the local addresses to advertise as next hops for an address family. IPv4 routes on an IPv6 session get an
 * IPv6 next hop if the peer accepts one (RFC 8950), because the session proves only that the peer can reach our IPv6
 * address.
 */
function selectNextHops(
  family: AddressFamily,
  { localAddresses, transport, codecOptions }: OutboundSessionParams,
): readonly Ip[] {
  const overIpv6 = family === 'ipv4' && transport === 'ipv6' && codecOptions.extendedNextHop.has('ipv4')
  const ipv6NextHops = [localAddresses.ipv6, localAddresses.linkLocal].filter((ip) => ip !== null)

  if (family === 'ipv6' || (overIpv6 && ipv6NextHops.length > 0)) return ipv6NextHops
  return localAddresses.ipv4 === null ? [] : [localAddresses.ipv4]
}

function formatAttributesKey(attributes: PathAttributes, nextHops: readonly Ip[], family: AddressFamily): string {
  const { asPath = [], localPref, med, communities = [], largeCommunities = [] } = attributes
  const asns = asPath.flatMap((segment) => segment.asns)
  const hops = nextHops.map(({ bits }) => bits.toString(16))
  const lists = [asns, communities, largeCommunities, hops].map((list) => list.join(' '))

  return [family, localPref ?? '', med ?? '', nextHops[0]?.family ?? '', ...lists].join('|')
}
