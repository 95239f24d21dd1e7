// SPDX-License-Identifier: Apache-2.0
/**
 * Discovers unnumbered BGP peers from IPv6 router advertisements on the interfaces that BGPPeers name. No socket is
 * opened until a BGPPeer names an interface.
 */
import { OperationalError } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import type { Peer } from '../../model/peer/peer.ts'
import type { RouterDiscovery } from '../../net/router-discovery.ts'

/** Maximum number of sessions per interface, because a host on the link could forge any number of routers. */
const MAX_SESSIONS_PER_INTERFACE = 4

/**
 * One session of a BGPPeer. `peer.name` is the session's name, and `neighbor` is the router of an unnumbered peer.
 * `noGatewayReason` says why `dynamicAddress` has found no address.
 */
export type DiscoveredSession = Readonly<{ peer: Peer; neighbor: string | null; noGatewayReason?: string }>

/** Finds the link-local addresses of unnumbered BGP peers and assigns each router a session. */
export class UnnumberedPeerDiscovery {
  readonly #open: () => RouterDiscovery
  readonly #log: Log
  readonly #onChange: () => void
  #routers: RouterDiscovery | null = null
  /** Link-local router addresses by interface. A router's position in the list identifies its session. */
  readonly #slots = new Map<string, string[]>()
  /** The last error that was logged about starting the router discovery. */
  #lastError: string | null = null

  constructor(open: () => RouterDiscovery, log: Log, onChange: () => void) {
    this.#open = open
    this.#log = log
    this.#onChange = onChange
  }

  /** Sets the interfaces on which to listen for router advertisements. */
  watch(links: readonly string[]): void {
    for (const link of this.#slots.keys()) {
      if (!links.includes(link)) this.#slots.delete(link)
    }

    if (links.length === 0 && !this.#routers) return
    this.#routers ??= this.#tryOpen()
    this.#routers?.watch([...new Set(links)].toSorted())
  }

  /**
   * Returns the named sessions of a BGPPeer. An unnumbered peer has one session per router on its interface, with
   * `neighbor` set to the router's link-local address. `establishedAddresses` holds the remote addresses of all
   * established sessions, with their zones.
   */
  listSessions(peer: Peer, establishedAddresses: ReadonlySet<string | undefined>): readonly DiscoveredSession[] {
    if (peer.interface === null) return [{ peer, neighbor: null }]

    // The first session has the name of the BGPPeer, and the others are named `NAME%2`, `NAME%3` and so on.
    const [firstRouter = null, ...otherRouters] = this.#assignSlots(peer.interface, establishedAddresses)
    const otherSessions = otherRouters.map((neighbor, index) => ({
      peer: { ...peer, name: `${peer.name}%${index + 2}` },
      neighbor,
    }))
    return [{ peer, neighbor: firstRouter }, ...otherSessions]
  }

  /**
   * Returns the routers of a link, one per session. A router keeps its position in the list (its slot), because the
   * position determines the session's name. Router advertisements are unauthenticated, so a new router never displaces
   * a working one: it gets a new slot, or that of a router that has stopped advertising and has no session.
   */
  #assignSlots(link: string, establishedAddresses: ReadonlySet<string | undefined>): readonly string[] {
    const advertising = this.#routers?.listRouters(link) ?? []
    const slots = this.#slots.getOrInsert(link, [])

    const isGone = (router: string) => !advertising.includes(router) && !establishedAddresses.has(`${router}%${link}`)
    const newRouters = advertising.filter((router) => !slots.includes(router))
    for (const router of newRouters) {
      const freeSlot = slots.findIndex(isGone)
      if (freeSlot >= 0) slots[freeSlot] = router
      else if (slots.length < MAX_SESSIONS_PER_INTERFACE) slots.push(router)
    }

    return slots
  }

  close(): void {
    this.#routers?.close()
    this.#routers = null
  }

  #tryOpen(): RouterDiscovery | null {
    try {
      const routers = this.#open()
      routers.onChange(this.#onChange)
      return routers
    } catch (thrown) {
      if (!(thrown instanceof OperationalError)) throw thrown
      if (this.#lastError !== thrown.message) {
        this.#log.warn(`routers on interfaces cannot be found: ${thrown.message}`, { event: 'routerDiscoveryFailed' })
      }

      this.#lastError = thrown.message
      return null
    }
  }
}
