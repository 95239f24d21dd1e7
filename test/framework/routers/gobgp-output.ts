// SPDX-License-Identifier: Apache-2.0
/** Parses the JSON output of the GoBGP CLI that the tests need. */
import type { ReceivedRoute, RouterAddressFamily, RouterSessionState } from './router.ts'

/** A path attribute. `type` is its type code (RFC 4271 §4.3 and extensions), which determines the other fields. */
type Attribute = Readonly<{
  type: number
  value?: unknown
  as_paths?: readonly { asns: readonly number[] }[]
  nexthop?: string
  metric?: number
  communities?: readonly number[]
}>
type LargeCommunity = Readonly<{ ASN: number; LocalData1: number; LocalData2: number }>
type Path = Readonly<{ attrs: readonly Attribute[]; stale?: boolean; 'neighbor-ip'?: string }>

const ORIGINS = ['igp', 'egp', 'incomplete']
const ORIGIN = 1
const LOCAL_PREF = 5
const LARGE_COMMUNITY = 32
/** GoBGP's numeric code for the Established session state. */
const ESTABLISHED = 6
/** Address family identifier of IPv4. */
const AFI_IPV4 = 1
const STATES = ['unknown', 'idle', 'connect', 'active', 'opensent', 'openconfirm', 'established']

/** Parses the output of `gobgp neighbor ADDRESS adj-in -j`, the routes received from that neighbor. */
export function parseGobgpRoutes(text: string, peer: string): ReceivedRoute[] {
  // GoBGP prints plain text instead of JSON for an empty table.
  if (!text.startsWith('{')) return []
  const table: Readonly<Record<string, readonly Path[]>> = JSON.parse(text)
  return Object.entries(table).flatMap(([prefix, paths]) => paths.map((path) => buildRoute(prefix, path, peer)))
}

function buildRoute(prefix: string, { attrs, stale }: Path, peer: string): ReceivedRoute {
  const findAttribute = (wanted: number): Attribute | undefined => attrs.find(({ type }) => type === wanted)
  const localPref = findAttribute(LOCAL_PREF)
  const large = attrs.flatMap(({ type, value }) => (type === LARGE_COMMUNITY ? toLargeCommunities(value) : []))

  return {
    prefix,
    nextHops: attrs.flatMap(({ nexthop }) => (nexthop === undefined ? [] : [nexthop])),
    asPath: attrs.flatMap(({ as_paths = [] }) => as_paths.flatMap(({ asns }) => asns)),
    origin: ORIGINS[Number(findAttribute(ORIGIN)?.value ?? 0)] ?? '',
    med: attrs.find(({ metric }) => metric !== undefined)?.metric ?? null,
    localPref: localPref === undefined ? null : Number(localPref.value),
    communities: attrs.flatMap(({ communities = [] }) => communities.map(formatCommunity)),
    largeCommunities: large.map(({ ASN, LocalData1, LocalData2 }) => `${ASN}:${LocalData1}:${LocalData2}`),
    peer,
    stale: stale === true,
  }
}

/** Formats a 32-bit community as its two 16-bit halves, such as `64500:7`. */
function formatCommunity(community: number): string {
  return `${community >>> 16}:${community & 0xffff}`
}

function toLargeCommunities(value: unknown): readonly LargeCommunity[] {
  return Array.isArray(value) ? value : []
}

type Neighbor = Readonly<{
  state: Readonly<{ session_state?: number; messages?: { received?: { update?: number } } }>
  timers: Readonly<{ state?: Readonly<{ uptime?: Readonly<{ seconds?: number }> }> }>
  afi_safis?: readonly Readonly<{
    config: Readonly<{ family: Readonly<{ afi: number }> }>
    mp_graceful_restart?: Readonly<{ state?: Readonly<{ end_of_rib_received?: boolean }> }>
  }>[]
}>

/** Parses the output of `gobgp neighbor ADDRESS -j`. */
export function parseGobgpSession(text: string): RouterSessionState {
  const { state, timers, afi_safis = [] }: Neighbor = JSON.parse(text)
  const isUp = state.session_state === ESTABLISHED

  const ended = afi_safis.filter(({ mp_graceful_restart }) => mp_graceful_restart?.state?.end_of_rib_received === true)
  const endOfRib = ended.map(({ config }): RouterAddressFamily => (config.family.afi === AFI_IPV4 ? 'ipv4' : 'ipv6'))

  return {
    isUp,
    state: STATES[state.session_state ?? 0] ?? 'unknown',
    upSince: isUp ? String(timers.state?.uptime?.seconds) : '',
    endOfRib: isUp ? endOfRib : [],
    updates: state.messages?.received?.update ?? 0,
  }
}
