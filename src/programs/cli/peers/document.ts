// SPDX-License-Identifier: Apache-2.0
/**
 * Reads the `peers` response of a local daemon. The daemon may run a different version, so missing fields are treated
 * as empty.
 */
import { fieldAt, isRecord, listAt, textAt } from '../../../lib/unchecked.ts'
import type { Daemon } from '../../listeners/ask-local.ts'
import { askDaemon } from '../ask-daemon.ts'

/**
 * Queries a local daemon's BGP peers, limited to the fields in `only` if any are given. Throws an OperationalError with
 * code `noDaemon` if the daemon does not respond, or `refused` if the response is an error or invalid.
 */
export async function askPeers(daemon: Daemon, only: readonly string[] = []): Promise<unknown> {
  return await askDaemon(daemon, 'peers', only.length === 0 ? {} : { only: only.join() })
}

/** Returns the number or string at `path` in an unstructured value as text, or '' if it has another type. */
export function wordAt(value: unknown, ...path: readonly string[]): string {
  const found = fieldAt(value, ...path)
  return typeof found === 'number' || typeof found === 'string' ? String(found) : ''
}

/** Returns the number at `path` in an unstructured value, or 0 if there is none. */
export function countAt(value: unknown, ...path: readonly string[]): number {
  const found = fieldAt(value, ...path)
  return typeof found === 'number' ? found : 0
}

/** Returns the strings and numbers of the list at `path` in an unstructured value, joined with commas. */
export function wordsAt(value: unknown, ...path: readonly string[]): string {
  return listAt(value, ...path)
    .filter((item) => typeof item === 'string' || typeof item === 'number')
    .join(', ')
}

/** Returns true if the peer's BGP session is in the Established state. */
export function isEstablished(peer: unknown): boolean {
  return fieldAt(peer, 'state') === 'Established'
}

/** Returns the interface name of an unnumbered BGP peer, or else its address. Returns '' if it has neither. */
export function neighbourOf(peer: unknown): string {
  return textAt(peer, 'interface') || textAt(peer, 'address')
}

/** Returns the AS number that the BGP peer sent, or the configured one if it is not known yet. */
export function asOf(peer: unknown): string {
  return wordAt(peer, 'peerAsn') || wordAt(peer, 'expectedAsn')
}

/**
 * Filters a `peers` response down to the session, BFD state and routes of the named peer. Returns null if there is no
 * such peer.
 */
export function aboutPeer(document: unknown, name: string): Readonly<Record<string, unknown>> | null {
  const peers = listAt(document, 'peers').filter((peer) => textAt(peer, 'name') === name)
  if (peers.length === 0 || !isRecord(document)) return null
  const ofPeer = (list: string) => listAt(document, list).filter((item) => textAt(item, 'peer') === name)
  const bfd = listAt(document, 'bfd').filter((session) => listAt(session, 'peers').includes(name))
  return { ...document, peers, bfd, routes: ofPeer('routes'), held: ofPeer('held') }
}
