// SPDX-License-Identifier: Apache-2.0
/** Indexes how clients reach each address after a step of `simulate`, whichever Service causes its announcement. */

import { ADDRESS_BITS, formatIp, parseIp } from '../../net/ip.ts'
import { formatCidr, maskIp } from '../../net/prefix.ts'
import type { SimulatedService } from './allocation.ts'
import type { L2AnnouncementRow } from './announcements.ts'
import type { StepSnapshot } from './simulation.ts'

/** Maps each router that has a route, by its address or interface and its VRF, to a BGPPeer that sends the route. */
type PeersByRouter = Map<string, string>

/** Each Service with the policy Local gets an index of its own, and must not pay for all BGPPeers. */
const ROUTERS_BY_STEP = new WeakMap<StepSnapshot, ReadonlyMap<string, string>>()

function mapPeersToRouters({ model }: StepSnapshot): ReadonlyMap<string, string> {
  return new Map(
    model?.peers.map(({ name, address, interface: link, vrf }) => [
      name,
      `${address ? formatIp(address) : link} ${vrf}`,
    ]),
  )
}

export class Reachability {
  readonly #layer2 = new Map<string, L2AnnouncementRow>()
  readonly #routersByPrefix = new Map<string, PeersByRouter>()
  readonly #prefixLengths = new Set<number>()

  /** Indexes the announcements of `services`, which are by default all of the step. */
  constructor(step: StepSnapshot, services: Iterable<SimulatedService> = step.services.values()) {
    const { announcements, settings } = step
    const routersByPeer = ROUTERS_BY_STEP.getOrInsertComputed(step, mapPeersToRouters)

    for (const assigned of services) {
      const { l2, bgp } = announcements.getPaths(assigned)
      for (const row of l2) this.#layer2.set(row.ip, row)

      const sent = bgp.flatMap(({ nodes, routes }) =>
        routes.filter(({ peer }) => nodes.some((node) => !settings.downSessions?.has(`${node} ${peer}`))),
      )
      for (const { peer, prefix } of sent) {
        this.#routersByPrefix.getOrInsertComputed(prefix, () => new Map()).set(routersByPeer.get(peer) ?? peer, peer)
      }
    }

    for (const prefix of this.#routersByPrefix.keys()) this.#prefixLengths.add(Number(prefix.split('/')[1]))
  }

  /** Returns which node answers ARP or NDP requests for an address, if any does. */
  getLayer2(address: string): L2AnnouncementRow | undefined {
    return this.#layer2.get(address)
  }

  /** Returns the routers that have a route to an address, of any prefix length. */
  listRouters(address: string): PeersByRouter {
    const ip = parseIp(address)
    if (!ip) return new Map()

    const lengths = [...this.#prefixLengths].filter((length) => length <= ADDRESS_BITS[ip.family])
    const prefixes = lengths.map((prefixBits) =>
      formatCidr({ family: ip.family, first: maskIp(ip, prefixBits).bits, prefixBits }),
    )
    return new Map(prefixes.flatMap((prefix) => [...(this.#routersByPrefix.get(prefix) ?? [])]))
  }
}
