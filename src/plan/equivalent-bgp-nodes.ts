// SPDX-License-Identifier: Apache-2.0
/**
 * Groups nodes that have equal BGP plans, so that a cluster-wide plan needs to be computed for only one node per group.
 */
import type { ClusterState } from './planner-input.ts'

/**
 * Groups the live nodes that the same BGPAdvertisements and BGPPeers select and that are equally eligible. Within a
 * group, the results of `planBgp` can still differ by endpoint location (externalTrafficPolicy Local).
 */
export function groupEquivalentBgpNodes({ model, speakers, drained }: ClusterState): readonly (readonly string[])[] {
  const sets = [...[...model.bgpByPool.values()].flat(), ...model.peers].map(({ nodes }) => nodes)
  const getSignature = (name: string) => {
    const { networkUnavailable = false, excluded = false, leaving = null } = model.nodes.get(name) ?? {}
    const isLeaving = leaving !== null || drained?.has(name) === true
    return [networkUnavailable, excluded, isLeaving, ...sets.map((nodes) => nodes.has(name))].map(Number).join('')
  }
  return [...Map.groupBy(speakers, getSignature).values()]
}
