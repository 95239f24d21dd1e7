// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import type { Family, Ip } from '../lib/ip.ts'
import type { Pool } from '../model/pool.ts'
import type { Promised } from './promises.ts'
import { capacityOf, FreeRanges } from './ranges.ts'
import { RetainedAddresses } from './retained-addresses.ts'
import { type SharingConflict, type Terms, Usage } from './sharing.ts'
import { entryAt, first, firstIndex, insert, rankOf, remove, sizeOf, type Tree } from './sorted-tree.ts'
import type { Taken } from './taken.ts'

type Left = Readonly<{ position: bigint; ports: readonly string[]; isLast: boolean }>

/** Reason why an address is not freely assignable: it is excluded, reserved or retained. */
export type Mark = Taken | (Promised & Pick<Taken, 'ip'>)

/**
 * Number of low bits of a rank that hold the address position. The high bits order retained addresses by time and
 * hinted addresses by the strength of the hint.
 */
const POSITION_BITS = 130n

/** Tracks one IP family of one pool: which Services use which address, and which address is allocated next. */
export class Room {
  readonly family: Family
  /** Total number of addresses that the pool can assign in this IP family. */
  readonly capacity: bigint
  readonly #free: FreeRanges
  readonly #usages = new Map<bigint, Usage>()
  /** Addresses that are not free although they may have no allocation (see `AllocationTable.setUnmanagedAddresses`). */
  readonly #reserved = new Set<bigint>()
  /** Addresses that are excluded (taken.ts), reserved or retained. They are never in `#free`. */
  readonly #taken = new Map<bigint, Mark>()
  /** Unassigned addresses with an in-use hint, ordered by `#getRank` so that weak hints come first. */
  #hinted: Positions = null
  /** Unassigned addresses that are retained, ordered by `#getRank`. */
  readonly #kept = new RetainedAddresses()
  /** Positions of the remaining unassigned addresses in `#states`, which are never allocated automatically. */
  #withheld: Positions = null
  /** The subset of `#withheld` that is excluded only because of a speaker's report. */
  #reported: Positions = null
  #assigned = 0n
  /** Shared addresses, indexed both by the combined `key` and by the sharing key alone (`anyTerms`). */
  readonly #shared = new Map<string, SharedAddresses>()

  constructor(pool: Pool, family: Family) {
    this.family = family
    this.capacity = capacityOf(pool, family)
    this.#free = new FreeRanges(pool, family)
  }

  /** Number of distinct addresses that are allocated or unmanaged. A shared address is counted once. */
  get assigned(): bigint {
    return this.#assigned
  }

  /** Number of unassigned addresses that a Service gets only on explicit request. */
  get withheld(): bigint {
    return BigInt(sizeOf(this.#withheld))
  }

  /** Number of addresses that are retained for deleted Services and are not in use. */
  get kept(): number {
    return this.#kept.size
  }

  /** State of the first withheld address, which error messages give as an example. */
  get firstWithheld(): Mark | undefined {
    const entry = first(this.#withheld)
    return entry ? this.#taken.get(this.#free.addressAt(entry.key)) : undefined
  }

  /**
   * Returns the first address in pool order that is free or shareable with these sharing parameters. If there is none,
   * falls back to the first address with an in-use hint, then to the first that a speaker's report withholds, and only
   * then to a retained address (retained-addresses.ts), because a forged hint or report must not cause a retained
   * address to be reassigned.
   */
  firstUsable(terms: Terms): Ip | null {
    const free = this.#free.firstFree()
    const shared = this.#shared.get(terms.key)?.firstWithout(terms.ports) ?? null
    const isOpen = shared !== null && this.#isShareable(this.#free.addressAt(shared))
    const last =
      findFirstPosition(this.#hinted) ?? first(this.#reported)?.key ?? toPosition(this.#kept.findNext(terms.namespace))
    const position = isOpen && (free === null || shared < free) ? shared : (free ?? last)
    return position === undefined ? null : { family: this.family, bits: this.#free.addressAt(position) }
  }

  /**
   * Returns the first address that is neither allocated, reserved nor retained, falling back to addresses with an
   * in-use hint. Returns null if there is none.
   */
  findUnclaimed(): Ip | null {
    const position = this.#free.firstFree() ?? findFirstPosition(this.#hinted)
    return position === undefined ? null : { family: this.family, bits: this.#free.addressAt(position) }
  }

  /**
   * Returns the relative cost of giving an address to a Service of this namespace: 0 if the address is not retained, 1
   * if only this namespace retains it, and 2 if it does so together with others. Otherwise the cost is above 2, and
   * decreases with the number of addresses that the owner retains in this pool.
   */
  measureReassignment(bits: bigint, namespace: string): number {
    const mark = this.#taken.get(bits)
    if (mark?.by !== 'kept') return 0
    if (mark.namespace === namespace) return 1
    return mark.namespace.split(',').includes(namespace) ? 2 : 2 + 1 / Math.max(1, this.#kept.count(mark.namespace))
  }

  /** Yields the free addresses in allocation order. */
  *free(): Generator<Ip> {
    for (const bits of this.#free.addresses()) yield { family: this.family, bits }
  }

  /**
   * Returns whether another Service may join an address that is in use. Unauthenticated hints and reports never
   * separate Services that share an address, such as the TCP and UDP Services of a name server.
   */
  #isShareable(bits: bigint): boolean {
    const by = this.#taken.get(bits)?.by
    return !this.#reserved.has(bits) && (by === undefined || by === 'hint' || this.#isReported(bits))
  }

  #isReported(bits: bigint): boolean {
    const mark = this.#taken.get(bits)
    return mark !== undefined && 'isReported' in mark && mark.isReported
  }

  /**
   * Marks an address as excluded, reserved or retained, or clears the mark if `state` is undefined. A Service that uses
   * the address keeps it.
   */
  mark(bits: bigint, taken: Mark | undefined): void {
    const isUnused = !this.#usages.has(bits) && !this.#reserved.has(bits)
    if (isUnused) this.#take(bits)
    if (taken) this.#taken.set(bits, taken)
    else this.#taken.delete(bits)
    if (isUnused) this.#giveBack(bits)
  }

  /**
   * Returns the first address in use with the same sharing key, preferring one with the same backend key. Returns null
   * if there is none.
   */
  firstUnderKey(terms: Terms): Ip | null {
    const shared = this.#shared.get(terms.key) ?? this.#shared.get(anyTerms(terms))
    const position = shared?.firstWithout([]) ?? null
    return position === null ? null : { family: this.family, bits: this.#free.addressAt(position) }
  }

  conflict(bits: bigint, [service, leaving]: readonly [string, string], terms: Terms): SharingConflict | null {
    return this.#usages.get(bits)?.conflict(service, terms, leaving) ?? null
  }

  usersOf(bits: bigint): Iterable<string> {
    return this.#usages.get(bits)?.keys() ?? []
  }

  /** Marks an address as unmanaged, so that it is not offered. The address must not be marked already. */
  reserve(bits: bigint): void {
    if (!this.#usages.has(bits)) this.#take(bits)
    this.#reserved.add(bits)
  }

  /** Clears the unmanaged mark of an address, which frees it unless it is allocated. */
  unreserve(bits: bigint): void {
    this.#reserved.delete(bits)
    if (!this.#usages.has(bits)) this.#giveBack(bits)
  }

  /** Adds `service` as a user of the address. The Service must not already use it. */
  add(bits: bigint, service: string, terms: Terms): void {
    const position = this.#free.positionOf(bits)
    let usage = this.#usages.get(bits)
    if (!usage) {
      if (!this.#reserved.has(bits)) this.#take(bits)
      usage = new Usage()
      this.#usages.set(bits, usage)
    }
    assert(usage.conflict(service, terms) === null, 'the sharing check comes first')
    usage.add(service, terms)
    if (terms.key === '') return
    this.#sharedBy(terms.key).occupy(position, terms.ports)
    this.#sharedBy(anyTerms(terms)).occupy(position, [])
  }

  /** Removes `service` as a user of the address. `sharing` must be the parameters with which it was added. */
  remove(bits: bigint, service: string, terms: Terms): void {
    const usage = this.#usages.get(bits)
    assert(usage, 'the address is in use')
    const position = this.#free.positionOf(bits)
    usage.remove(service)
    const isLast = usage.users === 0
    if (isLast) {
      this.#usages.delete(bits)
      if (!this.#reserved.has(bits)) this.#giveBack(bits)
    }
    if (terms.key === '') return
    this.#vacate(terms.key, { position, ports: terms.ports, isLast })
    this.#vacate(anyTerms(terms), { position, ports: [], isLast })
  }

  #take(bits: bigint): void {
    const position = this.#free.positionOf(bits)
    const mark = this.#taken.get(bits)
    const by = mark?.by
    if (by === undefined) this.#free.take(position)
    else if (by === 'hint') this.#hinted = remove(this.#hinted, this.#rankOf(bits))
    else if (mark?.by === 'kept') this.#kept.delete(mark.namespace, this.#rankOf(bits))
    else this.#withheld = remove(this.#withheld, position)
    if (this.#isReported(bits)) this.#reported = remove(this.#reported, position)
    this.#assigned++
  }

  #giveBack(bits: bigint): void {
    const position = this.#free.positionOf(bits)
    const mark = this.#taken.get(bits)
    const by = mark?.by
    if (by === undefined) this.#free.giveBack(position)
    else if (by === 'hint') this.#hinted = insert(this.#hinted, this.#rankOf(bits), null)
    else if (mark?.by === 'kept') this.#kept.add(mark.namespace, this.#rankOf(bits))
    else this.#withheld = insert(this.#withheld, position, null)
    if (this.#isReported(bits)) this.#reported = insert(this.#reported, position, null)
    this.#assigned--
  }

  #rankOf(bits: bigint): bigint {
    const mark = this.#taken.get(bits)
    const rank = mark?.by === 'kept' ? Math.floor(mark.sinceMs) : Number(mark?.by === 'hint' && !mark.isWeak)
    return (BigInt(rank) << POSITION_BITS) | this.#free.positionOf(bits)
  }

  #vacate(key: string, { position, ports, isLast }: Left): void {
    const shared = this.#sharedBy(key)
    shared.vacate(position, ports, isLast)
    if (shared.isEmpty) this.#shared.delete(key)
  }

  #sharedBy(key: string): SharedAddresses {
    let shared = this.#shared.get(key)
    if (!shared) {
      shared = new SharedAddresses()
      this.#shared.set(key, shared)
    }
    return shared
  }
}

/** Returns the position of the first address in a tree that is keyed by rank. */
function findFirstPosition(ranked: Positions): bigint | undefined {
  return toPosition(first(ranked)?.key)
}

function toPosition(rank: bigint | undefined): bigint | undefined {
  return rank === undefined ? undefined : BigInt.asUintN(Number(POSITION_BITS), rank)
}

/** Returns an index key that is equal for all Services with the same sharing key, and never equals a combined `key`. */
function anyTerms({ sharingKey }: Terms): string {
  return JSON.stringify([sharingKey])
}

type Positions = Tree<null>

/**
 * Indexes the addresses of one pool and IP family whose users have the same sharing key. Finds the first address on
 * which given ports are free without scanning all addresses.
 */
export class SharedAddresses {
  #all: Positions = null
  /** Positions at which each port is in use. Always a subset of `#all`. */
  readonly #byPort = new Map<string, Positions>()

  get isEmpty(): boolean {
    return this.#all === null
  }

  /** Records that a Service uses `ports` on the address at `position`. */
  occupy(position: bigint, ports: readonly string[]): void {
    this.#all = insert(this.#all, position, null)
    for (const port of ports) this.#byPort.set(port, insert(this.#byPort.get(port) ?? null, position, null))
  }

  /** Frees `ports` on the address at `position`. `isLast` is true if the Service was the only user of the address. */
  vacate(position: bigint, ports: readonly string[], isLast: boolean): void {
    if (isLast) this.#all = remove(this.#all, position)
    for (const port of ports) {
      const left = remove(this.#byPort.get(port) ?? null, position)
      if (left === null) this.#byPort.delete(port)
      else this.#byPort.set(port, left)
    }
  }

  /**
   * Returns the first position at which none of `ports` is in use, or null. Each port advances the search to the next
   * position where it is free, until all ports agree. Each advance costs O(log² n), and first-fit allocation needs few.
   */
  firstWithout(ports: readonly string[]): bigint | null {
    const taken = ports.map((port) => this.#byPort.get(port)).filter((positions) => positions !== undefined)
    let position = first(this.#all)?.key ?? null
    for (let agreed = 0, i = 0; agreed < taken.length && position !== null; i++) {
      const next = firstOutside(this.#all, taken[i % taken.length] ?? null, position)
      agreed = next === position ? agreed + 1 : 1
      position = next
    }
    return position
  }
}

/**
 * Returns the first element of `all`, starting at `from`, that is not in `subset`. Both sets have the same elements up
 * to that one, so a binary search by index finds it.
 */
function firstOutside(all: Positions, some: Positions, from: bigint): bigint | null {
  const [offset, someOffset] = [rankOf(all, from), rankOf(some, from)]
  const common = firstIndex(sizeOf(some) - someOffset, (index) => {
    return entryAt(all, offset + index)?.key !== entryAt(some, someOffset + index)?.key
  })
  return entryAt(all, offset + common)?.key ?? null
}
