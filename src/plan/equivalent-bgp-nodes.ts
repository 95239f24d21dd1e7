// SPDX-License-Identifier: Apache-2.0
/**
 * Groups nodes that have equal BGP plans, so that a cluster-wide plan needs to be computed for only one node per group.
 */
import { findLastResortReason } from './last-resort.ts'
import { findNodesThatMayPeerWith } from './last-routes.ts'
import type { ClusterState } from './planner-input.ts'

/**
 * Groups the live nodes that the same BGPAdvertisements and BGPPeers select and that are equally eligible. Within a
 * group, the results of `planBgp` can still differ by endpoint location (externalTrafficPolicy Local).
 */
export function groupEquivalentBgpNodes(clusterState: ClusterState): readonly (readonly string[])[] {
  const { model, speakers, metadata } = clusterState
  const ads = [...model.bgpByPool.values()].flat()
  const selectedNodeSets = [...ads, ...model.peers].map(({ nodes }) => nodes)
  const nodeSets = [...selectedNodeSets, ...model.peers.map((peer) => findNodesThatMayPeerWith(peer, model))]

  // Nodes with equal signatures form a group. A signature has one digit per flag, the last-resort reason and the
  // gateways of `dynamicAddress`, such as `00011controlPlane192.0.2.1`.
  const getSignature = (name: string) => {
    // A node whose own address is in a pool forms a group by itself, because only that node may announce the address.
    if (model.nodes.get(name)?.addresses.some((ip) => model.poolIndex.find(ip))) return `Node ${name}`

    const { networkUnavailable = false, excluded = false, leaving = null } = model.nodes.get(name) ?? {}
    const isLeaving = leaving !== null || metadata.get(name)?.drained === true
    const flags = [networkUnavailable, excluded, isLeaving, ...nodeSets.map((nodes) => nodes.has(name))]
    const gateways = [...(metadata.get(name)?.bgpGateways ?? [])]
    return flags.map(Number).join('') + findLastResortReason(name, clusterState) + gateways.join()
  }

  return [...Map.groupBy(speakers, getSignature).values()]
}
