// SPDX-License-Identifier: Apache-2.0
import { formatIp } from '../lib/ip.ts'
import { type Node, shareNode } from './node.ts'
import type { Peer } from './peer.ts'
import type { Replacements } from './replaces.ts'
import type { Report } from './report.ts'
import { list, namesOf, shorten } from './wording.ts'

type Context = Readonly<{ nodes: ReadonlyMap<string, Node>; replacements: Replacements; report: Report }>

/**
 * Reports BGPPeers that would need two sessions from one node to the same endpoint (address or interface, port and
 * VRF), unless one replaces the other. The conflict is reported on the later peer by name. `peers` must be sorted by
 * name.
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

/** Describes a peer's endpoint: its address or interface, port and VRF. A node has one BGP session per endpoint. */
export function describePlace({ address, interface: device, port, vrf }: Peer): string {
  const place = address ? formatIp(address) : `interface ${shorten(device ?? '')}`
  return `${place} port ${port}${vrf === null ? '' : ` in VRF ${shorten(vrf)}`}`
}

/**
 * Reports BGPPeers that would share a BFD session on one node, because their endpoints differ only in the port, but
 * name different BFDProfiles. The error is reported on the later peer by name. `peers` must be sorted by name.
 */
export function reportBfdConflicts(peers: readonly Peer[], nodes: ReadonlyMap<string, Node>, report: Report): void {
  const watched = peers.filter(({ bfdProfile }) => bfdProfile !== null)
  for (const rivals of Map.groupBy(watched, placeOf).values()) {
    for (const [index, later] of rivals.entries()) {
      const others = rivals.slice(0, index).filter(({ bfdProfile }) => bfdProfile !== later.bfdProfile)
      // Peers with the same port are already reported as an endpoint conflict.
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

/**
 * Returns a key that is equal for peers that share a BFD session. A different source address, VRF or multihop setting
 * means a separate session.
 */
function placeOf({ address, interface: device, vrf, sourceAddress, ebgpMultiHop }: Peer): string {
  const way = [sourceAddress && formatIp(sourceAddress), vrf, ebgpMultiHop]
  return JSON.stringify([address ? formatIp(address) : null, device, ...way])
}
