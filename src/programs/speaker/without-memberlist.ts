// SPDX-License-Identifier: Apache-2.0
/** Derives the set of speakers from the Nodes when the memberlist is disabled. */
import type { Model } from '../../model/model.ts'
import { drainedNodes } from '../../model/node.ts'
import type { World } from '../../plan/world.ts'

/** The subset of the speaker's options that the static member view needs. */
type OwnSettings = Readonly<{ node: string; drainOnCordon: boolean; mute?: boolean; prefersReady?: boolean }>

type AssumedMembers = Pick<
  World,
  'speakers' | 'interfaces' | 'mute' | 'drained' | 'unaware' | 'treatsTerminatingAsReady'
>

/**
 * Builds the member view for a speaker without a memberlist. Every Node is assumed to run a live speaker with the same
 * flags as this one. A speaker cannot detect when a peer starts replying to ARP/NDP, so only BGP routes are drained.
 */
export function assumeMembers(
  { nodes }: Model,
  { node, drainOnCordon, mute, prefersReady = true }: OwnSettings,
): AssumedMembers {
  const speakers = new Set(nodes.keys())
  return {
    speakers,
    interfaces: new Map(),
    mute: new Set(mute ? [node] : []),
    drained: drainedNodes(nodes, { onCordon: drainOnCordon }),
    unaware: speakers,
    treatsTerminatingAsReady: !prefersReady,
  }
}
