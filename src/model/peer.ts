// SPDX-License-Identifier: Apache-2.0
import type { Ip } from '../lib/ip.ts'
import type { BfdProfile } from './bfd-profile.ts'

/** A checked BGPPeer of either version, with its Secret, profile and nodes resolved. Null: the engine's default. */
export type Peer = Readonly<{
  name: string
  /** Peers that this one overlaps, because one replaces the other. Whoever names one of them means this one, too. */
  partners?: readonly string[]
  myAsn: number
  /** A fixed number, or any AS that is (not) ours. */
  remoteAs: number | 'internal' | 'external'
  localAsn: number | null
  /** Exactly one of address and interface (unnumbered) is set. */
  address: Ip | null
  interface: string | null
  sourceAddress: Ip | null
  port: number
  holdMs: number | null
  keepaliveMs: number | null
  connectMs: number | null
  routerId: Ip | null
  nodes: ReadonlySet<string>
  password: string | null
  bfdProfile: string | null
  /** The contents of that profile. */
  bfd: BfdProfile | null
  gracefulRestart: Readonly<{ restartMs: number }> | null
  ebgpMultiHop: boolean
  vrf: string | null
  dualStackAddressFamily: boolean
  passive: boolean
  ttlSecurityHops: number | null
}>

/** Whether the peer is in the AS that it sees us in (iBGP). */
export function isInternal({ remoteAs, localAsn, myAsn }: Peer): boolean {
  return remoteAs === 'internal' || remoteAs === (localAsn ?? myAsn)
}
