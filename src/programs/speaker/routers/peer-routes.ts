// SPDX-License-Identifier: Apache-2.0
/** Looks up the kernel's route to each BGP peer, which decides between single-hop and multihop BFD, and the next hops. */
import { isDeepStrictEqual } from 'node:util'
import type { Clock, Timer } from '../../../lib/clock.ts'
import type { KernelRoute, Links } from '../../../lib/net.ts'
import type { Peer } from '../../../model/peer.ts'

/** `Links` does not report the changes of policy rules, or of routes through a gateway. */
const POLL_MS = 5000

export class PeerRoutes {
  readonly #links: Links
  readonly #clock: Clock
  readonly #onChange: () => void
  #timer: Timer | null = null

  constructor({ links, clock }: Readonly<{ links: Links; clock: Clock }>, onChange: () => void) {
    this.#links = links
    this.#clock = clock
    this.#onChange = onChange
  }

  /** Null if there is no route, or if the peer is named by its interface. */
  lookUp({ address, sourceAddress, vrf }: Peer): KernelRoute | null {
    return address && this.#links.lookUpRoute({ to: address, from: sourceAddress, device: vrf })
  }

  /** Calls back once when the route to one of these peers changes. Replaces the previous watch. */
  watch(peers: readonly Peer[]): void {
    this.close()
    const lookUpAll = () => peers.map((peer) => this.lookUp(peer))
    const known = lookUpAll()
    const poll = (): void => {
      if (isDeepStrictEqual(lookUpAll(), known)) this.#timer = this.#clock.after(POLL_MS, poll)
      else this.#onChange()
    }
    if (peers.length > 0) this.#timer = this.#clock.after(POLL_MS, poll)
  }

  close(): void {
    this.#timer?.cancel()
  }
}
