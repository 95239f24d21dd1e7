// SPDX-License-Identifier: Apache-2.0
/**
 * Members that were declared dead but may only be cut off from us. gossip tells the dead nothing after a while, and
 * then forgets them. The watch keeps looking for them, so that two halves of a ring find each other as soon as packets
 * pass again. Both halves know whom to look for: the members that would watch each other if all were alive.
 */

import type { Watched } from '../../../bfd/watches.ts'
import type { MemberView } from '../../../gossip/session.ts'
import { remember } from '../../../lib/remember.ts'
import type { SocketAddress } from '../../../lib/sockets.ts'
import { decodeMetadata } from './ring-metadata.ts'
import { watchPeers } from './watch-peers.ts'

/** Where the member was, how it is watched, and since when it is dead. */
type Place = SocketAddress & Readonly<{ watched: Watched; sinceMs: number }>

/** Half of a ring of two thousand members; more must be made up. */
const MOST_LOST = 1024

export class LostMembers {
  readonly #places = new Map<string, Place>()

  /** Takes the state of a member, which may be dead or alive or have left. `watched` is null if it has no watch. */
  heard({ name, address, port, state, sinceMs }: MemberView, watched: Watched | null): void {
    if (state !== 'dead' || !watched) this.#places.delete(name)
    else remember(this.#places, { key: name, value: { address, port, watched, sinceMs }, most: MOST_LOST })
  }

  /** The address of a lost member; undefined if the member is not lost. */
  get(name: string): SocketAddress | undefined {
    return this.#places.get(name)
  }

  /**
   * Lost members that `self` should watch in addition to the live ones. Of several at one address only the last counts:
   * a machine that crashed is often replaced by one with another name.
   */
  toWatch(self: string, live: ReadonlyMap<string, Readonly<{ address: string }>>): Watched[] {
    if (this.#places.size === 0) return []
    const taken = new Set(Array.from(live.values(), ({ address }) => address))
    for (const [name, { address }] of [...this.#places].toSorted(([, a], [, b]) => b.sinceMs - a.sinceMs)) {
      if (taken.has(address)) this.#places.delete(name)
      taken.add(address)
    }
    const names = watchPeers(self, [...live.keys(), ...this.#places.keys()])
    return names.flatMap((name) => this.#places.get(name)?.watched ?? [])
  }

  /** Forgets lost members that are at none of these addresses, where speakers are known to be. */
  keepAt(peers: readonly SocketAddress[]): void {
    const known = new Set(peers.map(({ address }) => address))
    for (const [name, { address }] of this.#places) if (!known.has(address)) this.#places.delete(name)
  }
}

/** Where a member is watched, and as which process; null if it has no watch. */
export function watchedOf({ name, address, meta }: MemberView): Watched | null {
  const { watchPort: port = 0, start = '' } = decodeMetadata(meta) ?? {}
  return port > 0 ? { name, address, port, start } : null
}
