// SPDX-License-Identifier: Apache-2.0
/**
 * Looks up the kernel's route to each BGP peer. The route determines the next hops and whether BFD is single-hop or
 * multihop.
 */
import { isDeepStrictEqual } from 'node:util'
import type { Clock, Timer } from '../../lib/clock.ts'
import type { Peer } from '../../model/peer/peer.ts'
import type { KernelRoute, LinkMonitor } from '../../net/links.ts'

/**
 * Interval for polling the routes, because `LinkMonitor` does not report changes of policy rules or of routes through a
 * gateway.
 */
const POLL_INTERVAL_MS = 5000

/** Looks up and polls the kernel's routes to the BGP peers. */
export class PeerRouteMonitor {
  readonly #links: LinkMonitor
  readonly #clock: Clock
  readonly #onChange: () => void
  #timer: Timer | null = null

  constructor({ links, clock }: Readonly<{ links: LinkMonitor; clock: Clock }>, onChange: () => void) {
    this.#links = links
    this.#clock = clock
    this.#onChange = onChange
  }

  /** Returns the kernel's route to the peer, or null if there is none or the peer is unnumbered. */
  lookUp({ address, sourceAddress, vrf }: Peer): KernelRoute | null {
    return address && this.#links.lookUpRoute({ to: address, from: sourceAddress, device: vrf })
  }

  /**
   * Polls the routes to these peers, which replace the previous set. When a route changes, it calls `onChange` and
   * stops polling until `watch` is called again.
   */
  watch(peers: readonly Peer[]): void {
    this.close()

    const lookUpAll = () => peers.map((peer) => this.lookUp(peer))
    const known = lookUpAll()

    const poll = (): void => {
      if (isDeepStrictEqual(lookUpAll(), known)) this.#timer = this.#clock.after(POLL_INTERVAL_MS, poll)
      else this.#onChange()
    }

    if (peers.length > 0) this.#timer = this.#clock.after(POLL_INTERVAL_MS, poll)
  }

  close(): void {
    this.#timer?.cancel()
  }
}
