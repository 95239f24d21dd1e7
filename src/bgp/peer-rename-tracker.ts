// SPDX-License-Identifier: Apache-2.0
/**
 * Maps BGPPeer names to their keys in the RIB. A renamed BGPPeer keeps its former name as its key, so that no route is
 * withdrawn while the Services are replanned one by one.
 */
import type { PeerRoute } from './originated-routes.ts'

export class BgpPeerRenameTracker {
  /**
   * RIB keys by BGPPeer name. A BGPPeer without an entry uses its name as the key, unless a renamed BGPPeer still holds
   * that key.
   */
  readonly #renamed = new Map<string, string>()

  /**
   * Returns the RIB key for a BGPPeer name, or for a session name such as `NAME%2`. A name that has no key yet is
   * assigned an unused one.
   *
   * For example, after `a` is renamed to `b`, `b` has the key `a` and its session `b%2` has the key `a%2`. A new
   * BGPPeer named `a` then gets the key `a~`.
   */
  getKey(session: string): string {
    if (this.#renamed.size === 0) return session

    const name = getBgpPeerNameOfSession(session)
    let key = this.#renamed.get(name)
    if (key === undefined) {
      const used = new Set(this.#renamed.values())
      key = name
      while (used.has(key)) key += '~' // Kubernetes object names cannot contain this character.
      this.#renamed.set(name, key)
    }

    const sessionSuffix = session.slice(name.length)
    return key + sessionSuffix
  }

  /** Returns the routes with each peer name replaced by its RIB key. */
  mapRoutes(routes: readonly PeerRoute[]): readonly PeerRoute[] {
    return this.#renamed.size === 0 ? routes : routes.map(({ peer, route }) => ({ peer: this.getKey(peer), route }))
  }

  rename(from: string, to: string): void {
    this.#renamed.set(to, this.getKey(from))
    this.#renamed.delete(from)
  }

  /**
   * Removes the entry of each BGPPeer to which none of the given sessions belongs. Also removes each entry whose RIB
   * key equals the BGPPeer's name.
   */
  retainOnly(sessions: Iterable<string>): void {
    const names = new Set(Array.from(sessions, getBgpPeerNameOfSession))
    for (const [name, key] of this.#renamed) {
      if (name === key || !names.has(name)) this.#renamed.delete(name)
    }
  }
}

/**
 * Returns the name of the BGPPeer to which a session belongs. A BGPPeer with several routers on its interface, or
 * several default gateways, has sessions named `NAME`, `NAME%2` and so on.
 */
export function getBgpPeerNameOfSession(session: string): string {
  const separatorIndex = session.indexOf('%')
  return separatorIndex === -1 ? session : session.slice(0, separatorIndex)
}
