// SPDX-License-Identifier: Apache-2.0
import { pluralize } from '../../lib/plural.ts'
import { formatIp } from '../../net/ip.ts'
import { listConflictCandidates } from '../config/conflict-candidates.ts'
import type { ProblemCollector } from '../config/problem-collector.ts'
import type { ReplacementGraph } from '../config/replaces-annotation.ts'
import { formatList, formatNamedList, getNames, truncateName } from '../message-format.ts'
import type { Node } from '../node/node.ts'
import { haveCommonNode, selectConflictReporter } from '../node/node-overlap.ts'
import { formatPeerTarget, type Peer } from './peer.ts'

type Context = Readonly<{ nodes: ReadonlyMap<string, Node>; replacements: ReplacementGraph; report: ProblemCollector }>

/**
 * Reports BGPPeers that would need two sessions from one node to the same endpoint (address or interface, port and
 * VRF), unless one replaces the other. The conflict is reported on the later peer by name. `peers` must be sorted by
 * name.
 */
export function* reportPeerConflicts(
  peers: readonly Peer[],
  { nodes, replacements, report }: Context,
): Generator<void> {
  for (const [endpoint, peersOfEndpoint] of Map.groupBy(peers, describePeerEndpoint)) {
    for (const [later, candidates] of pairByNode(peersOfEndpoint, nodes)) {
      yield
      const earlier = candidates
        .filter(({ name }) => !replacements.mayOverlap(name, later.name))
        .filter((peer) => haveCommonNode(peer, later, nodes))
      if (earlier.length === 0) continue

      // If no Node is known, the conflict follows from the selectors alone, and the message cannot name a node.
      const sharedNodes = [...later.nodes].filter((node) => earlier.some((peer) => peer.nodes.has(node)))
      const where = sharedNodes.length === 0 ? 'the same nodes' : formatNamedList('node', sharedNodes)
      const earlierNames = getNames(earlier)
      const remediation = replacements.formatRemediation([later.name, ...earlierNames])
      const message =
        `BGPPeer ${later.name} connects to ${endpoint} from ${where}, and so ${pluralize(earlierNames.length, 'does', 'do')} ${formatNamedList('BGPPeer', earlierNames)}. ` +
        `Keep only one of them, or give them nodeSelectors that share no node. ${remediation}`

      const fieldWithoutAddress = later.dynamicAddress ? 'spec.dynamicAddress' : 'spec.interface'
      const field = later.address ? 'spec.peerAddress' : fieldWithoutAddress
      const reporter = report.forName('BGPPeer', later.name)
      const reportConflict = selectConflictReporter(reporter, { object: later, others: earlier, nodes })
      reportConflict('peersShareAddress', field, message)
    }
  }
}

/** Yields each peer with the earlier peers that may share a node with it. While no Node is known, all of them may. */
function pairByNode(peers: readonly Peer[], nodes: Context['nodes']) {
  return listConflictCandidates(peers, (peer) => (nodes.size > 0 ? peer.nodes : ['any node']))
}

/** Describes a peer's endpoint: its address or interface, port and VRF. A node has one BGP session per endpoint. */
export function describePeerEndpoint(peer: Peer): string {
  const vrfSuffix = peer.vrf === null ? '' : ` in VRF ${truncateName(peer.vrf)}`
  return `${describeTarget(peer)} port ${peer.port}${vrfSuffix}`
}

function describeTarget(peer: Peer): string {
  return peer.interface === null ? formatPeerTarget(peer) : `interface ${truncateName(peer.interface)}`
}

/**
 * Reports BGPPeers that would share a BFD session on one node, because their endpoints differ only in the port, but
 * name different BFDProfiles. The error is reported on the later peer by name. `peers` must be sorted by name.
 */
export function* reportBfdConflicts(
  peers: readonly Peer[],
  nodes: ReadonlyMap<string, Node>,
  report: ProblemCollector,
): Generator<void> {
  const bfdPeers = peers.filter(({ bfdProfile }) => bfdProfile !== null)

  for (const peersOfSession of Map.groupBy(bfdPeers, getBfdSessionKey).values()) {
    for (const [later, candidates] of pairByNode(peersOfSession, nodes)) {
      yield
      const others = candidates.filter(({ bfdProfile }) => bfdProfile !== later.bfdProfile)
      // Peers with the same port are already reported as an endpoint conflict.
      const onOtherPorts = others.filter(({ port }) => port !== later.port)
      const earlier = onOtherPorts.find((peer) => haveCommonNode(peer, later, nodes))
      if (earlier) reportBfdConflict(later, earlier, { nodes, report })
    }
  }
}

function reportBfdConflict(later: Peer, earlier: Peer, { nodes, report }: Omit<Context, 'replacements'>): void {
  const message =
    `BGPPeer ${later.name} and BGPPeer ${earlier.name} share one BFD session with ${describeTarget(later)}, but use the different BFDProfiles ` +
    `${formatList([later.bfdProfile ?? '', earlier.bfdProfile ?? ''])}. Set the same bfdProfile in both.`

  const reportConflict = selectConflictReporter(report.forName('BGPPeer', later.name), {
    object: later,
    others: [earlier],
    nodes,
  })
  reportConflict('conflictingBfdProfiles', 'spec.bfdProfile', message)
}

/**
 * Returns a key that is equal for peers that share a BFD session. A different source address, VRF or multihop setting
 * means a separate session.
 */
function getBfdSessionKey({
  address,
  interface: device,
  dynamicAddress,
  vrf,
  sourceAddress,
  ebgpMultiHop,
}: Peer): string {
  const path = [sourceAddress && formatIp(sourceAddress), vrf, ebgpMultiHop]
  return JSON.stringify([address ? formatIp(address) : dynamicAddress, device, ...path])
}
