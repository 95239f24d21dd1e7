// SPDX-License-Identifier: Apache-2.0
/**
 * The names of peers in the Rib. A renamed BGPPeer keeps its former name there, so that no route is withdrawn while the
 * Services are planned again one by one.
 */
import type { PeerRoute } from './rib-offers.ts'

export class RibKeys {
  /** By BGPPeer. One without an entry has its own name as key, unless a renamed BGPPeer still uses that name. */
  readonly #renamed = new Map<string, string>()

  /** The key of a BGPPeer, or of one of its sessions. */
  of(session: string): string {
    if (this.#renamed.size === 0) return session
    const name = bgpPeerOf(session)
    let key = this.#renamed.get(name)
    if (key === undefined) {
      const used = new Set(this.#renamed.values())
      for (key = name; used.has(key); ) key += '~' // no object has this character in its name
      this.#renamed.set(name, key)
    }
    return key + session.slice(name.length)
  }

  /** The same routes, for the keys of their peers. */
  routes(routes: readonly PeerRoute[]): readonly PeerRoute[] {
    return this.#renamed.size === 0 ? routes : routes.map(({ peer, route }) => ({ peer: this.of(peer), route }))
  }

  rename(from: string, to: string): void {
    this.#renamed.set(to, this.of(from))
    this.#renamed.delete(from)
  }

  /** Forgets all BGPPeers but those of these sessions, and those that need no entry. */
  keep(sessions: Iterable<string>): void {
    const names = new Set(Array.from(sessions, bgpPeerOf))
    for (const [name, key] of this.#renamed) if (name === key || !names.has(name)) this.#renamed.delete(name)
  }
}

/**
 * Returns the name of the BGPPeer to which a session belongs. A BGPPeer with several routers on its interface has
 * sessions named `NAME`, `NAME%2` and so on.
 */
export function bgpPeerOf(session: string): string {
  return session.split('%', 1).join()
}
