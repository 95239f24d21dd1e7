// SPDX-License-Identifier: Apache-2.0
/**
 * Looks up the kernel's route to each BGP peer, and its default routes. The route to a peer determines the next hops
 * and whether BFD is single-hop or multihop.
 */
import { isDeepStrictEqual } from 'node:util'
import type { Clock, Timer } from '../../lib/clock.ts'
import type { Peer } from '../../model/peer/peer.ts'
import type { DefaultNextHop, KernelRoute, LinkMonitor } from '../../net/links.ts'
import type { DiscoveredSession } from './unnumbered-peers.ts'

/**
 * Interval for polling the routes, because `LinkMonitor` does not report changes of policy rules or of routes through a
 * gateway.
 */
const POLL_INTERVAL_MS = 5000

type PeerRouteMonitorOptions = Readonly<{
  links: LinkMonitor
  clock: Clock
  /** Returns the sessions that follow from the current routes. */
  listSessions(): readonly DiscoveredSession[]
  onChange(): void
}>

/** Looks up and polls the kernel's routes to the BGP peers. */
export class PeerRouteMonitor {
  readonly #options: PeerRouteMonitorOptions
  #timer: Timer | null = null
  /** The watched sessions, each with its route. */
  #known: unknown = null
  /** Undefined if the default routes were not read since the last poll. */
  #defaultRoutes: readonly DefaultNextHop[] | null | undefined

  constructor(options: PeerRouteMonitorOptions) {
    this.#options = options
  }

  /** Returns the kernel's route to the peer, or null if there is none or the peer has no address. */
  lookUp({ address, sourceAddress, vrf }: Peer): KernelRoute | null {
    return address && this.#options.links.lookUpRoute({ to: address, from: sourceAddress, device: vrf })
  }

  /** Returns the default routes, or null if they cannot be read. That needs a dump, so it happens once for each poll. */
  listDefaultRoutes(): readonly DefaultNextHop[] | null {
    if (this.#defaultRoutes === undefined) this.#defaultRoutes = this.#options.links.listDefaultRoutes()
    return this.#defaultRoutes
  }

  /**
   * Polls these sessions and their routes, which replace the previous set. When one changes, it calls `onChange` and
   * stops polling until `watch` is called again. A pending poll is not postponed, because links may change all the time.
   */
  watch(sessions: readonly DiscoveredSession[]): void {
    this.#known = this.#addRoutes(sessions)
    if (sessions.length > 0) this.#timer ??= this.#options.clock.after(POLL_INTERVAL_MS, () => this.#poll())
  }

  close(): void {
    this.#timer?.cancel()
  }

  #poll(): void {
    this.#timer = null
    this.#defaultRoutes = undefined

    const sessions = this.#options.listSessions()
    if (isDeepStrictEqual(this.#addRoutes(sessions), this.#known)) this.watch(sessions)
    else this.#options.onChange()
  }

  #addRoutes(sessions: readonly DiscoveredSession[]): unknown {
    return sessions.map((session) => [session, this.lookUp(session.peer)])
  }
}
