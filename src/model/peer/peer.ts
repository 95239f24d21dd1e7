// SPDX-License-Identifier: Apache-2.0
import { formatIp, type Ip, type IpFamily } from '../../net/ip.ts'
import type { Selector } from '../label-selector.ts'
import type { BGPPeerSpec } from '../resources.generated.ts'
import type { BfdProfile } from './bfd-profile.ts'

/** Default BGP hold time, as in MetalLB's native mode. */
export const DEFAULT_HOLD_TIME_MS = 90_000

/**
 * A validated BGPPeer of either API version, with its Secret, BFDProfile and nodes resolved. A null field uses the BGP
 * engine's default.
 */
export type Peer = Readonly<{
  name: string
  /**
   * Names of the peers that this peer overlaps because one replaces the other. A reference to any of them also selects
   * this peer.
   */
  overlapsWith?: readonly string[]
  myAsn: number
  /** The peer's ASN, or `internal` for the local AS, or `external` for any other AS. */
  remoteAs: number | 'internal' | 'external'
  localAsn: number | null
  /**
   * In the model, exactly one of `address`, `interface` (BGP unnumbered) and `dynamicAddress` is set. For each gateway
   * that `dynamicAddress` finds, the speaker makes a copy that has an `address` too.
   */
  address: Ip | null
  interface: string | null
  dynamicAddress: NonNullable<BGPPeerSpec['dynamicAddress']> | null
  sourceAddress: Ip | null
  port: number
  holdMs: number | null
  keepaliveMs: number | null
  connectMs: number | null
  routerId: Ip | null
  nodes: ReadonlySet<string>
  /** The nodeSelectors, if there are any and no Node is known (see node-overlap.ts). */
  unresolvedSelectors?: readonly Selector[]
  password: string | null
  bfdProfile: string | null
  /** Settings of the BFDProfile that `bfdProfile` names. */
  bfd: BfdProfile | null
  gracefulRestart: Readonly<{ restartMs: number }> | null
  ebgpMultiHop: boolean
  vrf: string | null
  dualStackAddressFamily: boolean
  passive: boolean
  ttlSecurityHops: number | null
}>

/** Returns the IP family of the peer's address, whether it is configured or dynamic. Returns null if it is unnumbered. */
export function getPeerFamily({ address, dynamicAddress }: Peer): IpFamily | null {
  if (dynamicAddress === null) return address?.family ?? null
  return dynamicAddress === 'IPv4DefaultGateway' ? 'ipv4' : 'ipv6'
}

/** Returns the peer's address, or else its interface or the value of its `dynamicAddress`. */
export function formatPeerTarget(peer: Pick<Peer, 'address' | 'interface' | 'dynamicAddress'>): string {
  return peer.address ? formatIp(peer.address) : (peer.interface ?? peer.dynamicAddress ?? '')
}

/** Returns whether the session is iBGP, that is, whether the peer is in the AS that this speaker presents to it. */
export function isIbgpPeer({ remoteAs, localAsn, myAsn }: Peer): boolean {
  return remoteAs === 'internal' || remoteAs === (localAsn ?? myAsn)
}
