// SPDX-License-Identifier: Apache-2.0
/** Queries and filters the `peers` response of a daemon. */

import { findClosestMatch } from '../../lib/did-you-mean.ts'
import { asRecord, type UnstructuredObject } from '../../lib/unstructured.ts'
import type { LocalDaemonAddress } from '../../server/admin-socket-client.ts'
import { type PeerEntry, type PeersResponse, parsePeersResponse } from '../../server/peers-schema.ts'
import { queryDaemon } from '../daemon-client.ts'

/**
 * Queries a local daemon's BGP peers, limited to the fields in `only` if any are given. Throws an OperationalError with
 * code `noDaemon` if the daemon does not respond, or `refused` if the response is an error or invalid.
 */
export async function queryPeers(daemon: LocalDaemonAddress, only: readonly string[] = []): Promise<unknown> {
  return await queryDaemon(daemon, 'peers', only.length === 0 ? {} : { only: only.join() })
}

/** Returns true if the peer's BGP session is in the Established state. */
export function isEstablished(peer: PeerEntry): boolean {
  return peer.state === 'Established'
}

/** Returns the interface name of an unnumbered BGP peer, or else its address. Returns '' if it has neither. */
export function getNeighborAddressOrInterface(peer: PeerEntry): string {
  return peer.interface || (peer.address ?? '')
}

/** Returns the AS number that the BGP peer sent, or the configured one if it is not known yet. */
export function getPeerAsn(peer: PeerEntry): string {
  return String(peer.peerAsn ?? peer.expectedAsn ?? '')
}

/**
 * Filters a `peers` response down to the session, BFD state and routes of the named peer. Returns null if there is no
 * such peer. The result is not parsed, so that `-o json` prints every field that the daemon sent, in the same order.
 */
export function filterResponseByPeer(response: unknown, name: string): UnstructuredObject | null {
  const { peers, bfd, routes, suppressedRoutes } = parsePeersResponse(response)
  if (!peers.some((peer) => peer.name === name)) return null

  // The parsed lists have the same order as the raw ones. An item is tested in its parsed form, and the raw item at the
  // same index is kept.
  const raw = asRecord(response)
  const filterList = (field: keyof PeersResponse, matches: (index: number) => boolean | undefined) => {
    const list = raw[field]
    return Array.isArray(list) ? list.filter((_, index) => matches(index)) : []
  }

  return {
    ...raw,
    peers: filterList('peers', (index) => peers[index]?.name === name),
    bfd: filterList('bfd', (index) => bfd[index]?.peers.includes(name)),
    routes: filterList('routes', (index) => routes[index]?.peer === name),
    suppressedRoutes: filterList('suppressedRoutes', (index) => suppressedRoutes[index]?.peer === name),
  }
}

/** Formats the error for an unknown BGP peer name, with the closest match or else the names of all peers. */
export function formatUnknownPeerError(response: unknown, name: string): string {
  const names = parsePeersResponse(response).peers.map((peer) => peer.name)
  const notFound = `BGP peer ${JSON.stringify(name)} not found on this node`
  if (names.length === 0) return `${notFound}: no BGPPeer selects this node`

  const suggestion = findClosestMatch(name, names)
  const hint = suggestion === undefined ? `available peers: ${names.join(', ')}` : `did you mean ${suggestion}?`
  return `${notFound}; ${hint}`
}
