// SPDX-License-Identifier: Apache-2.0
/**
 * Selects the pairs of speakers that run BFD with each other. All speakers know the same memberlist members, so both
 * ends of a session compute the same result.
 */
import { hash } from 'node:crypto'
import { MAX_MEMBERS } from '../../gossip/member-table.ts'
import { setEvictingOldest } from '../../lib/bounded-map.ts'

/** Maximum number of members that form a full BFD mesh. */
const MAX_FULL_MESH_MEMBERS = 32
/**
 * Number of successors, and also of predecessors, on the hash ring with which each member runs BFD when the cluster is
 * too large for a full mesh.
 */
export const BFD_MESH_PEERS_PER_HASH_RING_SIDE = 3

/**
 * Returns the speakers with which the local speaker (`self`) runs BFD, in their order on a hash ring of the SHA-256 of
 * their names. The relation is symmetric. `self` is treated as a member even if it is not in `members`.
 */
export function selectBfdMeshPeers(self: string, members: readonly string[]): string[] {
  // The ring is the sorted list of the members' hashes. `positions` has the same hashes in the order of `names`, and
  // so leads from a hash back to its name.
  const names = [...new Set(members).add(self)]
  const positions = new Float64Array(names.map(computeHashPosition))
  const hashRing = positions.toSorted()
  const selfIndex = hashRing.indexOf(computeHashPosition(self))

  /** Returns the member that is `offset` steps after `self` on the ring, or before it if `offset` is negative. */
  const getNameAtOffset = (offset: number) => {
    const position = hashRing.at((selfIndex + offset) % hashRing.length) ?? 0
    return names[positions.indexOf(position)] ?? ''
  }

  if (hashRing.length <= MAX_FULL_MESH_MEMBERS) return listOffsets(hashRing.length - 1).map(getNameAtOffset)

  const successorOffsets = listOffsets(BFD_MESH_PEERS_PER_HASH_RING_SIDE)
  const predecessorOffsets = successorOffsets.map((offset) => -offset).toReversed()
  return [...successorOffsets, ...predecessorOffsets].map(getNameAtOffset)
}

/** Returns the numbers from 1 to `last`. */
function listOffsets(last: number): number[] {
  return Array.from({ length: last }, (_, index) => index + 1)
}

/** Hash ring positions by name. They are cached because each change of one member triggers a pass over all members. */
const positionCache = new Map<string, number>()

/** Returns a member's position on the hash ring: the first 48 bits of the SHA-256 of its name. */
function computeHashPosition(name: string): number {
  const cached = positionCache.get(name)
  if (cached !== undefined) return cached

  const value = hash('sha256', name, 'buffer').readUIntBE(0, 6)
  setEvictingOldest(positionCache, { key: name, value, maxSize: MAX_MEMBERS })
  return value
}
