// SPDX-License-Identifier: Apache-2.0
/** Defines the callbacks through which the speaker notifies other components of its announcement decisions. */
import type { AddressMove } from '../findings/address-move.ts'
import type { Problem } from '../lib/config-problem.ts'
import type { Node } from '../model/node/node.ts'
import type { BgpPlan } from '../plan/bgp.ts'
import type { NodeHealthCheck } from '../plan/health-check.ts'
import type { L2Plan } from '../plan/l2.ts'
import type { ClusterState } from '../plan/planner-input.ts'
import type { DrainResult } from './status/drain-status.ts'

/**
 * This node's Layer 2 and BGP plans for one Service. Both are null if the Service was deleted or is not handled by this
 * speaker.
 */
export type PlannedService = Readonly<{
  key: string
  uid: string
  l2: L2Plan | null
  bgp: BgpPlan | null
  healthCheck: NodeHealthCheck | null
}>

/**
 * Receives each announcement decision with its reason, after the ARP/NDP responder and the BGP sessions have applied
 * it.
 */
export interface AnnounceDecisionObserver {
  /** Called for each plan, even an unchanged one, once all plans of its pass have been applied. */
  onPlanned(planned: PlannedService): void
  /** Called when every Service is planned for this state. */
  onAllPlanned?(clusterState: ClusterState): void
  /**
   * Called shortly after `onPlanned` if this node has taken a Layer 2 Service over from another node. With
   * `isServiceChange`, the move follows from the Service or its Pods, and not from a node or the configuration.
   */
  onMoved?(key: string, move: AddressMove, context?: Readonly<{ isServiceChange: boolean }>): void
  /** Called when speakers join, leave or change their metadata. Only the affected Services are replanned. */
  onMembersChanged(): void
  /**
   * Called whenever the cluster state is rebuilt while the configuration stays the same. (A change of the configuration
   * replans all Services instead.) An observer that derives state from the plans of other nodes must refresh that state
   * here, because `onPlanned` is called only when the inputs of this node's plans change.
   */
  onClusterStateChanged?(): void
  /** Called with this speaker's Node when the configuration changes, before `onConfigProblems`. */
  onLocalNode?(node: Node): void
  /**
   * Called when the configuration changes, with its problems. BGP problems that concern only other nodes are omitted.
   */
  onConfigProblems(problems: readonly Problem[]): void
  /**
   * Called when this node is drained and has handed over every Service that another node can announce. `result` is null
   * when the drain ends.
   */
  onDrainChanged(result: DrainResult | null): void
}
