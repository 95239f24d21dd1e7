// SPDX-License-Identifier: Apache-2.0
/** Derives the set of speakers from the Nodes when the memberlist is disabled. */
import type { ConfigModel } from '../../model/config/config-model.ts'
import { listDrainedNodes } from '../../model/node/node.ts'
import type { ClusterState } from '../planner-input.ts'
import { DEFAULT_ELECTION_RULES, type KnownMetadata } from './known-metadata.ts'

/** The subset of the speaker's options that the static member view needs. */
type LocalSettings = Readonly<{ node: string; drainOnCordon: boolean; l2Disabled?: boolean; prefersReady?: boolean }>

type StaticMemberView = Pick<ClusterState, 'speakers' | 'metadata' | 'rules'>

/**
 * Builds the member view for a speaker without a memberlist. Every Node is assumed to run a live speaker with the same
 * flags as this one.
 */
export function buildStaticMemberView(
  { nodes }: ConfigModel,
  { node, drainOnCordon, l2Disabled, prefersReady = true }: LocalSettings,
): StaticMemberView {
  const drained = listDrainedNodes(nodes, { onCordon: drainOnCordon })

  // No speaker can tell when a peer starts replying to ARP/NDP. All speakers are therefore treated like MetalLB's,
  // which means that only BGP routes are drained.
  const metadata = new Map<string, KnownMetadata>()
  for (const name of nodes.keys()) {
    metadata.set(name, { isUpstream: true, drained: drained.has(name), l2Disabled: name === node && l2Disabled })
  }

  return { speakers: new Set(nodes.keys()), metadata, rules: { ...DEFAULT_ELECTION_RULES, prefersReady } }
}
