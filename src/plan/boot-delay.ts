// SPDX-License-Identifier: Apache-2.0
/** Ranks the nodes that have just booted below those that can serve (docs/concepts/election.md#boot-delay). */
import type { ClusterState } from './planner-input.ts'

/** In a message, this phrase follows the name of a node that is in its boot delay. */
export const BOOT_DELAY_PHRASE = 'has just booted'

/**
 * This exceeds the summed penalties of any node that can serve, such as a drained one. It is below the penalty for any
 * defect, which is at least 16 (see `PENALTIES` in bgp.ts and eligibility.ts).
 */
const BOOT_DELAY_PENALTY = 8

/**
 * Returns a node's penalty for its boot delay, or 0 if it has none. The penalty includes a fraction below 1, so that
 * the node whose delay ends first wins. Otherwise an address could move to a node that booted later, and back when the
 * first delay ends.
 */
export function getBootDelayPenalty(node: string, { bootDelays }: ClusterState): number {
  const position = bootDelays?.get(node)
  if (!bootDelays || position === undefined) return 0

  return BOOT_DELAY_PENALTY + position / bootDelays.size
}
