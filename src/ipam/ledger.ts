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

/** The addresses of a Service, in canonical text and in the order of their assignment, all from one pool. */
export type Lease = Readonly<{ pool: string; ips: readonly string[] }>

export type PoolCounters = Readonly<{
  name: string
  assignedIPv4: bigint
  availableIPv4: bigint
  assignedIPv6: bigint
  /** 9223372036854775807 minus the assigned ones if the pool is unbounded. */
  availableIPv6: bigint
}>

/** Addresses of one pool for a Service, and the terms under which it shares them. */
export type Bid = Readonly<{ pool: string; ips: readonly Ip[]; terms: Terms }>

type Rooms = Readonly<{ pool: Pool; ipv4: Room; ipv6: Room }>
type Holding = Readonly<{ lease: Lease; ips: readonly Ip[]; terms: Terms }>

/**
 * Records which Service holds which address. A ledger only books: review.ts and allocate.ts decide what a Service may
 * have. It has no clock and no I/O, and does not remember refusals. After a restart it is rebuilt from the status of
 * the Services. Every call except `setPools`, `setTaken` and `counters` costs O(log n) in the number of Services.
 */
export class Ledger {
  #pools: readonly Pool[] = []
  /** The pools whose changes `error` holds back, as their objects are now and with nothing in use. */
  heldBack: Readonly<{ later: Ledger; error: string }> | null = null
  /** The names of the pools whose first free addresses are being probed. Nothing is chosen from them meanwhile. */
  probingPools: ReadonlySet<string> = new Set()
  #index = new PoolIndex([])
  #rooms: ReadonlyMap<string, Rooms> = new Map()
  #holdings = new Map<string, Holding>()
  /** Also addresses of no pool: a later pool may have them. */
  readonly #reserved = new AddressLists()
  /**
   * The addresses that another program wrote into the status of a Service: all of a Service of another class, and those that
   * appeared while this ledger was in charge. Such a status gives no right to a reserved or retained address.
   */
  readonly writtenByOthers = new AddressLists()
  #taken: TakenAddresses = new Map()
  /** Also of addresses of no pool. */
  readonly promises = new Promises((address) => this.#mark(address))

  constructor(pools: readonly Pool[]) {
    this.setPools(pools)
  }

  /**
   * Sets a new configuration. Leases whose addresses are no longer in one pool are dropped. If the pool has another
   * name now, the lease belongs to that one. Whether a Service may stay there is decided when it is next converged.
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

  /** Sets all addresses that something else than a Service has. Leases stay. Returns the pools where room was freed. */
  setTaken(taken: TakenAddresses): readonly string[] {
    const before = this.#taken
    if (taken === before) return []
    this.#taken = taken
    for (const address of taken.keys()) if (!before.has(address)) this.#mark(address)
    const changed = before.entries().filter(([address, { what }]) => taken.get(address)?.what !== what)
    return [...changed].flatMap(([address]) => this.#mark(address))
  }

  /** Who else than a Service has the address. */
  takenAt(ip: Ip): Taken | undefined {
    return this.#taken.get(formatIp(ip))
  }

  /** Returns the pool of the address, as a list. */
  #mark(address: string): readonly string[] {
    const placed = this.#placed([address])
    const taken = this.#taken.get(address)
    // A reserved or kept address stays so, whatever a hint says.
    const promised = taken && !isUnauthenticated(taken) ? undefined : this.promises.at(address)
    for (const { room, bits } of placed)
      room.mark(bits, promised ? { ...promised, ip: { family: room.family, bits } } : taken)
    return placed.map(({ pool }) => pool)
  }

  /** Sorted by name. */
  get pools(): readonly Pool[] {
    return this.#pools
  }

  pool(name: string): Pool | undefined {
    return this.#rooms.get(name)?.pool
  }

  /** The pools that a Service means by this name: the pool itself, then its partners. Empty: there is no such pool. */
  meantBy(name: string): readonly Pool[] {
    return [name, ...(this.pool(name)?.partners ?? [])].flatMap((one) => this.pool(one) ?? [])
  }

  /** Whether a Service that names the pool `asked` may have addresses of `pool`. */
  means(asked: string, pool: string): boolean {
    return this.meantBy(asked).some(({ name }) => name === pool)
  }

  poolAt(ip: Ip): Pool | undefined {
    return this.#index.find(ip)
  }

  leaseOf(service: string): Lease | null {
    return this.#holdings.get(service)?.lease ?? null
  }

  /** Why the other users of these addresses do not share them with `service` when `leaving` has left; null: they do. */
  conflict(service: string, { pool, ips, terms }: Bid, leaving = ''): (SharingConflict & { ip: Ip }) | null {
    const rooms = this.#roomsOf(pool)
    for (const ip of ips) {
      const conflict = rooms[ip.family].conflict(ip.bits, [service, leaving], terms)
      if (conflict) return { ...conflict, ip }
    }
    return null
  }

  /** The first address of the pool, in the order of its spec, that a Service without one can have. */
  firstUsable(pool: string, family: Family, terms: Terms): Ip | null {
    const ip = this.findCandidate(pool, family, terms)
    return ip && !this.isWithheldByReport(ip) ? ip : null
  }

  /** Like `firstUsable`, but may return an address that `isWithheldByReport`. Pools are compared by this. */
  findCandidate(pool: string, family: Family, terms: Terms): Ip | null {
    return this.#roomsOf(pool)[family].firstUsable(terms)
  }

  /** Whether a speaker reports the address as that of a gateway or the like, and no Service has it already. */
  isWithheldByReport(ip: Ip): boolean {
    return this.takenAt(ip)?.isReported === true && !this.isLeased(formatIp(ip))
  }

  /** How much the bid would harm the owners of retained addresses, only for comparison. 0: none of its addresses is retained. */
  measureReassignment({ pool, ips, terms }: Bid): number {
    const rooms = this.#roomsOf(pool)
    return Math.max(0, ...ips.map(({ family, bits }) => rooms[family].measureReassignment(bits, terms.namespace)))
  }

  /** The addresses of the pool that nothing has, in the order in which they are given. Read only as many as needed. */
  freeIn(pool: string, family: Family): Generator<Ip> {
    return this.#roomsOf(pool)[family].free()
  }

  /** The first address of the pool that no Service uses or has a claim to. Addresses with a hint come last. */
  findUnclaimed(pool: string, family: Family): Ip | null {
    return this.#roomsOf(pool)[family].findUnclaimed()
  }

  /** An address of the pool that others share under the same key, whether or not on these terms; null: there is none. */
  firstUnderKey(pool: string, family: Family, terms: Terms): Ip | null {
    return this.#roomsOf(pool)[family].firstUnderKey(terms)
  }

  /** How many addresses of one family are assigned, withheld or kept, and how many the pool has. */
  fill(pool: string, family: Family): Pick<Room, 'assigned' | 'capacity' | 'withheld' | 'firstWithheld' | 'kept'> {
    return this.#roomsOf(pool)[family]
  }

  /**
   * Makes exactly these addresses the lease of `service`, whatever it held before. The caller has checked that they are
   * in the pool and free of conflicts. Returns the pools where room was freed.
   */
  claim(service: string, bid: Bid): readonly string[] {
    const before = this.#holdings.get(service)
    if (before && isSame(before, bid)) return []
    const freed = before ? roomLeftBy(before, bid) : []
    if (before) this.#leave(service, before)
    this.#enter(service, { ...bid, lease: { pool: bid.pool, ips: bid.ips.map(formatIp) } })
    return freed
  }

  /** The pools where room would be freed if `bid` became the lease of `service`; null: if it gave up all it holds. */
  roomLeftBy(service: string, bid: Bid | null): readonly string[] {
    const holding = this.#holdings.get(service)
    if (!holding) return []
    return bid ? roomLeftBy(holding, bid) : [holding.lease.pool]
  }

  /** Ends the lease of `service`, if any. Returns the pools where room was freed. */
  release(service: string): readonly string[] {
    const holding = this.#holdings.get(service)
    if (!holding) return []
    this.#leave(service, holding)
    return [holding.lease.pool]
  }

  /**
   * Sets the addresses (canonical text) that stand in the status of `service` without a lease, because another program
   * wrote them. They count as assigned and are offered to nobody. Returns the pools where room was freed.
   */
  reserve(service: string, addresses: readonly string[]): readonly string[] {
    const { added, removed } = this.#reserved.set(service, addresses)
    for (const { room, bits } of this.#placed(added)) room.reserve(bits)
    const freed = this.#placed(removed)
    for (const { room, bits } of freed) room.unreserve(bits)
    return freed.map(({ pool }) => pool)
  }

  /** Does the same for a Service of another class, whose status is never ours. */
  reserveForeign(service: string, addresses: readonly string[]): readonly string[] {
    this.writtenByOthers.set(service, addresses)
    return this.reserve(service, addresses)
  }

  /** Takes the latest status of a Service, and records which of its addresses the ledger has never accepted. */
  observeStatus(service: string, addresses: readonly string[]): void {
    const isAccepted = (address: string) =>
      this.leaseOf(service)?.ips.includes(address) ||
      (this.#reserved.has(service, address) && !this.writtenByOthers.has(service, address))
    this.writtenByOthers.set(
      service,
      addresses.filter((address) => !isAccepted(address)),
    )
  }

  /** All Services that have reserved the address (canonical text). */
  listReservers(address: string): readonly string[] {
    return this.#reserved.all(address)
  }

  /** A Service other than `except` that has reserved the address (canonical text). */
  reserverOf(address: string, except: string): string | undefined {
    return this.#reserved.first(address, except)
  }

  /** The Services whose lease has the address. */
  holdersOf(address: string): Iterable<string> {
    const [found] = this.#placed([address])
    return found?.room.usersOf(found.bits) ?? []
  }

  /** Whether some Service has the address in its lease. */
  isLeased(address: string): boolean {
    const [holder] = this.holdersOf(address)
    return holder !== undefined
  }

  /** Counters of every pool, by name. */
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

  /** Those of these addresses that a pool can assign. */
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

/** An address that is given up frees room. On a shareable address, so does a new key or a port that is given up. */
function roomLeftBy({ lease, ips, terms }: Holding, bid: Bid): readonly string[] {
  const gaveUpAddress = ips.some((ip) => !bid.ips.some((other) => sameIp(ip, other)))
  const ports = new Set(bid.terms.ports)
  const reopened = bid.terms.key !== '' && (terms.key !== bid.terms.key || terms.ports.some((port) => !ports.has(port)))
  return gaveUpAddress || reopened ? [lease.pool] : []
}
