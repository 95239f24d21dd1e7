// SPDX-License-Identifier: Apache-2.0
/**
 * Tracks members that were declared dead but may only be partitioned from this node. Gossip stops contacting dead
 * members after a while and then forgets them. The BFD mesh keeps sessions to them, so that a partition heals as soon
 * as packets pass again. Both sides select the same pairs: the members that would be mesh peers if all were alive.
 */

import type { Watched } from '../../../bfd/watches.ts'
import type { MemberView } from '../../../gossip/session.ts'
import { remember } from '../../../lib/remember.ts'
import type { SocketAddress } from '../../../lib/sockets.ts'
import { decodeMetadata } from './ring-metadata.ts'
import { watchPeers } from './watch-peers.ts'

/** A lost member's memberlist address, its BFD endpoint, and the time at which it was declared dead. */
type Place = SocketAddress & Readonly<{ watched: Watched; sinceMs: number }>

/** Maximum number of lost members to track: half of a 2,000-member cluster. Any more must be forged. */
const MOST_LOST = 1024

/** Remembers dead members, so that BFD sessions to them can detect when a partition heals. */
export class LostMembers {
  readonly #places = new Map<string, Place>()

  /**
   * Tracks a member if it is dead, and forgets it in any other state. `meshPeer` is null if the member does not run
   * BFD.
   */
  heard({ name, address, port, state, sinceMs }: MemberView, watched: Watched | null): void {
    if (state !== 'dead' || !watched) this.#places.delete(name)
    else remember(this.#places, { key: name, value: { address, port, watched, sinceMs }, most: MOST_LOST })
  }

  /** Returns the memberlist address of a lost member, or undefined if the member is not lost. */
  get(name: string): SocketAddress | undefined {
    return this.#places.get(name)
  }

  /**
   * Returns the lost members with which `self` should keep a BFD session in addition to the live ones. Of several
   * members at one address, only the most recent is kept, because a crashed machine is often replaced under another
   * name.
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

  /** Forgets the lost members whose address is not among the discovered speaker addresses. */
  keepAt(peers: readonly SocketAddress[]): void {
    const known = new Set(peers.map(({ address }) => address))
    for (const [name, { address }] of this.#places) if (!known.has(address)) this.#places.delete(name)
  }
}

/** Returns a member's BFD endpoint and instance ID from its metadata, or null if it does not run BFD. */
export function watchedOf({ name, address, meta }: MemberView): Watched | null {
  const { watchPort: port = 0, start = '' } = decodeMetadata(meta) ?? {}
  return port > 0 ? { name, address, port, start } : null
}
