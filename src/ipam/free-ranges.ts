// SPDX-License-Identifier: Apache-2.0
/**
 * Tracks the free addresses of one IP family in one pool. Allocation goes through the address ranges in spec order,
 * ascending within each range and including network and broadcast addresses. This order gives each address a position
 * 0, 1, 2 and so on. Free positions are stored as a set of intervals, so a /8 and a /48 cost the same.
 */
import assert from 'node:assert/strict'
import {
  findFloorEntry,
  findIndexByBinarySearch,
  findMinEntry,
  getSortedMapEntryAt,
  insertSortedMapEntry,
  removeSortedMapEntry,
  type SortedMap,
} from '../lib/sorted-map.ts'
import type { AddressBlock, Pool } from '../model/pool/pool.ts'
import { ADDRESS_BITS, type Ip, type IpFamily } from '../net/ip.ts'
import { findWidestPrefixLength } from '../net/prefix.ts'

/** Capacity reported for a pool that is too large to count: the maximum of the int64 counters in the pool's status. */
export const UNBOUNDED_CAPACITY = 9223372036854775807n
const UNBOUNDED_HOST_BITS = 62

/**
 * Returns whether spec.avoidBuggyIPs excludes the address. Some old routers drop IPv4 addresses that end in .0 or .255.
 */
export function isBuggyIp({ family, bits }: Ip): boolean {
  const octet = bits & 255n
  return family === 'ipv4' && (octet === 0n || octet === 255n)
}

/**
 * Returns how many addresses of `family` the pool can assign. Returns `UNBOUNDED_CAPACITY` if the pool has an IPv6
 * prefix with 62 or more host bits.
 */
export function getPoolCapacity(pool: Pool, family: IpFamily): bigint {
  let sum = 0n
  for (const block of pool.blocks) {
    if (block.range.family === family) sum += countUsableAddresses(block, pool.avoidBuggyIps)
  }
  return sum < UNBOUNDED_CAPACITY ? sum : UNBOUNDED_CAPACITY
}

/** Returns how many addresses of a block can be assigned, or `UNBOUNDED_CAPACITY` for a huge IPv6 block. */
function countUsableAddresses({ range }: AddressBlock, avoidBuggyIps: boolean): bigint {
  const { family, first, last } = range
  const size = last - first + 1n
  const widestHostBits = ADDRESS_BITS[family] - findWidestPrefixLength(range)
  if (family === 'ipv6') return widestHostBits >= UNBOUNDED_HOST_BITS ? UNBOUNDED_CAPACITY : size
  if (!avoidBuggyIps) return size

  const endingIn0 = countMultiplesOf256(first, last)
  // An address ends in .255 if the next address ends in .0.
  const endingIn255 = countMultiplesOf256(first + 1n, last + 1n)
  return size - endingIn0 - endingIn255
}

/** Counts the multiples of 256 from `first` to `last` inclusive. As IPv4 addresses, they are those that end in .0. */
function countMultiplesOf256(first: bigint, last: bigint): bigint {
  const firstRoundedUp = (first + 255n) / 256n
  const lastRoundedDown = last / 256n
  return lastRoundedDown - firstRoundedUp + 1n
}

/** One address range of a pool. `first` and `last` are addresses, and `start` is the position of `first`. */
type Segment = Readonly<{ first: bigint; last: bigint; start: bigint }>

/** Returns the last segment whose field `by` is at most `value`. The segments must be sorted by that field. */
function findFloorSegment(segments: readonly Segment[], by: 'first' | 'start', value: bigint): Segment | undefined {
  const firstAbove = findIndexByBinarySearch(segments.length, (index) => (segments[index]?.[by] ?? 0n) > value)
  return segments[firstAbove - 1]
}

/**
 * Interval set of the free addresses in a pool, identified by their position in allocation order. It is exact, its
 * memory grows only with the number of used addresses, and each call costs O(log n).
 */
export class FreeAddressRanges {
  /** Address ranges sorted by position, which is the order of the spec. */
  readonly #segments: Segment[] = []
  readonly #byAddress: readonly Segment[]
  readonly #skipsBuggy: boolean
  /** Maps the first position of each free interval to its last. Intervals are never adjacent. */
  #intervals: SortedMap<bigint> = null

  constructor(pool: Pool, family: IpFamily) {
    let size = 0n
    for (const { range } of pool.blocks) {
      if (range.family !== family) continue
      this.#segments.push({ first: range.first, last: range.last, start: size })
      size += range.last - range.first + 1n
    }

    this.#byAddress = this.#segments.toSorted((a, b) => (a.first < b.first ? -1 : 1))
    this.#skipsBuggy = pool.avoidBuggyIps && family === 'ipv4'
    if (size > 0n) this.#intervals = insertSortedMapEntry(null, 0n, size - 1n)
  }

  toPosition(bits: bigint): bigint {
    const segment = findFloorSegment(this.#byAddress, 'first', bits)
    assert(segment && bits <= segment.last, 'the address is in the pool')
    return segment.start + (bits - segment.first)
  }

  toAddress(position: bigint): bigint {
    const segment = findFloorSegment(this.#segments, 'start', position)
    assert(segment && position - segment.start <= segment.last - segment.first, 'the position is in the pool')
    return segment.first + (position - segment.start)
  }

  /** Returns the first free position that may be assigned, or null if the pool is exhausted. */
  findFirstFree(): bigint | null {
    for (let entry = findMinEntry(this.#intervals); entry !== null; entry = findMinEntry(this.#intervals)) {
      const buggy = this.#skipsBuggy && isBuggyIp({ family: 'ipv4', bits: this.toAddress(entry.key) })
      if (!buggy) return entry.key
      this.markUsed(entry.key) // This is permanent: the address is never assigned, so it is never freed.
    }
    return null
  }

  /** Yields the free addresses that may be assigned, in allocation order. Do not modify the set while iterating. */
  *listFree(): Generator<bigint> {
    for (let index = 0; ; index++) {
      const interval = getSortedMapEntryAt(this.#intervals, index)
      if (interval === null) return

      for (let position = interval.key; position <= interval.value; position++) {
        const bits = this.toAddress(position)
        const isSkipped = this.#skipsBuggy && isBuggyIp({ family: 'ipv4', bits })
        if (!isSkipped) yield bits
      }
    }
  }

  /** Marks a free position as used. Throws if the position is not free. */
  markUsed(position: bigint): void {
    const interval = findFloorEntry(this.#intervals, position)
    assert(interval && position <= interval.value, 'only a free position can be taken')

    // Replace the interval with its parts before and after the position.
    const { key: first, value: last } = interval
    this.#intervals = removeSortedMapEntry(this.#intervals, first)
    if (first < position) this.#intervals = insertSortedMapEntry(this.#intervals, first, position - 1n)
    if (position < last) this.#intervals = insertSortedMapEntry(this.#intervals, position + 1n, last)
  }

  /** Marks a used position as free. Throws if the position is already free. */
  markFree(position: bigint): void {
    const before = findFloorEntry(this.#intervals, position)
    assert(!before || before.value < position, 'only a taken position can be given back')

    // Merge the position with the free intervals that are adjacent to it. The `key` of an interval is its first
    // position, and the `value` is its last.
    const after = findFloorEntry(this.#intervals, position + 1n)
    const joinsBefore = before?.value === position - 1n
    const joinsAfter = after?.key === position + 1n
    const first = joinsBefore ? before.key : position
    const last = joinsAfter ? after.value : position

    // The merged interval overwrites the one before it, which has the same key.
    if (joinsAfter) this.#intervals = removeSortedMapEntry(this.#intervals, after.key)
    this.#intervals = insertSortedMapEntry(this.#intervals, first, last)
  }
}
