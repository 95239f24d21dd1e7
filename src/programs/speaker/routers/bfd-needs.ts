// SPDX-License-Identifier: Apache-2.0
/**
 * Derives the BFD session configuration for a BGPPeer: single-hop (RFC 5881) or multihop (RFC 5883). Performs no I/O.
 */
import type { BfdNeed } from '../../../bfd/sessions.ts'
import { formatIp } from '../../../lib/ip.ts'
import type { KernelRoute, Link } from '../../../lib/net.ts'
import type { BfdProfile } from '../../../model/bfd-profile.ts'
import type { Peer } from '../../../model/peer.ts'
import { hasAddress, linksFor } from './own-side.ts'

/** Default BFD interval. The defaults in this file match FRR's, which the guides assume. */
const INTERVAL_MS = 300
const ECHO_MS = 50
const DETECT_MULT = 3
const MINIMUM_TTL = 254

/** The local interfaces, route and current session from which a BGP peer's BFD session is configured. */
export type Near = Readonly<{
  links: readonly Link[]
  /** The route to the peer's address; null if there is none. */
  route: KernelRoute | null
  /** Link-local address of the router on the peer's interface; null if none has been discovered. */
  neighbour: string | null
  /** The peer's current BFD configuration if its session is Up or has not yet been declared down; otherwise null. */
  live: BfdNeed | null
}>

/**
 * Returns the BFD session configuration for a peer with a BFD profile: single-hop on the peer's link, or multihop if
 * ebgpMultiHop is set or the route to the peer has a gateway. Returns null if the peer's address is not yet known or
 * the local address is missing. A session that is Up but has lost its link, local address or router advertisements is
 * left unchanged, so that BFD itself detects the failure and ends the BGP session.
 */
export function bfdNeed(peer: Peer, profile: BfdProfile, near: Near): BfdNeed | null {
  const found = foundNeed(peer, profile, near)
  const { live } = near
  if (!live || !isOf(peer, live)) return found
  const isLost = found === null || (live.link !== null && found.link === null && !peer.ebgpMultiHop)
  return isLost ? { ...live, profile: profile.name, timers: timersOf(profile) } : found
}

/** Returns whether a running BFD session still matches the peer's configuration. */
function isOf({ address, interface: link, sourceAddress, vrf }: Peer, live: BfdNeed): boolean {
  if (live.device !== vrf) return false
  if (link !== null) return live.link === link
  if (sourceAddress && formatIp(sourceAddress) !== live.local) return false
  return address !== null && formatIp(address) === live.address
}

function foundNeed(peer: Peer, profile: BfdProfile, { links: all, neighbour, route }: Near): BfdNeed | null {
  const links = linksFor(peer, all)
  const shared = { name: peer.name, device: peer.vrf, profile: profile.name, timers: timersOf(profile) }
  if (peer.interface !== null) {
    const link = links.find(({ name }) => name === peer.interface)
    if (neighbour === null || !link?.linkLocal) return null
    return { ...shared, address: neighbour, local: link.linkLocal, link: link.name }
  }
  const { address, sourceAddress } = peer
  if (!address || (sourceAddress && !hasAddress(sourceAddress, links))) return null
  const near = route?.isOnLink && !peer.ebgpMultiHop ? route : null
  const own = sourceAddress ? formatIp(sourceAddress) : near?.source
  // For a multihop session, the kernel chooses the source address from the route.
  const local = own ?? (address.family === 'ipv4' ? '0.0.0.0' : '::')
  return { ...shared, address: formatIp(address), local, link: near?.link ?? null }
}

function timersOf(profile: BfdProfile): BfdNeed['timers'] {
  const { transmitMs, receiveMs, detectMultiplier, echoMode, echoMs, passiveMode, minimumTtl } = profile
  return {
    transmitMs: transmitMs ?? INTERVAL_MS,
    receiveMs: receiveMs ?? INTERVAL_MS,
    detectMult: detectMultiplier ?? DETECT_MULT,
    echoMs: echoMode ? (echoMs ?? ECHO_MS) : null,
    passive: passiveMode,
    minTtl: minimumTtl ?? MINIMUM_TTL,
  }
}
