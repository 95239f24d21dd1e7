// SPDX-License-Identifier: Apache-2.0
/** Puts a move into words. The web UI uses this file, and so does not bundle the schema's library. */
import { formatTime } from '../lib/time-format.ts'
import type { AddressMove } from './address-move.ts'

/** Returns the cause and the gap of a move, as in "node-1 is drained (drained); there was no gap". */
export function describeCauseAndGap({ cause, message, gapMilliseconds }: AddressMove): string {
  let gap = gapMilliseconds === 0 ? 'there was no gap' : 'the gap is not known'
  if (gapMilliseconds) gap = `nobody announced it for ${(gapMilliseconds / 1000).toFixed(2)} s`

  return `${message} (${cause}); ${gap}`
}

/** Returns all facts about a move, in a clause that starts with "moved from". */
export function describeMove(move: AddressMove): string {
  return `moved from ${move.from} at ${formatTime(move.time)}, because ${describeCauseAndGap(move)}`
}
