// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import {
  binarySearchIndex,
  countEntries,
  countKeysBelow,
  findMinEntry,
  getEntryByIndex,
  insertEntry,
  removeEntry,
  type SortedMap,
} from '../lib/sorted-map.ts'
import type { Pool } from '../model/pool.ts'
import type { Ip, IpFamily } from '../net/ip.ts'
import type { ExcludedAddress } from './excluded-addresses.ts'
import { FreeAddressRanges, getPoolCapacity } from './free-ranges.ts'
import { AddressUsers, type SharingConflict, type SharingParams } from './ip-sharing.ts'
import type { ReservedAddressState } from './reservation-index.ts'
import { RetainedAddressQueue } from './retained-address-queue.ts'

type VacatedAddress = Readonly<{ position: bigint; ports: readonly string[]; isLast: boolean }>

/** Reason why an address is not freely assignable: it is excluded, reserved or retained. */
export type AddressState = ExcludedAddress | (ReservedAddressState & Pick<ExcludedAddress, 'ip'>)

/**
 * Number of low bits of a rank that hold the address position. The high bits order retained addresses by time and
 * hinted addresses by the strength of the hint.
 */
const POSITION_BITS = 130n

/** Tracks one IP family of one pool: which Services use which address, and which address is allocated next. */
export class PoolUsage {
  readonly family: IpFamily
  /** Total number of addresses that the pool can assign in this IP family. */
  readonly capacity: bigint
  readonly #free: FreeAddressRanges
  readonly #users = new Map<bigint, AddressUsers>()
  /** Addresses that are not free although they may have no allocation (see `AllocationTable.setUnmanagedAddresses`). */
  readonly #unmanaged = new Set<bigint>()
  /** Addresses that are excluded (excluded-addresses.ts), reserved or retained. They are never in `#free`. */
  readonly #states = new Map<bigint, AddressState>()
  /** Unassigned addresses with an in-use hint, ordered by `#getRank` so that weak hints come first. */
  #hinted: Positions = null
  /** Unassigned addresses that are retained, ordered by `#getRank`. */
  readonly #retained = new RetainedAddressQueue()
  /** Positions of the remaining unassigned addresses in `#states`, which are never allocated automatically. */
  #withheld: Positions = null
  /** The subset of `#withheld` that is excluded only because of a speaker's report. */
  #reported: Positions = null
  #assigned = 0n
  /** Shared addresses, indexed both by the combined `key` and by the sharing key alone (`toSharingKeyOnly`). */
  readonly #shared = new Map<string, SharedAddressIndex>()

  constructor(pool: Pool, family: IpFamily) {
    this.family = family
    this.capacity = getPoolCapacity(pool, family)
    this.#free = new FreeAddressRanges(pool, family)
  }

  /** Number of distinct addresses that are allocated or unmanaged. A shared address is counted once. */
  get assigned(): bigint {
    return this.#assigned
  }

  /** Number of unassigned addresses that a Service gets only on explicit request. */
  get withheld(): bigint {
    return BigInt(countEntries(this.#withheld))
  }

  /** Number of addresses that are retained for deleted Services and are not in use. */
  get retained(): number {
    return this.#retained.size
  }

  /** State of the first withheld address, which error messages give as an example. */
  get firstWithheld(): AddressState | undefined {
    const entry = findMinEntry(this.#withheld)
    return entry ? this.#states.get(this.#free.toAddress(entry.key)) : undefined
  }

  /**
   * Returns the first address in pool order that is free or shareable with these sharing parameters. If there is none,
   * falls back to the first address with an in-use hint, then to the first that a speaker's report withholds, and only
   * then to a retained address (retained-address-queue.ts), because a forged hint or report must not cause a retained
   * address to be reassigned.
   */
  findFirstUsable(sharing: SharingParams): Ip | null {
    const free = this.#free.findFirstFree()
    const shared = this.#shared.get(sharing.key)?.findFirstWithFreePorts(sharing.ports) ?? null
    const isShareable = shared !== null && this.#isShareable(this.#free.toAddress(shared))
    const fallback =
      findFirstPosition(this.#hinted) ??
      findMinEntry(this.#reported)?.key ??
      toPosition(this.#retained.findNext(sharing.namespace))
    const position = isShareable && (free === null || shared < free) ? shared : (free ?? fallback)
    return position === undefined ? null : { family: this.family, bits: this.#free.toAddress(position) }
  }

  /**
   * Returns the first address that is neither allocated, reserved nor retained, falling back to addresses with an
   * in-use hint. Returns null if there is none.
   */
  findUnclaimed(): Ip | null {
    const position = this.#free.findFirstFree() ?? findFirstPosition(this.#hinted)
    return position === undefined ? null : { family: this.family, bits: this.#free.toAddress(position) }
  }

  /**
   * Returns the relative cost of giving an address to a Service of this namespace: 0 if the address is not retained, 1
   * if only this namespace retains it, and 2 if it does so together with others. Otherwise the cost is above 2, and
   * decreases with the number of addresses that the owner retains in this pool.
   */
  getReassignmentCost(bits: bigint, namespace: string): number {
    const state = this.#states.get(bits)
    if (state?.kind !== 'retained') return 0
    if (state.namespace === namespace) return 1
    return state.namespace.split(',').includes(namespace)
      ? 2
      : 2 + 1 / Math.max(1, this.#retained.count(state.namespace))
  }

  /** Yields the free addresses in allocation order. */
  *listFree(): Generator<Ip> {
    for (const bits of this.#free.listFree()) yield { family: this.family, bits }
  }

  /**
   * Returns whether another Service may join an address that is in use. Unauthenticated hints and reports never
   * separate Services that share an address, such as the TCP and UDP Services of a name server.
   */
  #isShareable(bits: bigint): boolean {
    const kind = this.#states.get(bits)?.kind
    return !this.#unmanaged.has(bits) && (kind === undefined || kind === 'hint' || this.#isReported(bits))
  }

  #isReported(bits: bigint): boolean {
    const state = this.#states.get(bits)
    return state !== undefined && 'isReported' in state && state.isReported
  }

  /**
   * Marks an address as excluded, reserved or retained, or clears the mark if `state` is undefined. A Service that uses
   * the address keeps it.
   */
  setState(bits: bigint, state: AddressState | undefined): void {
    const isUnused = !this.#users.has(bits) && !this.#unmanaged.has(bits)
    if (isUnused) this.#markAssigned(bits)
    if (state) this.#states.set(bits, state)
    else this.#states.delete(bits)
    if (isUnused) this.#markUnassigned(bits)
  }

  /**
   * Returns the first address in use with the same sharing key, preferring one with the same backend key. Returns null
   * if there is none.
   */
  findFirstWithSharingKey(sharing: SharingParams): Ip | null {
    const shared = this.#shared.get(sharing.key) ?? this.#shared.get(toSharingKeyOnly(sharing))
    const position = shared?.findFirstWithFreePorts([]) ?? null
    return position === null ? null : { family: this.family, bits: this.#free.toAddress(position) }
  }

  findConflict(
    bits: bigint,
    [service, leaving]: readonly [string, string],
    sharing: SharingParams,
  ): SharingConflict | null {
    return this.#users.get(bits)?.findConflict(service, sharing, leaving) ?? null
  }

  listUsers(bits: bigint): Iterable<string> {
    return this.#users.get(bits)?.keys() ?? []
  }

  /** Marks an address as unmanaged, so that it is not offered. The address must not be marked already. */
  addUnmanaged(bits: bigint): void {
    if (!this.#users.has(bits)) this.#markAssigned(bits)
    this.#unmanaged.add(bits)
  }

  /** Clears the unmanaged mark of an address, which frees it unless it is allocated. */
  removeUnmanaged(bits: bigint): void {
    this.#unmanaged.delete(bits)
    if (!this.#users.has(bits)) this.#markUnassigned(bits)
  }

  /** Adds `service` as a user of the address. The Service must not already use it. */
  add(bits: bigint, service: string, sharing: SharingParams): void {
    const position = this.#free.toPosition(bits)
    let users = this.#users.get(bits)
    if (!users) {
      if (!this.#unmanaged.has(bits)) this.#markAssigned(bits)
      users = new AddressUsers()
      this.#users.set(bits, users)
    }
    assert(users.findConflict(service, sharing) === null, 'the sharing check comes first')
    users.add(service, sharing)
    if (sharing.key === '') return
    this.#getSharedIndex(sharing.key).occupy(position, sharing.ports)
    this.#getSharedIndex(toSharingKeyOnly(sharing)).occupy(position, [])
  }

  /** Removes `service` as a user of the address. `sharing` must be the parameters with which it was added. */
  remove(bits: bigint, service: string, sharing: SharingParams): void {
    const users = this.#users.get(bits)
    assert(users, 'the address is in use')
    const position = this.#free.toPosition(bits)
    users.remove(service)
    const isLast = users.users === 0
    if (isLast) {
      this.#users.delete(bits)
      if (!this.#unmanaged.has(bits)) this.#markUnassigned(bits)
    }
    if (sharing.key === '') return
    this.#vacate(sharing.key, { position, ports: sharing.ports, isLast })
    this.#vacate(toSharingKeyOnly(sharing), { position, ports: [], isLast })
  }

  #markAssigned(bits: bigint): void {
    const position = this.#free.toPosition(bits)
    const state = this.#states.get(bits)
    const kind = state?.kind
    if (kind === undefined) this.#free.markUsed(position)
    else if (kind === 'hint') this.#hinted = removeEntry(this.#hinted, this.#getRank(bits))
    else if (state?.kind === 'retained') this.#retained.delete(state.namespace, this.#getRank(bits))
    else this.#withheld = removeEntry(this.#withheld, position)
    if (this.#isReported(bits)) this.#reported = removeEntry(this.#reported, position)
    this.#assigned++
  }

  #markUnassigned(bits: bigint): void {
    const position = this.#free.toPosition(bits)
    const state = this.#states.get(bits)
    const kind = state?.kind
    if (kind === undefined) this.#free.markFree(position)
    else if (kind === 'hint') this.#hinted = insertEntry(this.#hinted, this.#getRank(bits), null)
    else if (state?.kind === 'retained') this.#retained.add(state.namespace, this.#getRank(bits))
    else this.#withheld = insertEntry(this.#withheld, position, null)
    if (this.#isReported(bits)) this.#reported = insertEntry(this.#reported, position, null)
    this.#assigned--
  }

  #getRank(bits: bigint): bigint {
    const state = this.#states.get(bits)
    const rank =
      state?.kind === 'retained' ? Math.floor(state.sinceMs) : Number(state?.kind === 'hint' && !state.isWeak)
    return (BigInt(rank) << POSITION_BITS) | this.#free.toPosition(bits)
  }

  #vacate(key: string, { position, ports, isLast }: VacatedAddress): void {
    const shared = this.#getSharedIndex(key)
    shared.vacate(position, ports, isLast)
    if (shared.isEmpty) this.#shared.delete(key)
  }

  #getSharedIndex(key: string): SharedAddressIndex {
    let shared = this.#shared.get(key)
    if (!shared) {
      shared = new SharedAddressIndex()
      this.#shared.set(key, shared)
    }
    return shared
  }
}

/** Returns the position of the first address in a tree that is keyed by rank. */
function findFirstPosition(ranked: Positions): bigint | undefined {
  return toPosition(findMinEntry(ranked)?.key)
}

function toPosition(rank: bigint | undefined): bigint | undefined {
  return rank === undefined ? undefined : BigInt.asUintN(Number(POSITION_BITS), rank)
}

/** Returns an index key that is equal for all Services with the same sharing key, and never equals a combined `key`. */
function toSharingKeyOnly({ sharingKey }: SharingParams): string {
  return JSON.stringify([sharingKey])
}

type Positions = SortedMap<null>

/**
 * Indexes the addresses of one pool and IP family whose users have the same sharing key. Finds the first address on
 * which given ports are free without scanning all addresses.
 */
export class SharedAddressIndex {
  #all: Positions = null
  /** Positions at which each port is in use. Always a subset of `#all`. */
  readonly #byPort = new Map<string, Positions>()

  get isEmpty(): boolean {
    return this.#all === null
  }

  /** Records that a Service uses `ports` on the address at `position`. */
  occupy(position: bigint, ports: readonly string[]): void {
    this.#all = insertEntry(this.#all, position, null)
    for (const port of ports) this.#byPort.set(port, insertEntry(this.#byPort.get(port) ?? null, position, null))
  }

  /** Frees `ports` on the address at `position`. `isLast` is true if the Service was the only user of the address. */
  vacate(position: bigint, ports: readonly string[], isLast: boolean): void {
    if (isLast) this.#all = removeEntry(this.#all, position)
    for (const port of ports) {
      const remaining = removeEntry(this.#byPort.get(port) ?? null, position)
      if (remaining === null) this.#byPort.delete(port)
      else this.#byPort.set(port, remaining)
    }
  }

  /**
   * Returns the first position at which none of `ports` is in use, or null. Each port advances the search to the next
   * position where it is free, until all ports agree. Each advance costs O(log² n), and first-fit allocation needs few.
   */
  findFirstWithFreePorts(ports: readonly string[]): bigint | null {
    const usedPositions = ports.map((port) => this.#byPort.get(port)).filter((positions) => positions !== undefined)
    let position = findMinEntry(this.#all)?.key ?? null
    for (let agreed = 0, i = 0; agreed < usedPositions.length && position !== null; i++) {
      const next = findFirstNotInSubset(this.#all, usedPositions[i % usedPositions.length] ?? null, position)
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
function findFirstNotInSubset(all: Positions, subset: Positions, from: bigint): bigint | null {
  const [offset, subsetOffset] = [countKeysBelow(all, from), countKeysBelow(subset, from)]
  const common = binarySearchIndex(countEntries(subset) - subsetOffset, (index) => {
    return getEntryByIndex(all, offset + index)?.key !== getEntryByIndex(subset, subsetOffset + index)?.key
  })
  return getEntryByIndex(all, offset + common)?.key ?? null
}
