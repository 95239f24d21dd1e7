// SPDX-License-Identifier: Apache-2.0
/**
 * Prefers nodes with ready endpoints to nodes with only terminating ones. With externalTrafficPolicy Local, a node
 * sends traffic only to its local Pods. A terminating Pod soon refuses new connections, so its node announces only if
 * no node with a ready endpoint can. kube-proxy orders endpoints the same way (KEP-1669).
 */
import type { Endpoint } from '../model/service/endpoint-slice.ts'
import type { SpeakerCachedService } from '../model/service/service.ts'
import type { ClusterState } from './planner-input.ts'

const NO_NODES: ReadonlySet<string> = new Set()

/**
 * Returns the nodes that have a serving endpoint of the Service but no ready one. The result is empty with policy
 * Cluster, where kube-proxy chooses among all endpoints, and while terminating endpoints are treated as ready for
 * MetalLB compatibility.
 */
export function findNodesWithOnlyTerminatingEndpoints(
  { externalTrafficPolicy }: Pick<SpeakerCachedService, 'externalTrafficPolicy'>,
  endpoints: readonly Endpoint[],
  { rules }: Pick<ClusterState, 'rules'>,
): ReadonlySet<string> {
  if (externalTrafficPolicy !== 'Local' || !rules.prefersReady) return NO_NODES
  if (!endpoints.some(({ isTerminating }) => isTerminating)) return NO_NODES

  // `isTerminating` is set only for endpoints that can still serve.
  const nodes = new Set<string>()
  for (const { isTerminating, nodeName } of endpoints) {
    if (isTerminating && nodeName) nodes.add(nodeName)
  }
  for (const { canServe, isTerminating, nodeName } of endpoints) {
    if (canServe && !isTerminating && nodeName !== null) nodes.delete(nodeName)
  }
  return nodes
}
