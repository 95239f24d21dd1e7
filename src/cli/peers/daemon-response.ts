// SPDX-License-Identifier: Apache-2.0
/**
 * Reads the `peers` response of a local daemon. The daemon may run a different version, so missing fields are treated
 * as empty.
 */
import { findClosestMatch } from '../../lib/did-you-mean.ts'
import { getNestedField, getNestedList, getNestedString, isRecord } from '../../lib/unstructured.ts'
import type { LocalDaemonAddress } from '../../server/admin-socket-client.ts'
import { queryDaemon } from '../daemon-client.ts'

/**
 * Queries a local daemon's BGP peers, limited to the fields in `only` if any are given. Throws an OperationalError with
 * code `noDaemon` if the daemon does not respond, or `refused` if the response is an error or invalid.
 */
export async function queryPeers(daemon: LocalDaemonAddress, only: readonly string[] = []): Promise<unknown> {
  return await queryDaemon(daemon, 'peers', only.length === 0 ? {} : { only: only.join() })
}

/** Returns the number or string at `path` in an unstructured value as text, or '' if it has another type. */
export function getScalarText(value: unknown, ...path: readonly string[]): string {
  const found = getNestedField(value, ...path)
  return typeof found === 'number' || typeof found === 'string' ? String(found) : ''
}

/** Returns the number at `path` in an unstructured value, or 0 if there is none. */
export function getNumberOrZero(value: unknown, ...path: readonly string[]): number {
  const found = getNestedField(value, ...path)
  return typeof found === 'number' ? found : 0
}

/** Returns the strings and numbers of the list at `path` in an unstructured value, joined with commas. */
export function joinListField(value: unknown, ...path: readonly string[]): string {
  return getNestedList(value, ...path)
    .filter((item) => typeof item === 'string' || typeof item === 'number')
    .join(', ')
}

/** Returns true if the peer's BGP session is in the Established state. */
export function isEstablished(peer: unknown): boolean {
  return getNestedField(peer, 'state') === 'Established'
}

/** Returns the interface name of an unnumbered BGP peer, or else its address. Returns '' if it has neither. */
export function getNeighborAddressOrInterface(peer: unknown): string {
  return getNestedString(peer, 'interface') || getNestedString(peer, 'address')
}

/** Returns the AS number that the BGP peer sent, or the configured one if it is not known yet. */
export function getPeerAsn(peer: unknown): string {
  return getScalarText(peer, 'peerAsn') || getScalarText(peer, 'expectedAsn')
}

/**
 * Filters a `peers` response down to the session, BFD state and routes of the named peer. Returns null if there is no
 * such peer.
 */
export function filterResponseByPeer(response: unknown, name: string): Readonly<Record<string, unknown>> | null {
  const peers = getNestedList(response, 'peers').filter((peer) => getNestedString(peer, 'name') === name)
  if (peers.length === 0 || !isRecord(response)) return null
  const filterList = (list: string) =>
    getNestedList(response, list).filter((item) => getNestedString(item, 'peer') === name)
  const bfd = getNestedList(response, 'bfd').filter((session) => getNestedList(session, 'peers').includes(name))
  return { ...response, peers, bfd, routes: filterList('routes'), suppressedRoutes: filterList('suppressedRoutes') }
}

/** Formats the error for an unknown BGP peer name, with the closest match or else the names of all peers. */
export function formatUnknownPeerError(response: unknown, name: string): string {
  const names = getNestedList(response, 'peers').map((peer) => getNestedString(peer, 'name'))
  const notFound = `BGP peer ${JSON.stringify(name)} not found on this node`
  if (names.length === 0) return `${notFound}: no BGPPeer selects this node`
  const suggestion = findClosestMatch(name, names)
  return `${notFound}; ${suggestion === undefined ? `available peers: ${names.join(', ')}` : `did you mean ${suggestion}?`}`
}
