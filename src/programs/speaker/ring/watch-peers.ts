// SPDX-License-Identifier: Apache-2.0
/**
 * Selects the pairs of members that run BFD with each other. All members know the same member set, so both ends of a
 * session compute the same result.
 */
import { hash } from 'node:crypto'
import { MOST_MEMBERS } from '../../../gossip/members.ts'
import { remember } from '../../../lib/remember.ts'

/** Maximum number of members that form a full BFD mesh. */
const FULL_MESH = 32
/**
 * Number of successors, and also of predecessors, on the hash ring with which each member runs BFD when the cluster is
 * too large for a full mesh.
 */
export const REACH = 3

/**
 * Returns the members with which `self` runs BFD, in their order on the hash ring of the SHA-256 of their names. The
 * relation is symmetric. `self` is treated as a member even if it is not in `members`.
 */
export function watchPeers(self: string, members: readonly string[]): string[] {
  const names = [...new Set(members).add(self)]
  const unsorted = new Float64Array(names.map(placeOf))
  const ring = unsorted.toSorted()
  const own = ring.indexOf(placeOf(self))
  const nameAt = (step: number) => names[unsorted.indexOf(ring.at((own + step) % ring.length) ?? 0)] ?? ''
  if (ring.length <= FULL_MESH) return stepsUpTo(ring.length - 1).map(nameAt)
  const steps = stepsUpTo(REACH)
  return [...steps, ...steps.map((step) => step - REACH - 1)].map(nameAt)
}

function stepsUpTo(last: number): number[] {
  return Array.from({ length: last }, (_, at) => at + 1)
}

/** Hash ring positions by name. They are cached because each change of one member triggers a pass over all members. */
const places = new Map<string, number>()

/** Returns a member's position on the hash ring: the first 48 bits of the SHA-256 of its name. */
function placeOf(name: string): number {
  const known = places.get(name)
  if (known !== undefined) return known
  const value = hash('sha256', name, 'buffer').readUIntBE(0, 6)
  remember(places, { key: name, value, most: MOST_MEMBERS })
  return value
}
