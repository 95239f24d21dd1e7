// SPDX-License-Identifier: Apache-2.0
/** Where BGPPeers lead, and how that changes from one configuration to the next. Pure. */
import { formatIp } from '../../../lib/ip.ts'
import type { Peer } from '../../../model/peer.ts'
import { describePlace } from '../../../model/peer-conflicts.ts'

/**
 * The BGPPeers of a node that have gone, each with the new one that leads to the same router. That happens when a new
 * BGPPeer replaces an old one, and also when the new one is deleted again while the old one is still there.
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

/** Whether the peer is reached at, or from, another place. */
export function isMoved(before: Peer, after: Peer): boolean {
  return before.name === after.name && placeOf(before) !== placeOf(after)
}

function placeOf({ address, interface: link, sourceAddress }: Peer): string {
  return [address && formatIp(address), sourceAddress && formatIp(sourceAddress), link].join(' ')
}

/** The peer as MetalLB's metrics name it. */
export function addressOf({ address, interface: link, port }: Peer): string {
  return `${address ? formatIp(address) : link}:${port}`
}
