// SPDX-License-Identifier: Apache-2.0
/**
 * The usable addresses of one family in one pool. Allocation goes through the blocks in the order of the spec,
 * ascending inside each, including network and broadcast addresses. In this order each address has a position 0, 1, 2
 * …. The free positions are a set of intervals, so that a /8 and a /48 cost the same.
 */
import assert from 'node:assert/strict'
import { type Family, type Ip, WIDTH } from '../lib/ip.ts'
import { widestIn } from '../lib/prefix.ts'
import type { AddressBlock, Pool } from '../model/pool.ts'
import { atOrBefore, entryAt, first, firstIndex, insert, remove, type Tree } from './sorted-tree.ts'

/** The largest value of an int64 counter in the pool's status: "unbounded". */
export const UNBOUNDED = 9223372036854775807n
const UNBOUNDED_HOST_BITS = 62

/** spec.avoidBuggyIPs: some old routers drop IPv4 x.x.x.0 and x.x.x.255. */
export function isBuggy({ family, bits }: Ip): boolean {
  const octet = bits & 255n
  return family === 'ipv4' && (octet === 0n || octet === 255n)
}

/** How many addresses of `family` the pool can assign; UNBOUNDED from an IPv6 prefix of 62 host bits on. */
export function capacityOf(pool: Pool, family: Family): bigint {
  let sum = 0n
  for (const block of pool.blocks) {
    if (block.range.family === family) sum += usableIn(block, pool.avoidBuggyIps)
  }
  return sum < UNBOUNDED ? sum : UNBOUNDED
}

function usableIn({ range }: AddressBlock, avoidBuggyIps: boolean): bigint {
  const { family, first: low, last: high } = range
  const widest = WIDTH[family] - widestIn(range)
  if (family === 'ipv6') return widest >= UNBOUNDED_HOST_BITS ? UNBOUNDED : high - low + 1n
  if (!avoidBuggyIps) return high - low + 1n
  const zeros = (high >> 8n) - ((low + 255n) >> 8n) + 1n
  const broadcasts = ((high + 1n) >> 8n) - (low >> 8n)
  return high - low + 1n - zeros - broadcasts
}

type Segment = Readonly<{ first: bigint; last: bigint; start: bigint }>

function lastAtOrBefore(segments: readonly Segment[], by: 'first' | 'start', value: bigint): Segment | undefined {
  return segments[firstIndex(segments.length, (index) => (segments[index]?.[by] ?? 0n) > value) - 1]
}

/** The free positions. They are exact, take memory only by the number of taken ones, and cost O(log n) per call. */
export class FreeRanges {
  /** Sorted by position, which is the order of the spec. */
  readonly #segments: Segment[] = []
  readonly #byAddress: readonly Segment[]
  readonly #skipsBuggy: boolean
  /** First free position of each interval → its last. Intervals never touch. */
  #intervals: Tree<bigint> = null

  constructor(pool: Pool, family: Family) {
    let size = 0n
    for (const { first: low, last: high } of pool.blocks
      .map(({ range }) => range)
      .filter((range) => range.family === family)) {
      this.#segments.push({ first: low, last: high, start: size })
      size += high - low + 1n
    }
    this.#byAddress = this.#segments.toSorted((a, b) => (a.first < b.first ? -1 : 1))
    this.#skipsBuggy = pool.avoidBuggyIps && family === 'ipv4'
    if (size > 0n) this.#intervals = insert(null, 0n, size - 1n)
  }

  positionOf(bits: bigint): bigint {
    const segment = lastAtOrBefore(this.#byAddress, 'first', bits)
    assert(segment && bits <= segment.last, 'the address is in the pool')
    return segment.start + (bits - segment.first)
  }

  addressAt(position: bigint): bigint {
    const segment = lastAtOrBefore(this.#segments, 'start', position)
    assert(segment && position - segment.start <= segment.last - segment.first, 'the position is in the pool')
    return segment.first + (position - segment.start)
  }

  /** The first free position that may be assigned; null: the pool is full. */
  firstFree(): bigint | null {
    for (let entry = first(this.#intervals); entry !== null; entry = first(this.#intervals)) {
      const buggy = this.#skipsBuggy && isBuggy({ family: 'ipv4', bits: this.addressAt(entry.key) })
      if (!buggy) return entry.key
      this.take(entry.key) // for good: it is never assigned, so it is never given back
    }
    return null
  }

  /** The free addresses that may be assigned, in order. Change nothing while reading them. */
  *addresses(): Generator<bigint> {
    for (let index = 0, entry = first(this.#intervals); entry !== null; entry = entryAt(this.#intervals, ++index)) {
      for (let position = entry.key; position <= entry.value; position++) {
        const bits = this.addressAt(position)
        if (!(this.#skipsBuggy && isBuggy({ family: 'ipv4', bits }))) yield bits
      }
    }
  }

  /** Marks a free position as taken. */
  take(position: bigint): void {
    const interval = atOrBefore(this.#intervals, position)
    assert(interval && position <= interval.value, 'only a free position can be taken')
    this.#intervals = remove(this.#intervals, interval.key)
    if (interval.key < position) this.#intervals = insert(this.#intervals, interval.key, position - 1n)
    if (position < interval.value) this.#intervals = insert(this.#intervals, position + 1n, interval.value)
  }

  /** Marks a taken position as free. */
  giveBack(position: bigint): void {
    const before = atOrBefore(this.#intervals, position)
    assert(!before || before.value < position, 'only a taken position can be given back')
    const after = atOrBefore(this.#intervals, position + 1n)
    const start = before?.value === position - 1n ? before.key : position
    const end = after?.key === position + 1n ? after.value : position
    if (end !== position) this.#intervals = remove(this.#intervals, position + 1n)
    this.#intervals = insert(this.#intervals, start, end)
  }
}
