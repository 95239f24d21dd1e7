// SPDX-License-Identifier: Apache-2.0
/** What the looking glass and the metrics read of a running speaker. It is computed on demand, not stored. */
import type { BfdView } from '../../../bfd/sessions.ts'
import type { PeerView } from '../../../bgp/peer-setup.ts'
import type { HeldRoute, SentRoute } from '../../../bgp/rib.ts'
import { bgpPeerOf } from '../../../bgp/rib-keys.ts'
import type { Peer } from '../../../model/peer.ts'

/** The fields of a BGPPeer that people want to see beside its session. The password is not among them. */
export type ConfiguredPeer = Pick<
  Peer,
  'address' | 'interface' | 'port' | 'vrf' | 'remoteAs' | 'bfdProfile' | 'passive' | 'ebgpMultiHop'
>

/** Whether the session carries routes. */
export function isEstablished({ session }: Readonly<{ session: Pick<PeerView['session'], 'state'> }>): boolean {
  return session.state === 'Established'
}

/**
 * The sessions by which BGPPeers are judged. One with several routers on its interface is judged by the sessions that
 * are up, because any host there can say that it is a router.
 */
export function perBgpPeer(views: Iterable<PeerView>): readonly PeerView[] {
  const all = [...views]
  const up = new Set(all.filter(isEstablished).map(({ name }) => bgpPeerOf(name)))
  return all.filter((view) => (up.has(bgpPeerOf(view.name)) ? isEstablished(view) : view.name === bgpPeerOf(view.name)))
}

export type PeerReadings = Readonly<{
  node: string
  peers(): Iterable<PeerView>
  /** The BGPPeer of this name; undefined if it is gone. */
  configured(name: string): ConfiguredPeer | undefined
  sent(name: string): Iterable<SentRoute>
  held(name: string): Iterable<HeldRoute>
  /** By the name of a session: the message about another daemon's session between the same addresses. */
  conflicts?(): ReadonlyMap<string, string>
  /** Why the speaker cannot check for such sessions; null if it can. */
  conflictCheckFailure?(): string | null
  bfd(): Iterable<BfdView>
  /** Ignored BFD packets, by reason; absent without BFD. */
  bfdDropped?(): Readonly<Record<string, number>>
}>
