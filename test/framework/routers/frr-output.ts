// SPDX-License-Identifier: Apache-2.0
/** Parses the JSON output of FRR's vtysh that the tests need. */
import { NO_SESSION, type ReceivedRoute, type RouterAddressFamily, type RouterSessionState } from './router.ts'

type Path = Readonly<{
  aspath?: { segments: readonly { list: readonly number[] }[] }
  origin: string
  metric?: number
  locPrf?: number
  stale?: boolean
  community?: { list: readonly string[] }
  largeCommunity?: { list: readonly string[] }
  nexthops: readonly { ip: string }[]
  peer: { peerId: string }
}>
/** FRR 8 lists the paths of a prefix after a header, and FRR 10 has them in a field of the header. */
type Destination = readonly (Path | { prefix: string })[] | Readonly<{ paths: readonly Path[] }>
type Table = Readonly<{ routes?: Readonly<Record<string, Destination>> }>

type Neighbor = Readonly<{
  bgpState: string
  bgpTimerUpEstablishedEpoch?: number
  connectionsEstablished?: number
  messageStats?: { updatesRecv?: number }
  gracefulRestartInfo?: { endOfRibRecv?: { ipv4Unicast?: boolean; ipv6Unicast?: boolean } }
}>

/** Well-known communities that the speaker may send and that FRR displays by name (RFC 1997, RFC 8326). */
const WELL_KNOWN: ReadonlyMap<string, string> = new Map([
  ['gracefulShutdown', '65535:0'],
  ['noExport', '65535:65281'],
  ['noAdvertise', '65535:65282'],
])

/** Parses the output of `show bgp FAMILY unicast json detail`. */
export function parseFrrRoutes(text: string): ReceivedRoute[] {
  const { routes = {} }: Table = JSON.parse(text)
  return Object.entries(routes).flatMap(([prefix, destination]) => {
    const entries = 'paths' in destination ? destination.paths : destination
    return entries.flatMap((entry) => ('peer' in entry ? [buildRoute(prefix, entry)] : []))
  })
}

function buildRoute(prefix: string, path: Path): ReceivedRoute {
  return {
    prefix,
    nextHops: path.nexthops.map(({ ip }) => ip),
    asPath: path.aspath?.segments.flatMap(({ list }) => list) ?? [],
    origin: path.origin.toLowerCase(),
    med: path.metric ?? null,
    localPref: path.locPrf ?? null,
    communities: path.community?.list.map((name) => WELL_KNOWN.get(name) ?? name) ?? [],
    largeCommunities: path.largeCommunity?.list ?? [],
    peer: path.peer.peerId,
    stale: path.stale === true,
  }
}

/** Parses the output of `show bgp neighbors ADDRESS json`. */
export function parseFrrSession(text: string, address: string): RouterSessionState {
  const neighbors: Readonly<Record<string, Neighbor>> = JSON.parse(text)
  const neighbor = neighbors[address]
  if (neighbor === undefined) return NO_SESSION

  const { bgpState, connectionsEstablished = 0, gracefulRestartInfo, messageStats } = neighbor
  const isUp = bgpState === 'Established'

  const { ipv4Unicast, ipv6Unicast } = gracefulRestartInfo?.endOfRibRecv ?? {}
  const endOfRib: RouterAddressFamily[] = []
  if (ipv4Unicast === true) endOfRib.push('ipv4')
  if (ipv6Unicast === true) endOfRib.push('ipv6')

  return {
    isUp,
    state: bgpState,
    upSince: isUp ? `session ${connectionsEstablished}` : '',
    endOfRib: isUp ? endOfRib : [],
    updates: messageStats?.updatesRecv ?? 0,
  }
}
