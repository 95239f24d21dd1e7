// SPDX-License-Identifier: Apache-2.0
/** What a speaker assumes about the other speakers when it runs without a memberlist. */
import type { Model } from '../../model/model.ts'
import { drainedNodes } from '../../model/node.ts'
import type { World } from '../../plan/world.ts'

/** The speaker's own options of the same names. */
type OwnSettings = Readonly<{ node: string; drainOnCordon: boolean; mute?: boolean; prefersReady?: boolean }>

type AssumedMembers = Pick<
  World,
  'speakers' | 'interfaces' | 'mute' | 'drained' | 'unaware' | 'treatsTerminatingAsReady'
>

/**
 * Every Node counts as having a live speaker with the flags of this one. No speaker can tell when another one has begun to
 * answer, so only routes are drained.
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
