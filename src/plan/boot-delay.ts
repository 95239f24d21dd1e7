// SPDX-License-Identifier: Apache-2.0
/** Ranks the nodes that have just booted below those that can serve (docs/concepts/election.md#boot-delay). */
import type { ClusterState } from './planner-input.ts'

/** Follows the name of a node that is in its boot delay. */
export const BOOT_DELAY_PHRASE = 'has just booted'

/**
 * The least penalty for a boot delay, on Layer 2 and with BGP. The penalties of a node that can serve add up to less
 * than this, and the penalty of each defect is at least twice as much.
 */
const BOOT_DELAY_PENALTY = 8

/**
 * Returns a node's penalty for its boot delay, or 0 if it has none. A fraction below 1 prefers the node whose delay ends
 * first. That node would otherwise lose an address to a later one, and get it back when its own delay ends.
 */
export function getBootDelayPenalty(node: string, { bootDelays }: ClusterState): number {
  const position = bootDelays?.get(node)
  if (!bootDelays || position === undefined) return 0

  return BOOT_DELAY_PENALTY + position / bootDelays.size
}
