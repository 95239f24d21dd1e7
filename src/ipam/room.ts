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

/** Why an address is not simply free. */
export type Mark = Taken | (Promised & Pick<Taken, 'ip'>)

/** Kept addresses are ordered by time and hinted ones by the strength of the hint, and both then by position. */
const POSITION_BITS = 130n

/** One family of one pool: which Services use which address, and which address comes next. */
export class Room {
  readonly family: Family
  /** How many addresses can be assigned. */
  readonly capacity: bigint
  readonly #free: FreeRanges
  readonly #usages = new Map<bigint, Usage>()
  /** Addresses that are not free although they may have no user (`Ledger.reserve`). */
  readonly #reserved = new Set<bigint>()
  /** Addresses that something else than a Service has (taken.ts), or that are promised. They are never in `#free`. */
  readonly #taken = new Map<bigint, Mark>()
  /** Those without a user that a hint says are in use, weak hints first (`#rankOf`). */
  #hinted: Positions = null
  /** Those without a user that are kept, by `#rankOf`. */
  readonly #kept = new RetainedAddresses()
  /** The positions of the others without a user. */
  #withheld: Positions = null
  /** Those of `#withheld` of which only a speaker says so. */
  #reported: Positions = null
  #assigned = 0n
  /** By `key` of the terms, and once more by the sharing key alone (`anyTerms`). */
  readonly #shared = new Map<string, SharedAddresses>()

  constructor(pool: Pool, family: Family) {
    this.family = family
    this.capacity = capacityOf(pool, family)
    this.#free = new FreeRanges(pool, family)
  }

  /** The number of different addresses in use or reserved; a shared one counts once. */
  get assigned(): bigint {
    return this.#assigned
  }

  /** The number of addresses that are not assigned, and that no Service gets unless it asks for them. */
  get withheld(): bigint {
    return BigInt(sizeOf(this.#withheld))
  }

  /** The number of addresses that are kept for deleted Services, and have no user. */
  get kept(): number {
    return this.#kept.size
  }

  /** Who has the first withheld address. */
  get firstWithheld(): Mark | undefined {
    const entry = first(this.#withheld)
    return entry ? this.#taken.get(this.#free.addressAt(entry.key)) : undefined
  }

  /**
   * The first address in the order of the pool that is free, or in use by Services that share it on these terms. If there
   * is none, the first with a hint, then the first that a speaker's report withholds, and only then a kept one
   * (retained-addresses.ts): a forged hint or report must not cost a kept address.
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

  /** The first address that no Service uses or has a claim to, even if a hint says that it is in use; null: there is none. */
  findUnclaimed(): Ip | null {
    const position = this.#free.firstFree() ?? findFirstPosition(this.#hinted)
    return position === undefined ? null : { family: this.family, bits: this.#free.addressAt(position) }
  }

  /**
   * Compares the harm of giving an address to a Service of this namespace: 0 if it is not retained, 1 if that namespace alone
   * retains it, 2 if it does so with others, and otherwise above 2, the lower the more addresses its owner retains here.
   */
  measureReassignment(bits: bigint, namespace: string): number {
    const mark = this.#taken.get(bits)
    if (mark?.by !== 'kept') return 0
    if (mark.namespace === namespace) return 1
    return mark.namespace.split(',').includes(namespace) ? 2 : 2 + 1 / Math.max(1, this.#kept.count(mark.namespace))
  }

  /** The free addresses, in the order in which they are given. */
  *free(): Generator<Ip> {
    for (const bits of this.#free.addresses()) yield { family: this.family, bits }
  }

  /** Nothing unauthenticated separates Services that share, such as those of a name server for TCP and UDP. */
  #isShareable(bits: bigint): boolean {
    const by = this.#taken.get(bits)?.by
    return !this.#reserved.has(bits) && (by === undefined || by === 'hint' || this.#isReported(bits))
  }

  #isReported(bits: bigint): boolean {
    const mark = this.#taken.get(bits)
    return mark !== undefined && 'isReported' in mark && mark.isReported
  }

  /** Sets who else has the address; undefined: nobody. A Service that uses it keeps it. */
  mark(bits: bigint, taken: Mark | undefined): void {
    const isUnused = !this.#usages.has(bits) && !this.#reserved.has(bits)
    if (isUnused) this.#take(bits)
    if (taken) this.#taken.set(bits, taken)
    else this.#taken.delete(bits)
    if (isUnused) this.#giveBack(bits)
  }

  /** The first address in use under the same sharing key, rather on equal terms; null: there is none. */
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

  /** Keeps an address that is not reserved yet from being offered. */
  reserve(bits: bigint): void {
    if (!this.#usages.has(bits)) this.#take(bits)
    this.#reserved.add(bits)
  }

  /** Ends the reservation of the address. */
  unreserve(bits: bigint): void {
    this.#reserved.delete(bits)
    if (!this.#usages.has(bits)) this.#giveBack(bits)
  }

  /** Makes `service` a user of the address. It must not be one yet. */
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

  /** Ends the use of the address by `service`, which got it under `terms`. */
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

/** The position of the first address in a tree that is keyed by rank. */
function findFirstPosition(ranked: Positions): bigint | undefined {
  return toPosition(first(ranked)?.key)
}

function toPosition(rank: bigint | undefined): bigint | undefined {
  return rank === undefined ? undefined : BigInt.asUintN(Number(POSITION_BITS), rank)
}

/** Equal for all Services with the same sharing key; never the `key` of terms. */
function anyTerms({ sharingKey }: Terms): string {
  return JSON.stringify([sharingKey])
}

type Positions = Tree<null>

/**
 * The addresses of one room whose users have the same sharing key. It finds the first address where given ports are
 * free without checking each one.
 */
export class SharedAddresses {
  #all: Positions = null
  /** For each port in use, its positions. Always a subset of #all. */
  readonly #byPort = new Map<string, Positions>()

  get isEmpty(): boolean {
    return this.#all === null
  }

  /** Another user of `position` occupies `ports` there. */
  occupy(position: bigint, ports: readonly string[]): void {
    this.#all = insert(this.#all, position, null)
    for (const port of ports) this.#byPort.set(port, insert(this.#byPort.get(port) ?? null, position, null))
  }

  /** A user has left; `isLast`: it was the only one. */
  vacate(position: bigint, ports: readonly string[], isLast: boolean): void {
    if (isLast) this.#all = remove(this.#all, position)
    for (const port of ports) {
      const left = remove(this.#byPort.get(port) ?? null, position)
      if (left === null) this.#byPort.delete(port)
      else this.#byPort.set(port, left)
    }
  }

  /**
   * The first position where none of `ports` is in use. Each port moves the search on to the first position where it is
   * free, until all ports agree. Each move costs O(log² n), and first-fit allocation needs few.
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
 * The first element of `all` from `from` on that is not in its subset `some`. Up to that element both have the same
 * elements, so a binary search by index finds it.
 */
function firstOutside(all: Positions, some: Positions, from: bigint): bigint | null {
  const [offset, someOffset] = [rankOf(all, from), rankOf(some, from)]
  const common = firstIndex(sizeOf(some) - someOffset, (index) => {
    return entryAt(all, offset + index)?.key !== entryAt(some, someOffset + index)?.key
  })
  return entryAt(all, offset + common)?.key ?? null
}
