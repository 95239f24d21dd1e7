// SPDX-License-Identifier: Apache-2.0
import { first, insert, remove, sizeOf, type Tree } from './sorted-tree.ts'

/** Ranks are smaller than 2 to this power: a time of at most 48 bits, followed by a position of 130 bits. */
const RANK_BITS = 192n

/**
 * The retained addresses of one pool and family that no Service uses, in the order in which a full pool reassigns them. An
 * address is represented by its rank, which is lowest for the one that has been retained longest. Every call costs O(log n).
 * If several namespaces retain an address, its `namespace` lists them with commas, and the list counts as one more namespace.
 */
export class RetainedAddresses {
  readonly #ranksByNamespace = new Map<string, Tree<null>>()
  /** The lowest rank of each namespace. The namespace that retains most comes first. */
  #oldestOfEach: Tree<bigint> = null
  /** For each namespace, the addresses that it retains together with other namespaces. */
  readonly #sharedRanks = new Map<string, Tree<null>>()
  #size = 0

  get size(): number {
    return this.#size
  }

  add(namespace: string, rank: bigint): void {
    this.#update(namespace, (ranks) => insert(ranks, rank, null))
  }

  delete(namespace: string, rank: bigint): void {
    this.#update(namespace, (ranks) => remove(ranks, rank))
  }

  /** How many addresses the namespace retains. */
  count(namespace: string): number {
    return sizeOf(this.#ranksByNamespace.get(namespace) ?? null)
  }

  /**
   * Returns the rank of the address that a Service of this namespace gets from a full pool: the oldest of its own namespace, then
   * the oldest that it retains together with others, or else the oldest of the namespace that retains most. Without the second step,
   * a tenant with two namespaces could take one address after the other. Undefined if no address is retained.
   */
  findNext(namespace: string): bigint | undefined {
    const own = this.#ranksByNamespace.get(namespace) ?? this.#sharedRanks.get(namespace) ?? null
    return first(own)?.key ?? first(this.#oldestOfEach)?.value
  }

  #update(namespace: string, change: (ranks: Tree<null>) => Tree<null>): void {
    for (const member of namespace.includes(',') ? namespace.split(',') : []) {
      const ranks = change(this.#sharedRanks.get(member) ?? null)
      if (ranks === null) this.#sharedRanks.delete(member)
      else this.#sharedRanks.set(member, ranks)
    }
    const before = this.#ranksByNamespace.get(namespace) ?? null
    const [oldCount, oldRank] = [sizeOf(before), first(before)?.key]
    if (oldRank !== undefined) this.#oldestOfEach = remove(this.#oldestOfEach, buildKey(oldCount, oldRank))
    const after = change(before)
    const [count, rank] = [sizeOf(after), first(after)?.key]
    this.#size += count - oldCount
    if (rank === undefined) return void this.#ranksByNamespace.delete(namespace)
    this.#ranksByNamespace.set(namespace, after)
    this.#oldestOfEach = insert(this.#oldestOfEach, buildKey(count, rank), rank)
  }
}

function buildKey(count: number, rank: bigint): bigint {
  return (BigInt(-count) << RANK_BITS) + rank
}
