// SPDX-License-Identifier: Apache-2.0
/**
 * Stores the claimed addresses in the layout of the native neighbour table (neighbor-table.h): parallel arrays sorted
 * by address, plus the keys for the BPF filter. A change moves memory without allocating, so it takes microseconds even
 * with thousands of addresses.
 */
import type { LinkChoice } from '../lib/neighbors.ts'

/** Marks an address that is announced on all links (NEIGHBOR_EVERYWHERE in C). */
const EVERYWHERE = 0xffff_ffff
/** Unused link lists are removed once all lists together have more entries than this. */
const COMPACT_ABOVE = 4096
const FIRST_CAPACITY = 64

export type NeighborArrays = Readonly<{
  keys: Uint8Array
  firsts: Uint32Array
  counts: Uint32Array
  indexes: Int32Array
  /**
   * The BPF filter key of each address. The keys are ascending, so their order differs from the other arrays, and they
   * may repeat.
   */
  numbers: Uint32Array
}>

export class NeighborTable {
  readonly #keyBytes: number
  readonly #numberOf: (key: Uint8Array) => number
  #length = 0
  #keys: Uint8Array
  #firsts = new Uint32Array(FIRST_CAPACITY)
  #counts = new Uint32Array(FIRST_CAPACITY)
  #numbers = new Uint32Array(FIRST_CAPACITY)
  #indexes: number[] = []
  #firstOf = new Map<string, number>()

  /**
   * Creates a table for addresses of `keyBytes` bytes. The given function computes the BPF filter key of an address.
   */
  constructor(keyBytes: number, numberOf: (key: Uint8Array) => number) {
    this.#keyBytes = keyBytes
    this.#numberOf = numberOf
    this.#keys = new Uint8Array(FIRST_CAPACITY * keyBytes)
  }

  /** Claims an address or changes its links; null releases it. Returns whether the set of addresses changed. */
  set(key: Uint8Array, reach: LinkChoice | null): boolean {
    const at = this.#find(key)
    const there = at < this.#length && this.#compare(at, key) === 0
    if (reach === null) {
      if (there) this.#remove(at)
      return there
    }
    if (!there) this.#insert(at, key)
    this.#firsts[at] = reach === 'all' ? EVERYWHERE : this.#intern(reach)
    this.#counts[at] = reach === 'all' ? 0 : reach.length
    return !there
  }

  /** Returns the links on which an address is announced, or null if it is not claimed. */
  get(key: Uint8Array): LinkChoice | null {
    const at = this.#find(key)
    return at < this.#length && this.#compare(at, key) === 0 ? this.#reach(at) : null
  }

  /** Yields each address with its links. The address bytes are valid until the next change. */
  *[Symbol.iterator](): Generator<readonly [key: Uint8Array, reach: LinkChoice]> {
    for (let at = 0; at < this.#length; at++) {
      yield [this.#keys.subarray(at * this.#keyBytes, (at + 1) * this.#keyBytes), this.#reach(at)]
    }
  }

  /** Returns views of the current arrays, valid until the next change. */
  arrays(): NeighborArrays {
    if (this.#indexes.length > COMPACT_ABOVE) this.#compact()
    return {
      keys: this.#keys.subarray(0, this.#length * this.#keyBytes),
      firsts: this.#firsts.subarray(0, this.#length),
      counts: this.#counts.subarray(0, this.#length),
      indexes: Int32Array.from(this.#indexes),
      numbers: this.#numbers.subarray(0, this.#length),
    }
  }

  #reach(at: number): LinkChoice {
    const first = this.#firsts[at] ?? EVERYWHERE
    return first === EVERYWHERE ? 'all' : this.#indexes.slice(first, first + (this.#counts[at] ?? 0))
  }

  /** Returns the index of the first address that is not below `key`. */
  #find(key: Uint8Array): number {
    return firstNot((i) => this.#compare(i, key) < 0, this.#length)
  }

  #compare(at: number, key: Uint8Array): number {
    const start = at * this.#keyBytes
    for (let i = 0; i < this.#keyBytes; i++) {
      const difference = (this.#keys[start + i] ?? 0) - (key[i] ?? 0)
      if (difference !== 0) return difference
    }
    return 0
  }

  #findNumber(number: number): number {
    return firstNot((i) => (this.#numbers[i] ?? 0) < number, this.#length)
  }

  #insert(at: number, key: Uint8Array): void {
    const number = this.#numberOf(key)
    const numberAt = this.#findNumber(number)
    if (this.#length === this.#firsts.length) this.#grow()
    this.#move(at, at + 1)
    this.#numbers.copyWithin(numberAt + 1, numberAt, this.#length)
    this.#length++
    this.#keys.set(key, at * this.#keyBytes)
    this.#numbers[numberAt] = number
  }

  #remove(at: number): void {
    const bytes = this.#keyBytes
    const numberAt = this.#findNumber(this.#numberOf(this.#keys.subarray(at * bytes, (at + 1) * bytes)))
    this.#move(at + 1, at)
    this.#numbers.copyWithin(numberAt, numberAt + 1, this.#length)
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
    this.#firsts = grown(this.#firsts)
    this.#counts = grown(this.#counts)
    this.#numbers = grown(this.#numbers)
  }

  /** Returns the offset of a link list in `#indexes`, adding it if necessary. Equal lists share one offset. */
  #intern(links: readonly number[]): number {
    const key = links.join()
    const known = this.#firstOf.get(key)
    if (known !== undefined) return known
    const first = this.#indexes.length
    this.#indexes.push(...links)
    this.#firstOf.set(key, first)
    return first
  }

  #compact(): void {
    const before = this.#indexes
    this.#indexes = []
    this.#firstOf = new Map()
    for (let i = 0; i < this.#length; i++) {
      const first = this.#firsts[i] ?? EVERYWHERE
      if (first !== EVERYWHERE) this.#firsts[i] = this.#intern(before.slice(first, first + (this.#counts[i] ?? 0)))
    }
  }
}

/** Finds the first index below `length` for which `isBelow` is false, by binary search; `length` if there is none. */
function firstNot(isBelow: (index: number) => boolean, length: number): number {
  let low = 0
  let high = length
  while (low < high) {
    const middle = (low + high) >>> 1
    if (isBelow(middle)) low = middle + 1
    else high = middle
  }
  return low
}

function grown(array: Uint32Array): Uint32Array<ArrayBuffer> {
  const larger = new Uint32Array(2 * array.length)
  larger.set(array)
  return larger
}
