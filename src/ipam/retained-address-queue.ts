// SPDX-License-Identifier: Apache-2.0
import {
  countSortedMapEntries,
  findMinEntry,
  insertSortedMapEntry,
  removeSortedMapEntry,
  type SortedMap,
} from '../lib/sorted-map.ts'

/**
 * Upper bound on the width of a rank in bits. A rank is a timestamp of at most 48 bits followed by a position of 130
 * bits.
 */
const RANK_BITS = 192n

/**
 * Orders the retained, unused addresses of one pool and IP family for reassignment when the pool is exhausted. An
 * address is represented by its rank, which is lowest for the address retained longest. Every call costs O(log n). If
 * several namespaces retain an address, its `namespace` is a comma-separated list, which is treated as one more
 * namespace.
 */
export class RetainedAddressQueue {
  readonly #ranksByNamespace = new Map<string, SortedMap<null>>()
  /** The lowest rank of each namespace, ordered so that the namespace that retains most addresses comes first. */
  #oldestByNamespace: SortedMap<bigint> = null
  /** For each namespace, the addresses that it retains together with other namespaces. */
  readonly #sharedRanks = new Map<string, SortedMap<null>>()
  #size = 0

  get size(): number {
    return this.#size
  }

  add(namespace: string, rank: bigint): void {
    this.#update(namespace, (ranks) => insertSortedMapEntry(ranks, rank, null))
  }

  delete(namespace: string, rank: bigint): void {
    this.#update(namespace, (ranks) => removeSortedMapEntry(ranks, rank))
  }

  /** Returns how many addresses the namespace retains. */
  count(namespace: string): number {
    return countSortedMapEntries(this.#ranksByNamespace.get(namespace) ?? null)
  }

  /**
   * Returns the rank of the address that an exhausted pool reassigns to a Service of this namespace, or undefined if no
   * address is retained.
   *
   * The first choice is the oldest address that only this namespace retains. The second choice is the oldest address
   * that this namespace retains together with other namespaces. The last choice is the oldest address of the namespace
   * that retains the most addresses. Without the second choice, a tenant with two namespaces could take all retained
   * addresses one by one.
   */
  findNext(namespace: string): bigint | undefined {
    const ranks = this.#ranksByNamespace.get(namespace) ?? this.#sharedRanks.get(namespace) ?? null
    return findMinEntry(ranks)?.key ?? findMinEntry(this.#oldestByNamespace)?.value
  }

  /** Applies `change`, which adds or removes a rank, to the ranks of a namespace, and updates the derived indexes. */
  #update(namespace: string, change: (ranks: SortedMap<null>) => SortedMap<null>): void {
    // If several namespaces retain the address, `namespace` is a comma-separated list. The address is then also listed
    // under each member of that list.
    if (namespace.includes(',')) {
      for (const member of namespace.split(',')) {
        const ranks = change(this.#sharedRanks.get(member) ?? null)
        if (ranks === null) this.#sharedRanks.delete(member)
        else this.#sharedRanks.set(member, ranks)
      }
    }

    // The key of the namespace in `#oldestByNamespace` depends on its ranks, so remove the entry and insert it again.
    const before = this.#ranksByNamespace.get(namespace) ?? null
    const oldCount = countSortedMapEntries(before)
    const oldRank = findMinEntry(before)?.key
    if (oldRank !== undefined) {
      this.#oldestByNamespace = removeSortedMapEntry(this.#oldestByNamespace, buildKey(oldCount, oldRank))
    }

    const after = change(before)
    const count = countSortedMapEntries(after)
    const rank = findMinEntry(after)?.key
    this.#size += count - oldCount

    if (rank === undefined) {
      this.#ranksByNamespace.delete(namespace)
    } else {
      this.#ranksByNamespace.set(namespace, after)
      this.#oldestByNamespace = insertSortedMapEntry(this.#oldestByNamespace, buildKey(count, rank), rank)
    }
  }
}

/** Returns a key that sorts by descending `count`, and then by ascending `rank`. */
function buildKey(count: number, rank: bigint): bigint {
  return (BigInt(-count) << RANK_BITS) + rank
}
