// SPDX-License-Identifier: Apache-2.0
/**
 * Identifies BGPPeers by their endpoints, to detect renamed and readdressed peers between two configurations. Performs
 * no I/O.
 */
import { formatIp } from '../../../lib/ip.ts'
import type { Peer } from '../../../model/peer.ts'
import { describePlace } from '../../../model/peer-conflicts.ts'

/**
 * Pairs each removed BGPPeer of a node with an added one that leads to the same router. This happens when a new BGPPeer
 * replaces an old one, and also when the new one is deleted while the old one still exists.
 */
export function renamedPeers(
  before: readonly Peer[],
  after: readonly Peer[],
): readonly Readonly<{ from: string; to: string }>[] {
  const gone = new Map(onlyIn(before, after).map((peer) => [describePlace(peer), peer.name]))
  return onlyIn(after, before).flatMap((peer) => {
    const from = gone.get(describePlace(peer))
    return from === undefined ? [] : { from, to: peer.name }
  })
}

function onlyIn(peers: readonly Peer[], others: readonly Peer[]): readonly Peer[] {
  const names = new Set(others.map(({ name }) => name))
  return peers.filter(({ name }) => !names.has(name))
}

/** Returns whether a BGPPeer's address, interface or source address has changed. */
export function isMoved(before: Peer, after: Peer): boolean {
  return before.name === after.name && placeOf(before) !== placeOf(after)
}

function placeOf({ address, interface: link, sourceAddress }: Peer): string {
  return [address && formatIp(address), sourceAddress && formatIp(sourceAddress), link].join(' ')
}

/** Formats a peer as `address:port` or `interface:port`, like the peer label of MetalLB's metrics. */
export function addressOf({ address, interface: link, port }: Peer): string {
  return `${address ? formatIp(address) : link}:${port}`
}
