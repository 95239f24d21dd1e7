// SPDX-License-Identifier: Apache-2.0
/**
 * Tracks the use of the addresses of a pool. An address appears in three forms: `bits` is its numeric value, its
 * position is its index in the pool's allocation order (free-ranges.ts), and its rank is the position prefixed with a
 * priority, which orders the addresses that are assigned only when no free one is left.
 */

import assert from 'node:assert/strict'
import {
  countKeysBelow,
  countSortedMapEntries,
  findIndexByBinarySearch,
  findMinEntry,
  getSortedMapEntryAt,
  insertSortedMapEntry,
  removeSortedMapEntry,
  type SortedMap,
} from '../lib/sorted-map.ts'
import type { Pool } from '../model/pool/pool.ts'
import type { Ip, IpFamily } from '../net/ip.ts'
import { FreeAddressRanges, getPoolCapacity } from './free-ranges.ts'
import type { ExcludedAddress } from './infrastructure-addresses.ts'
import { ServicesSharingAddress, type SharingConflict, type SharingParams } from './ip-sharing.ts'
import type { ReservedAddressState } from './reservation-index.ts'
import { RetainedAddressQueue } from './retained-address-queue.ts'

/** Reason why an address is not freely assignable: it is excluded, reserved or retained. */
export type AddressUnavailableReason = ExcludedAddress | (ReservedAddressState & Pick<ExcludedAddress, 'ip'>)

/**
 * Number of low bits of a rank that hold the address position. The high bits order retained addresses by time and
 * hinted addresses by the strength of the hint.
 */
const POSITION_BITS = 130n

/**
 * Maximum number of addresses of one `SharedAddressIndex` that are tried for a Service with a sharing key. The first
 * address fits unless its users exclude the Service's namespace or backends. The limit keeps the cost of the search
 * independent of the number of addresses that do not fit.
 */
const MAX_SHARED_CANDIDATES = 32

/** Argument of `findConflict` that compares a Service with all users of the address. */
const IGNORE_NO_SERVICE = ['', ''] as const

/** Tracks one IP family of one pool: which Services use which address, and which address is allocated next. */
export class PoolAddressUsageTracker {
  readonly family: IpFamily
  /** Total number of addresses that the pool can assign in this IP family. */
  readonly capacity: bigint
  readonly #free: FreeAddressRanges
  readonly #users = new Map<bigint, ServicesSharingAddress>()
  /** Addresses that are not free although they may have no allocation (see `AllocationTable.setUnmanagedAddresses`). */
  readonly #unmanaged = new Set<bigint>()
  /**
   * Pool addresses that belong to another host (infrastructure-addresses.ts), are reserved or are retained. They are
   * never in the set of free addresses.
   */
  readonly #states = new Map<bigint, AddressUnavailableReason>()
  /** Unassigned addresses with an in-use hint, ordered by `#getRank` so that weak hints come first. */
  #hinted: Positions = null
  /** Unassigned addresses that are retained, ordered by `#getRank`. */
  readonly #retained = new RetainedAddressQueue()
  /** Positions of the remaining unassigned addresses in `#states`, which are never allocated automatically. */
  #withheld: Positions = null
  #assigned = 0n
  /**
   * Addresses that Services share, indexed by the keys of `listIndexKeys` and by the sharing key alone.
   */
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
    return BigInt(countSortedMapEntries(this.#withheld))
  }

  /** Number of addresses that are retained for deleted Services and are not in use. */
  get retained(): number {
    return this.#retained.size
  }

  /** State of the first withheld address, which error messages give as an example. */
  get firstWithheld(): AddressUnavailableReason | undefined {
    const entry = findMinEntry(this.#withheld)
    return entry ? this.#states.get(this.#free.toAddress(entry.key)) : undefined
  }

  /**
   * Returns the first address in pool order that is free or that the Service can share. If there is none, falls back to
   * the first address that another host appears to use. A retained address (retained-address-queue.ts) is the last
   * resort, because a forged in-use hint must not cause a retained address to be reassigned.
   */
  findFirstUsable(sharing: SharingParams): Ip | null {
    const free = this.#free.findFirstFree()
    const shared = this.#findShared(sharing)
    const fallback = findFirstPosition(this.#hinted) ?? toPosition(this.#retained.findNext(sharing.namespace))

    // Cilium puts Services with one key on one address, even if an earlier address is free.
    const hasCiliumSharingKey = sharing.otherNamespaces !== undefined
    const prefersShared = shared !== null && (free === null || shared < free || hasCiliumSharingKey)
    const position = prefersShared ? shared : (free ?? fallback)
    return position === undefined ? null : { family: this.family, bits: this.#free.toAddress(position) }
  }

  /**
   * Returns the position of an allocated address that the Service can share by its key, or null if it finds none. Each
   * index is searched in pool order. The search moves on to the next index after `MAX_SHARED_CANDIDATES` conflicts, or
   * at the first address that no Service may join.
   */
  #findShared(sharing: SharingParams): bigint | null {
    if (sharing.key === '') return null

    // Search from the closest match to the loosest: the same sharing key and backends in this namespace, the same in
    // any namespace, and, if the Service allows it, the same sharing key with other backends.
    const indexKeys = [toNamespacedKey(sharing), sharing.key]
    if (sharing.allowsDifferentBackends) indexKeys.push(toSharingKeyOnly(sharing))

    for (const key of indexKeys) {
      const index = this.#shared.get(key)
      if (!index) continue

      let position = index.findFirstWithFreePorts(sharing.ports)
      for (let tries = 0; position !== null && tries < MAX_SHARED_CANDIDATES; tries++) {
        const bits = this.#free.toAddress(position)
        if (!this.#isShareable(bits)) break
        if (!this.findConflict(bits, IGNORE_NO_SERVICE, sharing)) return position
        position = index.findFirstWithFreePorts(sharing.ports, position + 1n)
      }
    }
    return null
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
   * Returns the relative cost of giving an address to a Service of this namespace. The cost is 0 if the address is not
   * retained, 1 if only this namespace retains it, and 2 if this namespace retains it together with others.
   *
   * If only other namespaces retain the address, the cost is between 2 and 3. The more addresses of this pool those
   * namespaces retain, the lower the cost.
   */
  getReassignmentCost(bits: bigint, namespace: string): number {
    const state = this.#states.get(bits)
    if (state?.kind !== 'retained') return 0
    if (state.namespace === namespace) return 1
    if (state.namespace.split(',').includes(namespace)) return 2
    return 2 + 1 / Math.max(1, this.#retained.count(state.namespace))
  }

  /** Yields the free addresses in allocation order. */
  *listFree(): Generator<Ip> {
    for (const bits of this.#free.listFree()) yield { family: this.family, bits }
  }

  /**
   * Returns whether another Service may join an address that is in use. In-use hints and speakers' reports do not
   * prevent this, because they are unauthenticated. They must not separate Services that share an address, such as the
   * TCP and UDP Services of a name server.
   */
  #isShareable(bits: bigint): boolean {
    if (this.#unmanaged.has(bits)) return false

    const state = this.#states.get(bits)
    if (!state || state.kind === 'hint') return true
    return 'isReported' in state && state.isReported
  }

  /**
   * Marks an address as excluded, reserved or retained, or clears the mark if `state` is undefined. A Service that uses
   * the address keeps it.
   */
  setState(bits: bigint, state: AddressUnavailableReason | undefined): void {
    // The state of an unused address determines which collection holds the address. `#markAssigned` removes the address
    // from the collection for its old state, and `#markUnassigned` adds it to the collection for its new state.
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
    const shared =
      this.#shared.get(toNamespacedKey(sharing)) ??
      this.#shared.get(sharing.key) ??
      this.#shared.get(toSharingKeyOnly(sharing))
    const position = shared?.findFirstWithFreePorts([]) ?? null
    return position === null ? null : { family: this.family, bits: this.#free.toAddress(position) }
  }

  /** Returns why a Service cannot share the address with its users other than `service` and `leaving`, or null. */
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
      users = new ServicesSharingAddress()
      this.#users.set(bits, users)
    }

    assert(users.findConflict(service, sharing) === null, 'the sharing check comes first')
    users.add(service, sharing)

    // Index the address, so that other Services with this sharing key find it. The index by sharing key alone ignores
    // ports.
    if (sharing.key === '') return
    for (const key of listIndexKeys(sharing)) this.#getSharedIndex(key).occupy(position, sharing.ports)
    this.#getSharedIndex(toSharingKeyOnly(sharing)).occupy(position, [])
  }

  /** Removes `service` as a user of the address. `sharing` must be the parameters with which it was added. */
  remove(bits: bigint, service: string, sharing: SharingParams): void {
    const users = this.#users.get(bits)
    assert(users, 'the address is in use')

    const position = this.#free.toPosition(bits)
    users.remove(service)
    if (users.users === 0) {
      this.#users.delete(bits)
      if (!this.#unmanaged.has(bits)) this.#markUnassigned(bits)
    }

    if (sharing.key === '') return
    for (const key of listIndexKeys(sharing)) this.#vacate(key, position, sharing.ports)
    this.#vacate(toSharingKeyOnly(sharing), position, [])
  }

  /** Counts an address as assigned, and takes it out of the collection that holds unused addresses in its state. */
  #markAssigned(bits: bigint): void {
    const position = this.#free.toPosition(bits)
    const state = this.#states.get(bits)

    if (!state) this.#free.markUsed(position)
    else if (state.kind === 'hint') this.#hinted = removeSortedMapEntry(this.#hinted, this.#getRank(bits))
    else if (state.kind === 'retained') this.#retained.delete(state.namespace, this.#getRank(bits))
    else this.#withheld = removeSortedMapEntry(this.#withheld, position)

    this.#assigned++
  }

  /** Counts an address as unused, and files it as free, hinted, retained or withheld according to its state. */
  #markUnassigned(bits: bigint): void {
    const position = this.#free.toPosition(bits)
    const state = this.#states.get(bits)

    if (!state) this.#free.markFree(position)
    else if (state.kind === 'hint') this.#hinted = insertSortedMapEntry(this.#hinted, this.#getRank(bits), null)
    else if (state.kind === 'retained') this.#retained.add(state.namespace, this.#getRank(bits))
    else this.#withheld = insertSortedMapEntry(this.#withheld, position, null)

    this.#assigned--
  }

  /** Returns the sort key of an address. Older retentions come first, and weak hints come before other hints. */
  #getRank(bits: bigint): bigint {
    const state = this.#states.get(bits)
    let order = 0
    if (state?.kind === 'retained') order = Math.floor(state.sinceMs)
    else if (state?.kind === 'hint' && !state.isWeak) order = 1

    return (BigInt(order) << POSITION_BITS) | this.#free.toPosition(bits)
  }

  #vacate(key: string, position: bigint, ports: readonly string[]): void {
    const shared = this.#getSharedIndex(key)
    shared.vacate(position, ports)
    if (shared.isEmpty) this.#shared.delete(key)
  }

  #getSharedIndex(key: string): SharedAddressIndex {
    return this.#shared.getOrInsertComputed(key, () => new SharedAddressIndex())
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

function toNamespacedKey({ key, namespace }: SharingParams): string {
  return `${namespace} ${key}`
}

/**
 * Returns the keys of the indexes in which other Services look up the address of this Service in order to share it.
 *
 * Many namespaces may use the same Cilium sharing key without sharing addresses, so each namespace has its own index. A
 * Service with a Cilium sharing key is also in the index for all namespaces only if it allows other namespaces.
 */
function listIndexKeys(sharing: SharingParams): readonly string[] {
  const { key, otherNamespaces } = sharing
  if (!otherNamespaces) return [key]
  return otherNamespaces.length === 0 ? [toNamespacedKey(sharing)] : [toNamespacedKey(sharing), key]
}

type Positions = SortedMap<null>

/**
 * Indexes the addresses of one pool and IP family whose users have the same sharing key. Finds the first address on
 * which given ports are free without scanning all addresses.
 */
export class SharedAddressIndex {
  #all: Positions = null
  /** Number of indexed Services on the address at each position. */
  readonly #users = new Map<bigint, number>()
  /** Positions at which each port is in use. Always a subset of `#all`. */
  readonly #byPort = new Map<string, Positions>()

  get isEmpty(): boolean {
    return this.#all === null
  }

  /** Records that a Service uses `ports` on the address at `position`. */
  occupy(position: bigint, ports: readonly string[]): void {
    this.#all = insertSortedMapEntry(this.#all, position, null)
    this.#users.set(position, (this.#users.get(position) ?? 0) + 1)
    for (const port of ports) {
      this.#byPort.set(port, insertSortedMapEntry(this.#byPort.get(port) ?? null, position, null))
    }
  }

  /** Records that a Service no longer uses `ports` on the address at `position`. */
  vacate(position: bigint, ports: readonly string[]): void {
    const users = (this.#users.get(position) ?? 0) - 1
    if (users > 0) this.#users.set(position, users)
    else {
      this.#users.delete(position)
      this.#all = removeSortedMapEntry(this.#all, position)
    }

    for (const port of ports) {
      const remaining = removeSortedMapEntry(this.#byPort.get(port) ?? null, position)
      if (remaining === null) this.#byPort.delete(port)
      else this.#byPort.set(port, remaining)
    }
  }

  /**
   * Returns the position of the first shared address, starting at `from`, on which none of `ports` is in use, or null.
   *
   * The ports take turns (a leapfrog join). Each moves the candidate forward to the next address on which that port is
   * free. The search ends once all ports in a row have accepted the same candidate. Each turn costs O(log² n), and
   * first-fit allocation needs few turns.
   */
  findFirstWithFreePorts(ports: readonly string[], from = 0n): bigint | null {
    const usedPositionsByPort = ports.map((port) => this.#byPort.get(port)).filter((used) => used !== undefined)
    const portCount = usedPositionsByPort.length

    const firstIndex = countKeysBelow(this.#all, from)
    let candidate = getSortedMapEntryAt(this.#all, firstIndex)?.key ?? null
    let acceptingPorts = 0

    for (let turn = 0; acceptingPorts < portCount && candidate !== null; turn++) {
      const usedPositions = usedPositionsByPort[turn % portCount] ?? null
      const nextFree = findFirstNotInSubset(this.#all, usedPositions, candidate)
      // If this port moves the candidate, it is the only port so far that accepts the new one.
      acceptingPorts = nextFree === candidate ? acceptingPorts + 1 : 1
      candidate = nextFree
    }
    return candidate
  }
}

/**
 * Returns the first element of `all`, starting at `from`, that is not in `subset`. Both sets have the same elements up
 * to that element, so a binary search by index finds it.
 */
function findFirstNotInSubset(all: Positions, subset: Positions, from: bigint): bigint | null {
  const offset = countKeysBelow(all, from)
  const subsetOffset = countKeysBelow(subset, from)

  const differsAt = (index: number) =>
    getSortedMapEntryAt(all, offset + index)?.key !== getSortedMapEntryAt(subset, subsetOffset + index)?.key
  const commonCount = findIndexByBinarySearch(countSortedMapEntries(subset) - subsetOffset, differsAt)
  return getSortedMapEntryAt(all, offset + commonCount)?.key ?? null
}
