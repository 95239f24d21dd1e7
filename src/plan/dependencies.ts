// SPDX-License-Identifier: Apache-2.0
/**
 * Tracks the nodes on which a Service's plan depends, so that a membership change replans only the affected Services.
 * In a large cluster a plan depends on few nodes: a speaker does not announce as long as one particular node outranks
 * it, whatever the others do. A change of the local node, the configuration or the election rules invalidates all
 * plans.
 */
import { crc32 } from 'node:zlib'
import type { ClusterState, PlanDependencyPredicate } from './cluster-state.ts'

/** Dependency of a plan that a change of any node may invalidate. */
export const DEPENDS_ON_ALL_NODES: PlanDependencyPredicate = () => true

/** Up to this number of speakers, the full election is as cheap as the shortcut, and it also identifies the owner. */
export const MAX_FULL_ELECTION_SPEAKERS = 16

/**
 * Reports whether plan dependencies capture every effect of a membership change. They do not in small clusters, nor
 * while a node is drained and some speakers do not support draining, because a third node then decides which of two
 * others ranks first.
 */
export function canTrackDependencies({ speakers, drained, legacySpeakers }: ClusterState): boolean {
  return speakers.size > MAX_FULL_ELECTION_SPEAKERS && !(drained?.size && legacySpeakers?.size)
}

const nodeArrayCache = new WeakMap<ReadonlySet<string>, readonly string[]>()

/**
 * Returns up to `count` nodes that match a predicate. The search starts at a position derived from `seed`, such as an
 * address, so that each node is found for few Services and its failure affects only those.
 */
export function findNodesFromSeed(
  nodes: ReadonlySet<string>,
  { seed, count }: Readonly<{ seed: string; count: number }>,
  predicate: (node: string) => boolean,
): string[] {
  const all = nodeArrayCache.get(nodes) ?? [...nodes]
  nodeArrayCache.set(nodes, all)
  const start = crc32(seed)
  const found: string[] = []
  for (let step = 0; step < all.length && found.length < count; step++) {
    const node = all[(start + step) % all.length]
    if (node !== undefined && predicate(node)) found.push(node)
  }
  return found
}
