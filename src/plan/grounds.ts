// SPDX-License-Identifier: Apache-2.0
/**
 * What an answer about one Service rests on. In a large ring that is a few nodes: a speaker stays silent as long as one
 * certain node comes before it, whatever the others do. A speaker asks again only if a change of the ring touches a ground.
 * A change of its own node, of the configuration or of the rules of the election touches all answers.
 */
import { crc32 } from 'node:zlib'
import type { GroundTest, World } from './world.ts'

/** The answer may change with any node. */
export const ALL_NODES: GroundTest = () => true

/** Up to this number of speakers the whole election costs as little as a short cut, and names the owner. */
export const FEW_SPEAKERS = 16

/**
 * Whether grounds tell all that a change of the ring does. They do not while a node is drained
 * beside speakers that do not know of it: there, a third node decides which of two others comes first.
 */
export function hasGrounds({ speakers, drained, unaware }: World): boolean {
  return speakers.size > FEW_SPEAKERS && !(drained?.size && unaware?.size)
}

const listed = new WeakMap<ReadonlySet<string>, readonly string[]>()

/**
 * Up to `count` nodes that are wanted. Each `seed`, such as an address, begins the search at another node: each node is
 * then found for few Services, and its death concerns only these.
 */
export function findAround(
  nodes: ReadonlySet<string>,
  { seed, count }: Readonly<{ seed: string; count: number }>,
  isWanted: (node: string) => boolean,
): string[] {
  const all = listed.get(nodes) ?? [...nodes]
  listed.set(nodes, all)
  const start = crc32(seed)
  const found: string[] = []
  for (let step = 0; step < all.length && found.length < count; step++) {
    const node = all[(start + step) % all.length]
    if (node !== undefined && isWanted(node)) found.push(node)
  }
  return found
}
