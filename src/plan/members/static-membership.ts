// SPDX-License-Identifier: Apache-2.0
/** Derives the set of speakers from the Nodes when the memberlist is disabled. */
import type { ConfigModel } from '../../model/config/config-model.ts'
import { listDrainedNodes } from '../../model/node/node.ts'
import type { ClusterState } from '../planner-input.ts'

/** The subset of the speaker's options that the static member view needs. */
type LocalSettings = Readonly<{ node: string; drainOnCordon: boolean; l2Disabled?: boolean; prefersReady?: boolean }>

type StaticMemberView = Pick<
  ClusterState,
  'speakers' | 'interfaces' | 'l2Disabled' | 'drained' | 'legacySpeakers' | 'treatsTerminatingAsReady'
>

/**
 * Builds the member view for a speaker without a memberlist. Every Node is assumed to run a live speaker with the same
 * flags as this one.
 */
export function buildStaticMemberView(
  { nodes }: ConfigModel,
  { node, drainOnCordon, l2Disabled, prefersReady = true }: LocalSettings,
): StaticMemberView {
  const speakers = new Set(nodes.keys())
  return {
    speakers,
    interfaces: new Map(),
    l2Disabled: new Set(l2Disabled ? [node] : []),
    drained: listDrainedNodes(nodes, { onCordon: drainOnCordon }),
    // No speaker can tell when a peer starts replying to ARP/NDP. All speakers are therefore treated like MetalLB's,
    // which means that only BGP routes are drained.
    legacySpeakers: speakers,
    treatsTerminatingAsReady: !prefersReady,
  }
}
