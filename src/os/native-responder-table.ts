// SPDX-License-Identifier: Apache-2.0
/**
 * Stores the addresses that this node announces in the memory layout that the native ARP/NDP responder reads
 * (neighbor-table.h): parallel arrays sorted by address, plus the keys for the BPF filter. A change moves memory
 * without allocating, so it takes microseconds even with thousands of addresses.
 *
 * `keys` holds the address bytes. The lists of interface indexes are concatenated in `indexes`, and address number i is
 * announced on the `counts[i]` interfaces that start at `indexes[firsts[i]]`. Addresses with equal lists share one.
 */
import type { LinkSelection } from '../net/neighbor-fast-path.ts'

/** Marks an address that is announced on all links (NEIGHBOR_ALL_INTERFACES in C). */
const ALL_LINKS = 0xffff_ffff
/** Unused link lists are removed once all lists together have more entries than this. */
const COMPACTION_THRESHOLD = 4096
const INITIAL_CAPACITY = 64

export type NativeResponderTableArrays = Readonly<{
  keys: Uint8Array
  firsts: Uint32Array
  counts: Uint32Array
  indexes: Int32Array
  /**
   * The BPF filter key of each address. The keys are ascending, so their order differs from the other arrays, and they
   * may repeat.
   */
  filterKeys: Uint32Array
}>

export class NativeResponderTable {
  readonly #keyBytes: number
  readonly #toFilterKey: (key: Uint8Array) => number
  #length = 0
  #keys: Uint8Array
  #firsts = new Uint32Array(INITIAL_CAPACITY)
  #counts = new Uint32Array(INITIAL_CAPACITY)
  #filterKeys = new Uint32Array(INITIAL_CAPACITY)
  #indexes: number[] = []
  #offsetByLinkList = new Map<string, number>()

  /**
   * Creates a table for addresses of `keyBytes` bytes. The given function computes the BPF filter key of an address.
   */
  constructor(keyBytes: number, toFilterKey: (key: Uint8Array) => number) {
    this.#keyBytes = keyBytes
    this.#toFilterKey = toFilterKey
    this.#keys = new Uint8Array(INITIAL_CAPACITY * keyBytes)
  }

  /** Claims an address or changes its links; null releases it. Returns whether the set of addresses changed. */
  set(key: Uint8Array, links: LinkSelection | null): boolean {
    const at = this.#find(key)
    const exists = at < this.#length && this.#compare(at, key) === 0
    if (links === null) {
      if (exists) this.#remove(at)
      return exists
    }

    if (!exists) this.#insert(at, key)

    // Record where the address's list of links starts in #indexes, and how long it is.
    this.#firsts[at] = links === 'all' ? ALL_LINKS : this.#intern(links)
    this.#counts[at] = links === 'all' ? 0 : links.length
    return !exists
  }

  /** Returns the links on which an address is announced, or null if it is not claimed. */
  get(key: Uint8Array): LinkSelection | null {
    const at = this.#find(key)
    return at < this.#length && this.#compare(at, key) === 0 ? this.#getLinks(at) : null
  }

  /** Yields each address with its links. The address bytes are valid until the next change. */
  *[Symbol.iterator](): Generator<readonly [key: Uint8Array, reach: LinkSelection]> {
    for (let at = 0; at < this.#length; at++) {
      yield [this.#keys.subarray(at * this.#keyBytes, (at + 1) * this.#keyBytes), this.#getLinks(at)]
    }
  }

  /** Returns views of the current arrays, valid until the next change. Unused link lists may be removed first. */
  getArrays(): NativeResponderTableArrays {
    if (this.#indexes.length > COMPACTION_THRESHOLD) this.#compact()
    return {
      keys: this.#keys.subarray(0, this.#length * this.#keyBytes),
      firsts: this.#firsts.subarray(0, this.#length),
      counts: this.#counts.subarray(0, this.#length),
      indexes: Int32Array.from(this.#indexes),
      filterKeys: this.#filterKeys.subarray(0, this.#length),
    }
  }

  #getLinks(at: number): LinkSelection {
    const first = this.#firsts[at] ?? ALL_LINKS
    return first === ALL_LINKS ? 'all' : this.#indexes.slice(first, first + (this.#counts[at] ?? 0))
  }

  /** Returns the index of the first address that is not below `key`. */
  #find(key: Uint8Array): number {
    return findLowerBound((i) => this.#compare(i, key) < 0, this.#length)
  }

  #compare(at: number, key: Uint8Array): number {
    const start = at * this.#keyBytes
    for (let i = 0; i < this.#keyBytes; i++) {
      const difference = (this.#keys[start + i] ?? 0) - (key[i] ?? 0)
      if (difference !== 0) return difference
    }
    return 0
  }

  #findFilterKey(filterKey: number): number {
    return findLowerBound((i) => (this.#filterKeys[i] ?? 0) < filterKey, this.#length)
  }

  /** Inserts an address at index `at`. The caller sets its links. */
  #insert(at: number, key: Uint8Array): void {
    // The filter keys are sorted separately, so the filter key has a position of its own.
    const filterKey = this.#toFilterKey(key)
    const filterKeyAt = this.#findFilterKey(filterKey)

    const isFull = this.#length === this.#firsts.length
    if (isFull) this.#grow()

    // Open a gap at both positions.
    this.#move(at, at + 1)
    this.#filterKeys.copyWithin(filterKeyAt + 1, filterKeyAt, this.#length)
    this.#length++

    this.#keys.set(key, at * this.#keyBytes)
    this.#filterKeys[filterKeyAt] = filterKey
  }

  #remove(at: number): void {
    const key = this.#keys.subarray(at * this.#keyBytes, (at + 1) * this.#keyBytes)
    const filterKeyAt = this.#findFilterKey(this.#toFilterKey(key))

    this.#move(at + 1, at)
    this.#filterKeys.copyWithin(filterKeyAt, filterKeyAt + 1, this.#length)
    this.#length--
  }

  /** Shifts all entries from index `from` to the adjacent index `to`. The arrays must have enough capacity. */
  #move(from: number, to: number): void {
    const bytes = this.#keyBytes
    this.#keys.copyWithin(to * bytes, from * bytes, this.#length * bytes)
    this.#firsts.copyWithin(to, from, this.#length)
    this.#counts.copyWithin(to, from, this.#length)
  }

  #grow(): void {
    const keys = new Uint8Array(2 * this.#keys.length)
    keys.set(this.#keys)
    this.#keys = keys
    this.#firsts = doubleCapacity(this.#firsts)
    this.#counts = doubleCapacity(this.#counts)
    this.#filterKeys = doubleCapacity(this.#filterKeys)
  }

  /** Returns the offset of a link list in `#indexes`, adding it if necessary. Equal lists share one offset. */
  #intern(links: readonly number[]): number {
    const key = links.join()
    const known = this.#offsetByLinkList.get(key)
    if (known !== undefined) return known

    const first = this.#indexes.length
    this.#indexes.push(...links)
    this.#offsetByLinkList.set(key, first)
    return first
  }

  /** Removes the link lists that no address uses any more, by building `#indexes` anew from those that are in use. */
  #compact(): void {
    const oldIndexes = this.#indexes
    this.#indexes = []
    this.#offsetByLinkList = new Map()

    for (let i = 0; i < this.#length; i++) {
      const first = this.#firsts[i] ?? ALL_LINKS
      if (first === ALL_LINKS) continue

      const links = oldIndexes.slice(first, first + (this.#counts[i] ?? 0))
      this.#firsts[i] = this.#intern(links)
    }
  }
}

/** Finds the first index below `length` for which `isBelow` is false, by binary search; `length` if there is none. */
function findLowerBound(isBelow: (index: number) => boolean, length: number): number {
  let low = 0
  let high = length
  while (low < high) {
    const middle = (low + high) >>> 1
    if (isBelow(middle)) low = middle + 1
    else high = middle
  }
  return low
}

function doubleCapacity(array: Uint32Array): Uint32Array<ArrayBuffer> {
  const larger = new Uint32Array(2 * array.length)
  larger.set(array)
  return larger
}
