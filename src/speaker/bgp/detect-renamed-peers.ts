// SPDX-License-Identifier: Apache-2.0
/**
 * Identifies BGPPeers by their endpoints, to detect renamed and readdressed peers between two configurations. Performs
 * no I/O.
 */

import { formatPeerTarget, type Peer } from '../../model/peer/peer.ts'
import { describePeerEndpoint } from '../../model/peer/peer-conflicts.ts'
import { formatIp } from '../../net/ip.ts'

/**
 * Pairs each removed BGPPeer of a node with an added BGPPeer that leads to the same router, and returns their names.
 * Such a pair arises when a BGPPeer is replaced by one with another name. The reverse pair arises if the replacement is
 * deleted and the original, which still exists, comes back into use.
 */
export function findRenamedPeers(
  before: readonly Peer[],
  after: readonly Peer[],
): readonly Readonly<{ from: string; to: string }>[] {
  const removed = subtractByName(before, after)
  const added = subtractByName(after, before)
  const removedNamesByEndpoint = new Map(removed.map((peer) => [describePeerEndpoint(peer), peer.name]))

  return added.flatMap((peer) => {
    const from = removedNamesByEndpoint.get(describePeerEndpoint(peer))
    return from === undefined ? [] : { from, to: peer.name }
  })
}

/** Returns the peers whose names are not among `others`. */
function subtractByName(peers: readonly Peer[], others: readonly Peer[]): readonly Peer[] {
  const names = new Set(others.map(({ name }) => name))
  return peers.filter(({ name }) => !names.has(name))
}

/** Returns whether a session's address, interface or source address has changed. */
export function hasPeerEndpointChanged(before: Peer, after: Peer): boolean {
  return before.name === after.name && formatEndpointKey(before) !== formatEndpointKey(after)
}

function formatEndpointKey(peer: Peer): string {
  return `${formatPeerTarget(peer)} ${peer.sourceAddress && formatIp(peer.sourceAddress)}`
}

/** Formats a peer as `address:port` or `interface:port`, like the peer label of MetalLB's metrics. */
export function formatPeerAddress(peer: Peer): string {
  return `${formatPeerTarget(peer)}:${peer.port}`
}
