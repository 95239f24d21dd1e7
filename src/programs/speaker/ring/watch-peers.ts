// SPDX-License-Identifier: Apache-2.0
/** Decides which members watch each other. All know the same members, so both ends of a watch get the same result. */
import { hash } from 'node:crypto'
import { MOST_MEMBERS } from '../../../gossip/members.ts'
import { remember } from '../../../lib/remember.ts'

/** Up to this number of members, all watch each other. */
const FULL_MESH = 32
/** Above it, each has a watch with this number of members after it on a ring, and with as many before it. */
export const REACH = 3

/**
 * The members that `self` has a watch with, in their order on the ring of SHA-256 of their names. If a is among those
 * of b, b is among those of a. `self` need not be in `members`: it counts as one of them.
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

/** By name, since each change of one member is followed by a look at all of them. */
const places = new Map<string, number>()

/** The first 48 bits of the hash. */
function placeOf(name: string): number {
  const known = places.get(name)
  if (known !== undefined) return known
  const value = hash('sha256', name, 'buffer').readUIntBE(0, 6)
  remember(places, { key: name, value, most: MOST_MEMBERS })
  return value
}
