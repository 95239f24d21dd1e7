// SPDX-License-Identifier: Apache-2.0
/** Ranks the nodes that have just booted below those that can serve (docs/concepts/election.md#boot-delay). */
import type { ClusterState } from './planner-input.ts'

/** Follows the name of a node that is in its boot delay. */
export const BOOT_DELAY_PHRASE = 'has just booted'

/** This exceeds the summed penalties of a node that can serve, such as a drained one. Those of defects begin at 16. */
const BOOT_DELAY_PENALTY = 8

/**
 * Returns a node's penalty for its boot delay, or 0 if it has none. It includes a fraction below 1, which prefers the
 * node whose delay ends first. Without it, an address could move to a later node, and back when the first delay ends.
 */
export function getBootDelayPenalty(node: string, { bootDelays }: ClusterState): number {
  const position = bootDelays?.get(node)
  if (!bootDelays || position === undefined) return 0

  return BOOT_DELAY_PENALTY + position / bootDelays.size
}
