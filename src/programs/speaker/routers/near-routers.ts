// SPDX-License-Identifier: Apache-2.0
/**
 * Discovers unnumbered BGP peers from IPv6 router advertisements on the interfaces that BGPPeers name. No socket is
 * opened until a BGPPeer names an interface.
 */
import { Fault } from '../../../lib/fault.ts'
import type { Log } from '../../../lib/log.ts'
import type { Routers } from '../../../lib/routers.ts'
import type { Peer } from '../../../model/peer.ts'

/** Maximum number of sessions per interface, because a host on the link could forge any number of routers. */
const MOST_SESSIONS = 4

type NearSession = Readonly<{ peer: Peer; neighbour: string | null }>

/** Finds the link-local addresses of unnumbered BGP peers and assigns each router a session. */
export class NearRouters {
  readonly #open: () => Routers
  readonly #log: Log
  readonly #onChange: () => void
  #routers: Routers | null = null
  /** Link-local router addresses by interface. A router's position in the list identifies its session. */
  readonly #places = new Map<string, string[]>()
  #failed = ''

  constructor(open: () => Routers, log: Log, onChange: () => void) {
    this.#open = open
    this.#log = log
    this.#onChange = onChange
  }

  /** Sets the interfaces on which to listen for router advertisements. */
  watch(links: readonly string[]): void {
    for (const link of this.#places.keys()) if (!links.includes(link)) this.#places.delete(link)
    if (links.length === 0 && !this.#routers) return
    this.#routers ??= this.#opened()
    this.#routers?.watch([...new Set(links)].toSorted())
  }

  /**
   * Returns the named sessions of a BGPPeer. An unnumbered peer has one session per router on its interface, with
   * `neighbour` set to the router's link-local address. `up` holds the addresses of all established sessions.
   */
  sessionsOf(peer: Peer, up: ReadonlySet<string | undefined>): readonly NearSession[] {
    if (peer.interface === null) return [{ peer, neighbour: null }]
    const [first = null, ...others] = this.#placesOn(peer.interface, up)
    const more = others.map((neighbour, at) => ({ peer: { ...peer, name: `${peer.name}%${at + 2}` }, neighbour }))
    return [{ peer, neighbour: first }, ...more]
  }

  /**
   * Assigns the routers of a link to session slots. Router advertisements are unauthenticated, so a new router gets a
   * new slot, or the slot of a router that has stopped advertising and has no session.
   */
  #placesOn(link: string, up: ReadonlySet<string | undefined>): readonly string[] {
    const heard = this.#routers?.neighbours(link) ?? []
    const places = this.#places.get(link) ?? []
    this.#places.set(link, places)
    for (const router of heard.filter((one) => !places.includes(one))) {
      const gone = places.findIndex((one) => !heard.includes(one) && !up.has(`${one}%${link}`))
      if (gone >= 0) places[gone] = router
      else if (places.length < MOST_SESSIONS) places.push(router)
    }
    return places
  }

  close(): void {
    this.#routers?.close()
    this.#routers = null
  }

  #opened(): Routers | null {
    try {
      const routers = this.#open()
      routers.onChange(this.#onChange)
      return routers
    } catch (thrown) {
      if (!(thrown instanceof Fault)) throw thrown
      if (this.#failed !== thrown.message)
        this.#log.warn(`routers on interfaces cannot be found: ${thrown.message}`, { event: 'routersNotHeard' })
      this.#failed = thrown.message
      return null
    }
  }
}
