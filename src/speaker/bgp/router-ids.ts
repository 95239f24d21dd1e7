// SPDX-License-Identifier: Apache-2.0

import { getBgpPeerNameOfSession } from '../../bgp/peer-rename-tracker.ts'
import type { Peer } from '../../model/peer/peer.ts'
import type { Link } from '../../net/links.ts'
import { selectRouterId } from './local-addresses.ts'

/**
 * Caches the router ID of each BGPPeer until a different one is configured, so that link changes do not reset sessions.
 */
export class RouterIdCache {
  readonly #ids = new Map<string, number>()

  get(peer: Peer, node: Parameters<typeof selectRouterId>[1], links: readonly Link[]): number {
    if (peer.routerId) return Number(peer.routerId.bits)

    const name = getBgpPeerNameOfSession(peer.name)
    return this.#ids.getOrInsertComputed(name, () => selectRouterId(peer, node, links))
  }

  rename(from: string, to: string): void {
    const id = this.#ids.get(from)
    if (id !== undefined) this.#ids.set(to, id)
  }

  /** Drops the cached router IDs of all BGPPeers to which none of these sessions belongs. */
  retainOnly(sessions: Iterable<string>): void {
    const names = new Set(Array.from(sessions, getBgpPeerNameOfSession))
    for (const name of this.#ids.keys()) {
      if (!names.has(name)) this.#ids.delete(name)
    }
  }
}
