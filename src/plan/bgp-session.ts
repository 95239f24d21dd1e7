// SPDX-License-Identifier: Apache-2.0
/** Translates a BGPPeer into the OPEN parameters and the socket options of a node's session. */

import type { BgpSessionConfig } from '../bgp/capability-negotiation.ts'
import type { AddressFamily } from '../bgp/codec/message-types.ts'
import type { BgpDialOptions } from '../bgp/peer-config.ts'
import { DEFAULT_HOLD_TIME_MS, getPeerFamily, type Peer } from '../model/peer/peer.ts'
import { formatIp } from '../net/ip.ts'

/**
 * Base for the minimum TTL of GTSM (RFC 5082 §3): a packet sent with TTL 255 arrives over n hops with a TTL of at least
 * 256 - n.
 */
const GTSM_TTL_BASE = 256

/** Builds the parameters of a node's session with a peer. */
export function buildSessionConfig(
  peer: Peer,
  { node, routerId }: Readonly<{ node: string; routerId: number }>,
): BgpSessionConfig {
  const { gracefulRestart } = peer
  const family = getPeerFamily(peer)
  const families: readonly AddressFamily[] =
    family === null || peer.dualStackAddressFamily ? ['ipv4', 'ipv6'] : [family]

  // An unnumbered peer is offered both families by default, but needs both only if the BGPPeer asks for dual stack.
  const isUnnumbered = family === null
  const isAnyFamilyEnough = isUnnumbered && !peer.dualStackAddressFamily

  // IPv4 routes over an IPv6 session may need IPv6 next hops (RFC 8950).
  const isIpv6Session = family !== 'ipv4'

  return {
    localAsn: peer.localAsn ?? peer.myAsn,
    remoteAs: peer.remoteAs,
    routerId,
    holdMs: peer.holdMs ?? DEFAULT_HOLD_TIME_MS,
    keepaliveMs: peer.keepaliveMs,
    connectMs: peer.connectMs,
    passive: peer.passive,
    families,
    ...(isAnyFamilyEnough && { isAnyFamilyEnough }),
    extendedNextHop: isIpv6Session && families.includes('ipv4'),
    gracefulRestart: gracefulRestart && { restartSeconds: Math.round(gracefulRestart.restartMs / 1000) },
    hostname: node,
  }
}

/** Builds the socket options for connecting to a peer at `address`. */
export function buildDialOptions(
  { port, sourceAddress, vrf, password, ttlSecurityHops }: Peer,
  address: string,
): BgpDialOptions {
  return {
    to: { address, port },
    ...(sourceAddress && { from: formatIp(sourceAddress) }),
    ...(vrf !== null && { device: vrf }),
    ...(password !== null && { md5: password }),
    ...(ttlSecurityHops !== null && { minTtl: GTSM_TTL_BASE - ttlSecurityHops }),
  }
}
