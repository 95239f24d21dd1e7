// SPDX-License-Identifier: Apache-2.0
/**
 * Translates a BGPPeer into this node's session configuration: the OPEN parameters and the transport to the peer.
 * Performs no I/O.
 */
import type { AddressFamily } from '../../../bgp/codec/message.ts'
import type { Config } from '../../../bgp/negotiate.ts'
import type { PeerReach, PeerSetup, Withheld } from '../../../bgp/peer-setup.ts'
import { formatIp } from '../../../lib/ip.ts'
import type { Link } from '../../../lib/net.ts'
import { NOT_LISTENING } from '../../../model/parse-peer.ts'
import type { Peer } from '../../../model/peer.ts'
import type { Leaving } from './leaving.ts'
import { hasAddress, linksFor } from './own-side.ts'

/** The node state, in addition to the BGPPeer, from which a BGP session is configured. */
export type SetupContext = Readonly<{
  node: string
  routerId: number
  links: readonly Link[]
  /** Link-local address of the router on the peer's interface; null if none has been discovered. */
  neighbour: string | null
  /** Whether BFD with this peer is up; null if it has no BFD profile. */
  bfdUp: boolean | null
  /** Whether the BFD profile requires BFD to be up before BGP connects. */
  strictStart: boolean
  /** Whether the speaker accepts incoming BGP connections (--bgp-listen). */
  listens: boolean
  /** The reason why this node must have no sessions; null if it may have them. */
  leaving: Leaving | null
}>

/** Default BGP hold time, as in MetalLB's native mode. */
const HOLD_MS = 90_000
/**
 * Base for the minimum TTL of GTSM (RFC 5082 §3): a packet sent with TTL 255 arrives over n hops with a TTL of at least
 * 256 - n.
 */
const MOST_TTL = 256

/** Builds the configuration of this node's BGP session with a peer. */
export function peerSetup(peer: Peer, around: SetupContext): PeerSetup {
  return { name: peer.name, config: configOf(peer, around), reach: reachOf(peer, around) }
}

/** Blocks dialing the peer if `conflicts` has a message for its session name. */
export function withhold(setup: PeerSetup, conflicts: ReadonlyMap<string, string>): PeerSetup {
  const message = conflicts.get(setup.name)
  return message === undefined ? setup : { ...setup, reach: without('bgpSessionConflict', message) }
}

function configOf(peer: Peer, { node, routerId }: SetupContext): Config {
  const { gracefulRestart } = peer
  const families = familiesOf(peer)
  return {
    localAsn: peer.localAsn ?? peer.myAsn,
    remoteAs: peer.remoteAs,
    routerId,
    holdMs: peer.holdMs ?? HOLD_MS,
    keepaliveMs: peer.keepaliveMs,
    connectMs: peer.connectMs,
    passive: peer.passive,
    families,
    ...(peer.address === null && !peer.dualStackAddressFamily && { isAnyFamilyEnough: true }),
    extendedNextHop: peer.address?.family !== 'ipv4' && families.includes('ipv4'),
    gracefulRestart: gracefulRestart && { restartSeconds: Math.round(gracefulRestart.restartMs / 1000) },
    hostname: node,
  }
}

function familiesOf({ address, dualStackAddressFamily }: Peer): readonly AddressFamily[] {
  return address === null || dualStackAddressFamily ? ['ipv4', 'ipv6'] : [address.family]
}

function reachOf(peer: Peer, around: SetupContext): PeerReach {
  const { sourceAddress, vrf, password, ttlSecurityHops } = peer
  if (around.leaving) return without('nodeLeaving', around.leaving.message)
  if (peer.passive && !around.listens) return without('notListening', NOT_LISTENING)
  if (sourceAddress && !hasAddress(sourceAddress, linksFor(peer, around.links)))
    return without('sourceAddressMissing', missing(peer, around))
  if (around.strictStart && around.bfdUp === false)
    return without('waitsForBfd', `its BFD profile ${peer.bfdProfile} has strictStart, and BFD is not up yet`)
  const place = placeOf(peer, around)
  if (typeof place !== 'string') return { dial: null, withheld: place }
  const dial = {
    to: { address: place, port: peer.port },
    ...(sourceAddress && { from: formatIp(sourceAddress) }),
    ...(vrf !== null && { device: vrf }),
    ...(password !== null && { md5: password }),
    ...(ttlSecurityHops !== null && { minTtl: MOST_TTL - ttlSecurityHops }),
  }
  return { dial, withheld: null }
}

/**
 * Returns the peer's address, or the zoned link-local address of the router for an unnumbered peer, or the reason why
 * it cannot be dialed.
 */
function placeOf({ address, interface: link }: Peer, { links, neighbour }: SetupContext): string | Withheld {
  if (address) return formatIp(address)
  const name = link ?? ''
  if (!links.some((one) => one.name === name))
    return { reason: 'interfaceMissing', message: `this node has no interface ${name}` }
  if (neighbour !== null) return `${neighbour}%${name}`
  return { reason: 'noNeighbour', message: `no router has been heard on interface ${name} yet` }
}

function missing({ sourceAddress }: Peer, { node }: SetupContext): string {
  return `node ${node} does not have the sourceAddress ${sourceAddress ? formatIp(sourceAddress) : ''}`
}

function without(reason: Withheld['reason'], message: string): PeerReach {
  return { dial: null, withheld: { reason, message } }
}
