// SPDX-License-Identifier: Apache-2.0
/** Counts BFD session failures between two samples of an endpoint's counters. */

/**
 * Counters of one endpoint of a BFD session: its local discriminator and the number of times that the session went
 * down.
 */
export type BfdEndpointCounters = Readonly<{ id: number; downs: number }>

/**
 * Returns the number of session failures between two samples of one endpoint. Throws if the counter decreased or is
 * missing.
 */
export function countFlaps(before: BfdEndpointCounters, after: BfdEndpointCounters): number {
  // A new discriminator means that the old session failed and the new one started counting at 0.
  const count = after.id === before.id ? after.downs - before.downs : after.downs + 1
  if (!(count >= 0)) {
    throw new Error(`down counter changed from ${before.downs} to ${after.downs} in the same session ${after.id}`)
  }
  return count
}
