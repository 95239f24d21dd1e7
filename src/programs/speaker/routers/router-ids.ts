// SPDX-License-Identifier: Apache-2.0

import { bgpPeerOf } from '../../../bgp/rib-keys.ts'
import type { Link } from '../../../lib/net.ts'
import type { Peer } from '../../../model/peer.ts'
import { routerIdOf } from './own-side.ts'

/** Keeps the router ID of each BGPPeer until another one is configured: a link that comes or goes must not restart sessions. */
export class RouterIdCache {
  readonly #ids = new Map<string, number>()

  get(peer: Peer, node: Parameters<typeof routerIdOf>[1], links: readonly Link[]): number {
    if (peer.routerId) return Number(peer.routerId.bits)
    const name = bgpPeerOf(peer.name)
    const id = this.#ids.get(name) ?? routerIdOf(peer, node, links)
    this.#ids.set(name, id)
    return id
  }

  rename(from: string, to: string): void {
    const id = this.#ids.get(from)
    if (id !== undefined) this.#ids.set(to, id)
  }

  /** Forgets all other BGPPeers. */
  keep(names: ReadonlySet<string>): void {
    for (const name of this.#ids.keys()) if (!names.has(name)) this.#ids.delete(name)
  }
}
