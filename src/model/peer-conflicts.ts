// SPDX-License-Identifier: Apache-2.0
import { formatIp } from '../lib/ip.ts'
import { type Node, shareNode } from './node.ts'
import type { Peer } from './peer.ts'
import type { Replacements } from './replaces.ts'
import type { Report } from './report.ts'
import { list, namesOf, shorten } from './wording.ts'

type Context = Readonly<{ nodes: ReadonlyMap<string, Node>; replacements: Replacements; report: Report }>

/**
 * Reports peers that would need two sessions with one place from one node: same address or interface, port and VRF, and
 * a shared node, unless one replaces the other. The conflict is reported at the later one by name. `peers` are sorted
 * by name.
 */
export function reportPeerConflicts(peers: readonly Peer[], { nodes, replacements, report }: Context): void {
  for (const [place, rivals] of Map.groupBy(peers, describePlace)) {
    for (const [index, later] of rivals.entries()) {
      const earlier = rivals
        .slice(0, index)
        .filter(({ name }) => !replacements.permits(name, later.name))
        .filter((peer) => shareNode(peer.nodes, later.nodes, nodes))
      if (earlier.length === 0) continue
      const shared = [...later.nodes].filter((node) => earlier.some((peer) => peer.nodes.has(node)))
      const where = shared.length === 0 ? 'the same nodes' : `node ${list(shared)}`
      const names = list(earlier.map(({ name }) => name))
      const message =
        `BGPPeer ${later.name} leads to ${place} from ${where}, and so does BGPPeer ${names}; ` +
        `keep one of them, or give them nodeSelectors that share no node; ${replacements.advice(namesOf([later, ...earlier]))}`
      const field = later.address ? 'spec.peerAddress' : 'spec.interface'
      report.about('BGPPeer', later.name).error('peersShareAddress', field, message)
    }
  }
}

/** Where the peer leads, in words. A node has one session with each place. */
export function describePlace({ address, interface: device, port, vrf }: Peer): string {
  const place = address ? formatIp(address) : `interface ${shorten(device ?? '')}`
  return `${place} port ${port}${vrf === null ? '' : ` in VRF ${shorten(vrf)}`}`
}

/**
 * Reports peers that would share a BFD session on one node (same place except for the port, other BGP sessions), but
 * name different profiles for it. The error is reported at the later one by name. `peers` are sorted by name.
 */
export function reportBfdConflicts(peers: readonly Peer[], nodes: ReadonlyMap<string, Node>, report: Report): void {
  const watched = peers.filter(({ bfdProfile }) => bfdProfile !== null)
  for (const rivals of Map.groupBy(watched, placeOf).values()) {
    for (const [index, later] of rivals.entries()) {
      const others = rivals.slice(0, index).filter(({ bfdProfile }) => bfdProfile !== later.bfdProfile)
      // Peers with the same port are already reported for that.
      const apart = others.filter(({ port }) => port !== later.port)
      const earlier = apart.find((peer) => shareNode(peer.nodes, later.nodes, nodes))
      if (earlier) blame(later, earlier, report)
    }
  }
}

function blame(later: Peer, earlier: Peer, report: Report): void {
  const place = later.address ? formatIp(later.address) : `interface ${shorten(later.interface ?? '')}`
  const message =
    `BGPPeer ${later.name} and BGPPeer ${earlier.name} share one BFD session with ${place}, and name BFDProfiles ` +
    `${list([later.bfdProfile ?? '', earlier.bfdProfile ?? ''])} for it; name one profile in both`
  report.about('BGPPeer', later.name).error('conflictingBfdProfiles', 'spec.bfdProfile', message)
}

/** Another path to the address has another session. */
function placeOf({ address, interface: device, vrf, sourceAddress, ebgpMultiHop }: Peer): string {
  const way = [sourceAddress && formatIp(sourceAddress), vrf, ebgpMultiHop]
  return JSON.stringify([address ? formatIp(address) : null, device, ...way])
}
