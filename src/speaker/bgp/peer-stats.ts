// SPDX-License-Identifier: Apache-2.0
/**
 * Read-only view of a running speaker's BGP and BFD sessions, for the looking glass and the metrics. It is computed on
 * demand.
 */
import type { BfdSessionStatus } from '../../bfd/session-manager.ts'
import type { BgpPeerStatus } from '../../bgp/peer-config.ts'
import { getBgpPeerNameOfSession } from '../../bgp/peer-rename-tracker.ts'
import type { AdvertisedRoute, SuppressedRoute } from '../../bgp/rib.ts'
import { describeMissingCapabilities } from '../../bgp/session-status.ts'
import type { Peer } from '../../model/peer/peer.ts'

/** The BGPPeer fields that are displayed with its session. Excludes the password. */
export type BgpPeerDisplayConfig = Pick<
  Peer,
  | 'address'
  | 'interface'
  | 'dynamicAddress'
  | 'port'
  | 'vrf'
  | 'remoteAs'
  | 'bfdProfile'
  | 'passive'
  | 'ebgpMultiHop'
  | 'keepaliveMs'
  | 'connectMs'
>

/** Returns whether a BGP session is in the Established state. */
export function isEstablished({ session }: Readonly<{ session: Pick<BgpPeerStatus['session'], 'state'> }>): boolean {
  return session.state === 'Established'
}

/**
 * Describes the limitations that a session's state does not show: missing capabilities, and a peer on the node itself
 * whose own sessions with the routers are not checked. Returns '' if there are none.
 */
export function describeSessionLimits(view: BgpPeerStatus, { isLocal }: Pick<BgpPeerStats, 'isLocal'>): string {
  const limits = [describeMissingCapabilities(view.session)]
  if (isEstablished(view) && isLocal?.(view.name)) {
    limits.push('the peer is a BGP daemon on the node itself, and its sessions with the routers are not checked')
  }
  return limits.filter(Boolean).join('; ')
}

/**
 * Returns the sessions that represent the health of each BGPPeer. An unnumbered peer with several routers is
 * represented by its established sessions if it has any, because any host on the link can claim to be a router. Each
 * default gateway counts, because the node itself has chosen it.
 */
export function selectRepresentativeSessions({
  peers,
  configured,
}: Pick<BgpPeerStats, 'peers' | 'configured'>): readonly BgpPeerStatus[] {
  const all = [...peers()]
  const establishedPeers = new Set(all.filter(isEstablished).map(({ name }) => getBgpPeerNameOfSession(name)))

  return all.filter((view) => {
    if (configured(view.name)?.dynamicAddress) return true

    const peerName = getBgpPeerNameOfSession(view.name)
    // A BGPPeer without an established session is represented by its first session, which has the BGPPeer's name.
    return establishedPeers.has(peerName) ? isEstablished(view) : view.name === peerName
  })
}

/** Accessors for the current state of the speaker's BGP sessions, BFD sessions and routes. */
export type BgpPeerStats = Readonly<{
  node: string
  peers(): Iterable<BgpPeerStatus>
  /** Returns the BGPPeer of a session, with the address of its gateway if it is dynamic, or undefined if it was deleted. */
  configured(name: string): BgpPeerDisplayConfig | undefined
  /** Returns whether the peer is a daemon on this node. */
  isLocal?(name: string): boolean
  sent(name: string): Iterable<AdvertisedRoute>
  suppressed(name: string): Iterable<SuppressedRoute>
  /** Returns the messages about other daemons' sessions between the same addresses, by session name. */
  conflicts?(): ReadonlyMap<string, string>
  /** Returns the reason why the speaker cannot check for conflicting sessions, or null if it can. */
  conflictCheckFailure?(): string | null
  bfd(): Iterable<BfdSessionStatus>
  /** Returns the number of dropped BFD packets by reason. Absent without BFD. */
  bfdDropped?(): Readonly<Record<string, number>>
}>
