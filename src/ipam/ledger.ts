// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { isDeepStrictEqual } from 'node:util'
import { type Family, formatIp, type Ip, parseIp, sameIp } from '../lib/ip.ts'
import type { Pool } from '../model/pool.ts'
import { PoolIndex } from '../model/pool-index.ts'
import { AddressLists } from './address-lists.ts'
import { Promises } from './promises.ts'
import { isBuggy, UNBOUNDED } from './ranges.ts'
import { Room } from './room.ts'
import type { SharingConflict, Terms } from './sharing.ts'
import { isUnauthenticated, type Taken, type TakenAddresses } from './taken.ts'

/** Addresses allocated to a Service, in canonical form and in order of assignment. All come from one pool. */
export type Lease = Readonly<{ pool: string; ips: readonly string[] }>

/** Numbers of assigned and available addresses of one pool, as in the status of an IPAddressPool. */
export type PoolCounters = Readonly<{
  name: string
  assignedIPv4: bigint
  availableIPv4: bigint
  assignedIPv6: bigint
  /** For an unbounded pool, this is 9223372036854775807 minus the number of assigned addresses. */
  availableIPv6: bigint
}>

/** Addresses of one pool that are proposed for a Service, with the Service's sharing parameters. */
export type Bid = Readonly<{ pool: string; ips: readonly Ip[]; terms: Terms }>

type Rooms = Readonly<{ pool: Pool; ipv4: Room; ipv6: Room }>
type Holding = Readonly<{ lease: Lease; ips: readonly Ip[]; terms: Terms }>

/**
 * Records which Service has which address. The table only stores state; review.ts and allocate.ts decide what a Service
 * may have. It uses no clock and no I/O, and does not store allocation errors. After a restart it is rebuilt from the
 * status of the Services. Every call except `setPools`, `setExcluded` and `getCounters` costs O(log n) in the number of
 * Services.
 */
export class Ledger {
  #pools: readonly Pool[] = []
  /**
   * Set while the configuration error `error` blocks pool changes. `pending` is an empty table over the latest specs of
   * the affected pools.
   */
  heldBack: Readonly<{ later: Ledger; error: string }> | null = null
  /** Names of the pools whose first free addresses are being probed. No address is chosen from them in the meantime. */
  probingPools: ReadonlySet<string> = new Set()
  #index = new PoolIndex([])
  #rooms: ReadonlyMap<string, Rooms> = new Map()
  #holdings = new Map<string, Holding>()
  /**
   * Addresses in a Service status that have no allocation. Includes addresses outside all pools, because a later pool
   * may contain them.
   */
  readonly #reserved = new AddressLists()
  /**
   * Addresses that another controller wrote into a Service status: all addresses of foreign-class Services, and those
   * that appeared while this table was authoritative. They give no right to a reserved or retained address.
   */
  readonly writtenByOthers = new AddressLists()
  #taken: TakenAddresses = new Map()
  /** Reservations and retention records, including those of addresses outside all pools. */
  readonly promises = new Promises((address) => this.#mark(address))

  constructor(pools: readonly Pool[]) {
    this.setPools(pools)
  }

  /**
   * Replaces the pools. Drops allocations whose addresses are no longer in a single pool, and moves allocations of a
   * renamed pool to the new name. Whether a Service may stay in its pool is decided when it is next converged.
   */
  setPools(pools: readonly Pool[]): void {
    this.#pools = pools.toSorted((a, b) => (a.name < b.name ? -1 : 1))
    this.#index = new PoolIndex(pools)
    this.#rooms = new Map(
      pools.map((pool) => [pool.name, { pool, ipv4: new Room(pool, 'ipv4'), ipv6: new Room(pool, 'ipv6') }]),
    )
    const before = this.#holdings
    this.#holdings = new Map()
    for (const [service, { ips, lease, terms }] of before) {
      const pool = this.#index.findAll(ips)
      if (!pool || (pool.avoidBuggyIps && ips.some(isBuggy))) continue
      this.#enter(service, { ips, terms, lease: { pool: pool.name, ips: lease.ips } })
    }
    for (const { room, bits } of this.#placed(this.#reserved.addresses())) room.reserve(bits)
    for (const address of this.#taken.keys()) this.#mark(address)
    this.promises.remarkAll()
  }

  /**
   * Sets all addresses that are in use by hosts other than Services. Existing allocations are unchanged. Returns the
   * pools in which capacity was freed.
   */
  setTaken(taken: TakenAddresses): readonly string[] {
    const before = this.#taken
    if (taken === before) return []
    this.#taken = taken
    for (const address of taken.keys()) if (!before.has(address)) this.#mark(address)
    const changed = before.entries().filter(([address, { what }]) => taken.get(address)?.what !== what)
    return [...changed].flatMap(([address]) => this.#mark(address))
  }

  /** Returns the node, gateway or other host that uses the address, if any. */
  takenAt(ip: Ip): Taken | undefined {
    return this.#taken.get(formatIp(ip))
  }

  /**
   * Recomputes whether the address is excluded, reserved or retained. Returns its pool as a list of zero or one names.
   */
  #mark(address: string): readonly string[] {
    const placed = this.#placed([address])
    const taken = this.#taken.get(address)
    // An unauthenticated hint does not override a reservation or a retention.
    const promised = taken && !isUnauthenticated(taken) ? undefined : this.promises.at(address)
    for (const { room, bits } of placed)
      room.mark(bits, promised ? { ...promised, ip: { family: room.family, bits } } : taken)
    return placed.map(({ pool }) => pool)
  }

  /** The active pools, sorted by name. */
  get pools(): readonly Pool[] {
    return this.#pools
  }

  pool(name: string): Pool | undefined {
    return this.#rooms.get(name)?.pool
  }

  /**
   * Returns the pools that a requested pool name refers to: the pool itself, then the pools that it overlaps through
   * metallb.io/replaces. Returns an empty list for an unknown name.
   */
  meantBy(name: string): readonly Pool[] {
    return [name, ...(this.pool(name)?.partners ?? [])].flatMap((one) => this.pool(one) ?? [])
  }

  /** Returns whether a Service that requests `requestedPool` may have addresses of `pool`. */
  means(asked: string, pool: string): boolean {
    return this.meantBy(asked).some(({ name }) => name === pool)
  }

  poolAt(ip: Ip): Pool | undefined {
    return this.#index.find(ip)
  }

  leaseOf(service: string): Lease | null {
    return this.#holdings.get(service)?.lease ?? null
  }

  /**
   * Returns the sharing conflict between the candidate and the other users of its addresses, ignoring the Service
   * `leaving`. Returns null if there is no conflict.
   */
  conflict(service: string, { pool, ips, terms }: Bid, leaving = ''): (SharingConflict & { ip: Ip }) | null {
    const rooms = this.#roomsOf(pool)
    for (const ip of ips) {
      const conflict = rooms[ip.family].conflict(ip.bits, [service, leaving], terms)
      if (conflict) return { ...conflict, ip }
    }
    return null
  }

  /**
   * Returns the first address of the pool, in spec order, that a Service without an address can get, or null if there
   * is none.
   */
  firstUsable(pool: string, family: Family, terms: Terms): Ip | null {
    const ip = this.findCandidate(pool, family, terms)
    return ip && !this.isWithheldByReport(ip) ? ip : null
  }

  /**
   * Returns the first usable address of the pool, even if a speaker's report withholds it (see `isWithheldByReport`).
   * Pool selection uses this method.
   */
  findCandidate(pool: string, family: Family, terms: Terms): Ip | null {
    return this.#roomsOf(pool)[family].firstUsable(terms)
  }

  /** Returns whether a speaker reports the address as infrastructure, such as a gateway, and no Service has it yet. */
  isWithheldByReport(ip: Ip): boolean {
    return this.takenAt(ip)?.isReported === true && !this.isLeased(formatIp(ip))
  }

  /**
   * Returns the relative cost of the candidate to the owners of retained addresses. The value is only meaningful for
   * comparison, and is 0 if none of the addresses is retained.
   */
  measureReassignment({ pool, ips, terms }: Bid): number {
    const rooms = this.#roomsOf(pool)
    return Math.max(0, ...ips.map(({ family, bits }) => rooms[family].measureReassignment(bits, terms.namespace)))
  }

  /** Yields the free addresses of the pool in allocation order. Consume only as many as needed. */
  freeIn(pool: string, family: Family): Generator<Ip> {
    return this.#roomsOf(pool)[family].free()
  }

  /**
   * Returns the first address of the pool that is neither allocated, reserved nor retained. Addresses with an in-use
   * hint come last.
   */
  findUnclaimed(pool: string, family: Family): Ip | null {
    return this.#roomsOf(pool)[family].findUnclaimed()
  }

  /**
   * Returns an address of the pool that other Services use with the same sharing key, even if their backends or ports
   * conflict. Returns null if there is none.
   */
  firstUnderKey(pool: string, family: Family, terms: Terms): Ip | null {
    return this.#roomsOf(pool)[family].firstUnderKey(terms)
  }

  /** Returns the capacity of one IP family of a pool, and its numbers of assigned, withheld and retained addresses. */
  fill(pool: string, family: Family): Pick<Room, 'assigned' | 'capacity' | 'withheld' | 'firstWithheld' | 'kept'> {
    return this.#roomsOf(pool)[family]
  }

  /**
   * Replaces the allocation of `service` with exactly the candidate's addresses. The caller must have checked that they
   * are in the pool and free of conflicts. Returns the pools in which capacity was freed.
   */
  claim(service: string, bid: Bid): readonly string[] {
    const before = this.#holdings.get(service)
    if (before && isSame(before, bid)) return []
    const freed = before ? roomLeftBy(before, bid) : []
    if (before) this.#leave(service, before)
    this.#enter(service, { ...bid, lease: { pool: bid.pool, ips: bid.ips.map(formatIp) } })
    return freed
  }

  /**
   * Returns the pools in which capacity would be freed if `candidate` replaced the allocation of `service`. A null
   * candidate stands for releasing the allocation.
   */
  roomLeftBy(service: string, bid: Bid | null): readonly string[] {
    const holding = this.#holdings.get(service)
    if (!holding) return []
    return bid ? roomLeftBy(holding, bid) : [holding.lease.pool]
  }

  /** Releases the allocation of `service`, if any. Returns the pools in which capacity was freed. */
  release(service: string): readonly string[] {
    const holding = this.#holdings.get(service)
    if (!holding) return []
    this.#leave(service, holding)
    return [holding.lease.pool]
  }

  /**
   * Sets the addresses (in canonical form) that are in the status of `service` without an allocation, because another
   * controller wrote them. They are counted as assigned and are not offered to any Service. Returns the pools in which
   * capacity was freed.
   */
  reserve(service: string, addresses: readonly string[]): readonly string[] {
    const { added, removed } = this.#reserved.set(service, addresses)
    for (const { room, bits } of this.#placed(added)) room.reserve(bits)
    const freed = this.#placed(removed)
    for (const { room, bits } of freed) room.unreserve(bits)
    return freed.map(({ pool }) => pool)
  }

  /**
   * Records the status addresses of a foreign-class Service as unmanaged and externally written. Returns the pools in
   * which capacity was freed.
   */
  reserveForeign(service: string, addresses: readonly string[]): readonly string[] {
    this.writtenByOthers.set(service, addresses)
    return this.reserve(service, addresses)
  }

  /**
   * Records which addresses in the latest status of a Service were never accepted by this table, and were therefore
   * written by another controller.
   */
  observeStatus(service: string, addresses: readonly string[]): void {
    const isAccepted = (address: string) =>
      this.leaseOf(service)?.ips.includes(address) ||
      (this.#reserved.has(service, address) && !this.writtenByOthers.has(service, address))
    this.writtenByOthers.set(
      service,
      addresses.filter((address) => !isAccepted(address)),
    )
  }

  /** Returns all Services that have the address (in canonical form) in their status without an allocation. */
  listReservers(address: string): readonly string[] {
    return this.#reserved.all(address)
  }

  /**
   * Returns a Service other than `except` that has the address (in canonical form) in its status without an allocation.
   */
  reserverOf(address: string, except: string): string | undefined {
    return this.#reserved.first(address, except)
  }

  /** Returns the keys of the Services whose allocation contains the address. */
  holdersOf(address: string): Iterable<string> {
    const [found] = this.#placed([address])
    return found?.room.usersOf(found.bits) ?? []
  }

  /** Returns whether the address is allocated to any Service. */
  isLeased(address: string): boolean {
    const [holder] = this.holdersOf(address)
    return holder !== undefined
  }

  /** Returns the address counters of every pool, sorted by pool name. */
  counters(): PoolCounters[] {
    return this.#pools.map(({ name }) => {
      const { ipv4, ipv6 } = this.#roomsOf(name)
      return {
        name,
        assignedIPv4: ipv4.assigned,
        availableIPv4: ipv4.capacity - ipv4.assigned - ipv4.withheld,
        assignedIPv6: ipv6.assigned,
        availableIPv6: ipv6.capacity - ipv6.assigned - (ipv6.capacity === UNBOUNDED ? 0n : ipv6.withheld),
      }
    })
  }

  /** Returns the pool and its usage for each of these addresses that a pool can assign. */
  #placed(addresses: Iterable<string>): Readonly<{ pool: string; room: Room; bits: bigint }>[] {
    return [...addresses].flatMap((address) => {
      const ip = parseIp(address)
      const pool = ip && this.#index.find(ip)
      if (!ip || !pool || (pool.avoidBuggyIps && isBuggy(ip))) return []
      return { pool: pool.name, room: this.#roomsOf(pool.name)[ip.family], bits: ip.bits }
    })
  }

  #roomsOf(pool: string): Rooms {
    const rooms = this.#rooms.get(pool)
    assert(rooms, `pool ${pool} is configured`)
    return rooms
  }

  #enter(service: string, holding: Holding): void {
    const rooms = this.#roomsOf(holding.lease.pool)
    for (const { family, bits } of holding.ips) rooms[family].add(bits, service, holding.terms)
    this.#holdings.set(service, holding)
  }

  #leave(service: string, { ips, lease, terms }: Holding): void {
    const rooms = this.#roomsOf(lease.pool)
    for (const { family, bits } of ips) rooms[family].remove(bits, service, terms)
    this.#holdings.delete(service)
  }
}

function isSame({ lease, ips, terms }: Holding, bid: Bid): boolean {
  return lease.pool === bid.pool && isDeepStrictEqual([ips, terms], [bid.ips, bid.terms])
}

/**
 * Returns the pools in which replacing an allocation frees capacity. Releasing an address frees capacity, and so does
 * changing the sharing key or dropping a port on a shareable address.
 */
function roomLeftBy({ lease, ips, terms }: Holding, bid: Bid): readonly string[] {
  const gaveUpAddress = ips.some((ip) => !bid.ips.some((other) => sameIp(ip, other)))
  const ports = new Set(bid.terms.ports)
  const reopened = bid.terms.key !== '' && (terms.key !== bid.terms.key || terms.ports.some((port) => !ports.has(port)))
  return gaveUpAddress || reopened ? [lease.pool] : []
}
