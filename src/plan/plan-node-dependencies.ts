// SPDX-License-Identifier: Apache-2.0
/**
 * Tracks the nodes on which a Service's plan depends, so that a membership change replans only the affected Services.
 * In a large cluster a plan depends on few nodes: a speaker does not announce as long as one particular node outranks
 * it, whatever the others do. A change of the local node, the configuration or the election rules invalidates all
 * plans.
 */
import { crc32 } from 'node:zlib'
import { summarizeMetadata } from './members/known-metadata.ts'
import type { ClusterState, PlanDependencyPredicate } from './planner-input.ts'

/** Marks a Service's announcement plan as depending on all nodes, so that a change of any node may invalidate it. */
export const DEPENDS_ON_ALL_NODES: PlanDependencyPredicate = () => true

/**
 * Number of speakers up to which the full Layer 2 election is always run. At that size it is as cheap as the shortcut
 * of finding one higher-ranked node, and it also identifies the winner.
 */
export const MAX_SPEAKERS_FOR_FULL_ELECTION = 16

/**
 * Reports whether the recorded dependencies of the plans show which Services a memberlist change affects. They do not
 * in small clusters. They also do not while a node is drained and some speakers do not support draining. In that case,
 * the order of two nodes can depend on a third node.
 */
export function canTrackDependencies({ speakers, metadata }: ClusterState): boolean {
  const isSmallCluster = speakers.size <= MAX_SPEAKERS_FOR_FULL_ELECTION
  if (isSmallCluster) return false

  const { hasDrainedNode, hasSpeakerWithoutDrain } = summarizeMetadata(metadata)
  return !(hasDrainedNode && hasSpeakerWithoutDrain)
}

const nodeArrayCache = new WeakMap<ReadonlySet<string>, readonly string[]>()

/**
 * Returns up to `count` cluster nodes that match a predicate. The search starts at a position derived from `seed`, such
 * as an IP address, so that the plans of only a few Services depend on each node, and its failure affects only those
 * Services.
 */
export function sampleMatchingNodes(
  nodes: ReadonlySet<string>,
  { seed, count }: Readonly<{ seed: string; count: number }>,
  predicate: (node: string) => boolean,
): string[] {
  const all = nodeArrayCache.getOrInsertComputed(nodes, () => [...nodes])

  const start = crc32(seed)
  const found: string[] = []
  for (let step = 0; step < all.length && found.length < count; step++) {
    const node = all[(start + step) % all.length]
    if (node !== undefined && predicate(node)) found.push(node)
  }
  return found
}
