// SPDX-License-Identifier: Apache-2.0
/** Indexes how clients reach each address after a step of `simulate`, whichever Service causes its announcement. */

import { formatPeerTarget, type Peer } from '../../model/peer/peer.ts'
import { ADDRESS_BITS, parseIp } from '../../net/ip.ts'
import { formatCidr, maskIp } from '../../net/prefix.ts'
import type { SimulatedService } from './allocation.ts'
import type { L2AnnouncementRow } from './announcements.ts'
import type { StepSnapshot } from './simulation.ts'

/** Maps each router that has a route, by its address or interface and its VRF, to a BGPPeer that sends the route. */
type PeersByRouter = Map<string, string>

/** A BGPPeer that gets a route, and the nodes that send it. */
type Delivery = Readonly<{ peer: Peer; nodes: readonly string[] }>

/** Each Service with the policy Local gets an index of its own, and must not pay for all BGPPeers. */
const PEERS_BY_STEP = new WeakMap<StepSnapshot, ReadonlyMap<string, Peer>>()

function mapPeersByName({ model }: StepSnapshot): ReadonlyMap<string, Peer> {
  return new Map(model?.peers.map((peer) => [peer.name, peer]))
}

export class Reachability {
  readonly #layer2 = new Map<string, L2AnnouncementRow>()
  readonly #deliveriesByPrefix = new Map<string, Delivery[]>()
  readonly #downSessions: ReadonlySet<string> | undefined
  readonly #prefixLengths = new Set<number>()

  /** Indexes the announcements of `services`, which are by default all of the step. */
  constructor(step: StepSnapshot, services: Iterable<SimulatedService> = step.services.values()) {
    const { announcements, settings } = step
    const peersByName = PEERS_BY_STEP.getOrInsertComputed(step, mapPeersByName)
    this.#downSessions = settings.downSessions

    for (const assigned of services) {
      const { l2, bgp } = announcements.getPaths(assigned)
      for (const row of l2) this.#layer2.set(row.ip, row)

      for (const { nodes, routes } of bgp) {
        for (const { peer: name, prefix } of routes) {
          const peer = peersByName.get(name)
          if (peer) this.#deliveriesByPrefix.getOrInsertComputed(prefix, () => []).push({ peer, nodes })
        }
      }
    }

    for (const prefix of this.#deliveriesByPrefix.keys()) this.#prefixLengths.add(Number(prefix.split('/')[1]))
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

    const routers: PeersByRouter = new Map()
    for (const { peer, nodes } of prefixes.flatMap((prefix) => this.#deliveriesByPrefix.get(prefix) ?? [])) {
      const router = `${formatPeerTarget(peer)} ${peer.vrf}`
      const isUp = (node: string) => !this.#downSessions?.has(`${node} ${peer.name}`)

      // The gateways are unknown, so each node may be the only one behind its own.
      if (peer.dynamicAddress) for (const node of nodes.filter(isUp)) routers.set(`${router} ${node}`, peer.name)
      else if (nodes.some(isUp)) routers.set(router, peer.name)
    }
    return routers
  }
}
