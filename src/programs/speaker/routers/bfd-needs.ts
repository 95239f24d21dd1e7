// SPDX-License-Identifier: Apache-2.0
/** Determines which BFD session a BGPPeer needs (RFC 5881, RFC 5883). Pure. */
import type { BfdNeed } from '../../../bfd/sessions.ts'
import { formatIp } from '../../../lib/ip.ts'
import type { KernelRoute, Link } from '../../../lib/net.ts'
import type { BfdProfile } from '../../../model/bfd-profile.ts'
import type { Peer } from '../../../model/peer.ts'
import { hasAddress, linksFor } from './own-side.ts'

/** FRR's defaults, which guides assume. */
const INTERVAL_MS = 300
const ECHO_MS = 50
const DETECT_MULT = 3
const MINIMUM_TTL = 254

export type Near = Readonly<{
  links: readonly Link[]
  /** The route to the peer's address; null if there is none. */
  route: KernelRoute | null
  /** Link-local address of the router on the peer's interface; null if none was heard. */
  neighbour: string | null
  /** The present need of this peer, if its session is Up or not yet taken for down; otherwise null. */
  live: BfdNeed | null
}>

/**
 * What a peer with a BFD profile needs: a session over one hop on the peer's link, or over several hops with
 * ebgpMultiHop or if the route to the peer has a gateway. Null while the peer's place is unknown, or if our own address for it is
 * missing. A session that is Up but has lost its link, our address or the router's advertisements stays unchanged: it
 * finds by itself that nothing comes through, and then ends the BGP session.
 */
export function bfdNeed(peer: Peer, profile: BfdProfile, near: Near): BfdNeed | null {
  const found = foundNeed(peer, profile, near)
  const { live } = near
  if (!live || !isOf(peer, live)) return found
  const isLost = found === null || (live.link !== null && found.link === null && !peer.ebgpMultiHop)
  return isLost ? { ...live, profile: profile.name, timers: timersOf(profile) } : found
}

/** Whether the configuration of the peer still fits this need. */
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
  // For several hops the kernel knows our address at the start of the route.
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
