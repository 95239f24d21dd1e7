// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { isDeepStrictEqual } from 'node:util'
import type { Pool } from '../model/pool/pool.ts'
import { PoolIndex } from '../model/pool/pool-index.ts'
import { formatIp, type Ip, type IpFamily, isSameIp, parseIp } from '../net/ip.ts'
import { isBuggyIp, UNBOUNDED_CAPACITY } from './free-ranges.ts'
import { type ExcludedAddress, type ExcludedAddresses, isWithheld } from './infrastructure-addresses.ts'
import { isSharing, type SharingConflict, type SharingParams } from './ip-sharing.ts'
import { PoolSelector } from './pool-selection.ts'
import { PoolAddressUsageTracker } from './pool-usage.ts'
import { ReservationIndex } from './reservation-index.ts'
import { ServiceAddressIndex } from './service-address-index.ts'

/** Addresses allocated to a Service, in canonical form and in order of assignment. All come from one pool. */
export type Allocation = Readonly<{ pool: string; ips: readonly string[] }>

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
export type CandidateAllocation = Readonly<{ pool: string; ips: readonly Ip[]; sharing: SharingParams }>

type DualStackUsage = Readonly<{ pool: Pool; ipv4: PoolAddressUsageTracker; ipv6: PoolAddressUsageTracker }>
type AllocationEntry = Readonly<{ allocation: Allocation; ips: readonly Ip[]; sharing: SharingParams }>

/**
 * Records which Service has which address. The table only stores state; validate-existing-addresses.ts and allocate.ts
 * decide what a Service may have. The table uses no clock and no I/O, and does not store allocation errors. After a
 * restart it is rebuilt from the status of the Services. Every call except `setPools`, `setExcluded` and `getCounters`
 * costs O(log n) in the number of Services.
 */
export class AllocationTable {
  #pools: readonly Pool[] = []
  /**
   * Set while the configuration error `error` blocks pool changes. `pending` is an empty table over the latest specs of
   * the affected pools.
   */
  staleConfig: Readonly<{ pending: AllocationTable; error: string }> | null = null
  /** Names of the pools whose first free addresses are being probed. No address is chosen from them in the meantime. */
  probingPools: ReadonlySet<string> = new Set()
  #index = new PoolIndex([])
  #selector: PoolSelector | null = null
  #usages: ReadonlyMap<string, DualStackUsage> = new Map()
  readonly #entries = new Map<string, AllocationEntry>()
  /**
   * Addresses in a Service status that have no allocation. Includes addresses outside all pools, because a later pool
   * may contain them.
   */
  readonly #unmanaged = new ServiceAddressIndex()
  /**
   * Addresses that another controller wrote into a Service status. These are all addresses of foreign-class Services,
   * and the addresses that appeared in a status after startup without being allocated by this table. Having such an
   * address gives a Service no right to it if the address is reserved or retained.
   */
  readonly externallyWritten = new ServiceAddressIndex()
  #excluded: ExcludedAddresses = new Map()
  /** Reservations and retention records, including those of addresses outside all pools. */
  readonly reservations = new ReservationIndex((address) => this.#refreshAddressState(address))

  constructor(pools: readonly Pool[]) {
    this.setPools(pools)
  }

  /**
   * Replaces the pools, and moves the allocations of a renamed pool to the new name. Drops an allocation if its
   * addresses are no longer in a single pool, or if the pool's avoidBuggyIPs now excludes one of them. Whether a
   * Service may stay in its pool is decided when it is next converged.
   */
  setPools(pools: readonly Pool[]): void {
    this.#pools = pools.toSorted((a, b) => (a.name < b.name ? -1 : 1))
    this.#index = new PoolIndex(pools)
    this.#selector = null

    // A pool whose addresses are unchanged keeps its usage trackers, and with them its allocations.
    const before = this.#usages
    this.#usages = new Map(pools.map((pool) => [pool.name, updateUsages(pool, before.get(pool.name))]))
    const isKept = (pool: string) => this.#usages.get(pool)?.ipv4 === before.get(pool)?.ipv4

    // Every other pool has new, empty trackers. Enter its allocations again, and then the unmanaged, excluded and
    // reserved addresses.
    for (const [service, { ips, allocation, sharing }] of this.#entries) {
      if (isKept(allocation.pool)) continue

      const pool = this.#index.findAll(ips)
      if (!pool || (pool.avoidBuggyIps && ips.some(isBuggyIp))) this.#entries.delete(service)
      else this.#addEntry(service, { ips, sharing, allocation: { pool: pool.name, ips: allocation.ips } })
    }

    for (const { pool, usage, bits } of this.#locate(this.#unmanaged.listAddresses())) {
      if (!isKept(pool)) usage.addUnmanaged(bits)
    }
    for (const address of this.#excluded.keys()) this.#refreshAddressState(address)
    this.reservations.refreshAll()
  }

  /**
   * Sets all addresses that are in use by hosts other than Services. Existing allocations are unchanged. Returns the
   * pools in which capacity was freed.
   */
  setExcluded(excluded: ExcludedAddresses): readonly string[] {
    const before = this.#excluded
    if (excluded === before) return []

    this.#excluded = excluded
    for (const address of excluded.keys()) {
      if (!before.has(address)) this.#refreshAddressState(address)
    }

    // Only an entry that was removed or changed can free capacity.
    const freedPools: string[] = []
    for (const [address, previous] of before) {
      if (!isDeepStrictEqual(excluded.get(address), previous)) freedPools.push(...this.#refreshAddressState(address))
    }
    return freedPools
  }

  /** Returns the node, gateway or other host that uses the address, if any. */
  getExcluded(ip: Ip): ExcludedAddress | undefined {
    return this.#excluded.get(formatIp(ip))
  }

  /**
   * Recomputes why an address is not freely assignable. If several reasons apply, the strongest wins: the address is
   * withheld for an infrastructure host, it is reserved or retained, or there is a mere hint that a host uses it.
   * Returns its pool as a list of zero or one names.
   */
  #refreshAddressState(address: string): readonly string[] {
    const [located] = this.#locate([address])
    if (!located) return []

    const { pool, usage, bits } = located
    const excluded = this.#excluded.get(address)
    const reserved = this.reservations.getAddressState(address)
    if (excluded && isWithheld(excluded)) {
      // `isReported` marks an address that only a speaker's report attributes to another host. A report is not proof,
      // so Services may still share such an address. That exemption must not apply to a reserved or retained address.
      usage.setState(bits, reserved ? { ...excluded, isReported: false } : excluded)
    } else if (reserved) {
      usage.setState(bits, { ...reserved, ip: { family: usage.family, bits } })
    } else if (excluded) {
      usage.setState(bits, { ...excluded, kind: 'hint' })
    } else {
      usage.setState(bits, undefined)
    }

    return [pool]
  }

  /** The active pools, sorted by name. */
  get pools(): readonly Pool[] {
    return this.#pools
  }

  /** The index of the active pools by their serviceAllocation. */
  get selector(): PoolSelector {
    this.#selector ??= new PoolSelector(this.#pools)
    return this.#selector
  }

  pool(name: string): Pool | undefined {
    return this.#usages.get(name)?.pool
  }

  /**
   * Returns the pools that a requested pool name refers to: the pool itself, then the pools that it overlaps through
   * metallb.io/replaces. Returns an empty list for an unknown name.
   */
  resolvePoolName(name: string): readonly Pool[] {
    return [name, ...(this.pool(name)?.overlapsWith ?? [])].flatMap((item) => this.pool(item) ?? [])
  }

  /** Returns whether a Service that requests `requestedPool` may have addresses of `pool`. */
  poolNameMatches(requestedPool: string, pool: string): boolean {
    return this.resolvePoolName(requestedPool).some(({ name }) => name === pool)
  }

  findPool(ip: Ip): Pool | undefined {
    return this.#index.find(ip)
  }

  getAllocation(service: string): Allocation | null {
    return this.#entries.get(service)?.allocation ?? null
  }

  /**
   * Returns the sharing conflict between the candidate and the other users of its addresses, ignoring the Service
   * `leaving`. Returns null if there is no conflict.
   */
  findConflict(
    service: string,
    { pool, ips, sharing }: CandidateAllocation,
    leaving = '',
  ): (SharingConflict & { ip: Ip }) | null {
    const usages = this.#getUsages(pool)
    for (const ip of ips) {
      const conflict = usages[ip.family].findConflict(ip.bits, [service, leaving], sharing)
      if (conflict) return { ...conflict, ip }
    }
    return null
  }

  /**
   * Returns the first address of the pool, in spec order, that a Service without an address can get, or null if there
   * is none.
   */
  findFirstUsable(pool: string, family: IpFamily, sharing: SharingParams): Ip | null {
    return this.#getUsages(pool)[family].findFirstUsable(sharing)
  }

  /**
   * Returns the relative cost of the candidate to the owners of retained addresses. The value is only meaningful for
   * comparison, and is 0 if none of the addresses is retained.
   */
  getReassignmentCost({ pool, ips, sharing }: CandidateAllocation): number {
    const usages = this.#getUsages(pool)
    return Math.max(0, ...ips.map(({ family, bits }) => usages[family].getReassignmentCost(bits, sharing.namespace)))
  }

  /** Yields the free addresses of the pool in allocation order. Consume only as many as needed. */
  listFree(pool: string, family: IpFamily): Generator<Ip> {
    return this.#getUsages(pool)[family].listFree()
  }

  /**
   * Returns the first address of the pool that is neither allocated, reserved nor retained. Addresses with an in-use
   * hint come last.
   */
  findUnclaimed(pool: string, family: IpFamily): Ip | null {
    return this.#getUsages(pool)[family].findUnclaimed()
  }

  /**
   * Returns an address of the pool that other Services use with the same sharing key, even if their backends or ports
   * conflict. Returns null if there is none.
   */
  findFirstWithSharingKey(pool: string, family: IpFamily, sharing: SharingParams): Ip | null {
    return this.#getUsages(pool)[family].findFirstWithSharingKey(sharing)
  }

  /** Returns the capacity of one IP family of a pool, and its numbers of assigned, withheld and retained addresses. */
  getUsage(
    pool: string,
    family: IpFamily,
  ): Pick<PoolAddressUsageTracker, 'assigned' | 'capacity' | 'withheld' | 'firstWithheld' | 'retained'> {
    return this.#getUsages(pool)[family]
  }

  /**
   * Replaces the allocation of `service` with exactly the candidate's addresses. The caller must have checked that they
   * are in the pool and free of conflicts. Returns the pools in which capacity was freed.
   */
  claim(service: string, candidate: CandidateAllocation): readonly string[] {
    const before = this.#entries.get(service)
    if (before && isSameAllocation(before, candidate)) return []

    const freed = before ? computeFreedPools(before, candidate) : []
    if (before) this.#removeEntry(service, before)
    this.#addEntry(service, { ...candidate, allocation: { pool: candidate.pool, ips: candidate.ips.map(formatIp) } })
    return freed
  }

  /**
   * Returns the pools in which capacity would be freed if `candidate` replaced the allocation of `service`. A null
   * candidate stands for releasing the allocation.
   */
  predictFreedPools(service: string, candidate: CandidateAllocation | null): readonly string[] {
    const entry = this.#entries.get(service)
    if (!entry) return []
    return candidate ? computeFreedPools(entry, candidate) : [entry.allocation.pool]
  }

  /** Releases the allocation of `service`, if any. Returns the pools in which capacity was freed. */
  release(service: string): readonly string[] {
    const entry = this.#entries.get(service)
    if (!entry) return []

    this.#removeEntry(service, entry)
    return [entry.allocation.pool]
  }

  /**
   * Removes `ips` from the allocation of `service`, which keeps its other addresses. Returns the pools in which
   * capacity was freed.
   */
  releaseAddresses(service: string, ips: readonly Ip[]): readonly string[] {
    const entry = this.#entries.get(service)
    if (!entry) return []

    const remaining = entry.ips.filter((ip) => !ips.some((released) => isSameIp(ip, released)))
    if (remaining.length === 0) return this.release(service)
    return this.claim(service, { pool: entry.allocation.pool, ips: remaining, sharing: entry.sharing })
  }

  /**
   * Sets the addresses (in canonical form) that are in the status of `service` without an allocation, because another
   * controller wrote them. They are counted as assigned and are not offered to any Service. Returns the pools in which
   * capacity was freed.
   */
  setUnmanagedAddresses(service: string, addresses: readonly string[]): readonly string[] {
    const { added, removed } = this.#unmanaged.set(service, addresses)
    for (const { usage, bits } of this.#locate(added)) usage.addUnmanaged(bits)

    const freed = this.#locate(removed)
    for (const { usage, bits } of freed) usage.removeUnmanaged(bits)
    return freed.map(({ pool }) => pool)
  }

  /**
   * Records the status addresses of a foreign-class Service as unmanaged and externally written. Returns the pools in
   * which capacity was freed.
   */
  setForeignAddresses(service: string, addresses: readonly string[]): readonly string[] {
    this.externallyWritten.set(service, addresses)
    return this.setUnmanagedAddresses(service, addresses)
  }

  /**
   * Records which addresses in the latest status of a Service were never accepted by this table, and were therefore
   * written by another controller.
   */
  observeStatus(service: string, addresses: readonly string[]): void {
    const isAccepted = (address: string) =>
      this.getAllocation(service)?.ips.includes(address) ||
      (this.#unmanaged.has(service, address) && !this.externallyWritten.has(service, address))
    this.externallyWritten.set(
      service,
      addresses.filter((address) => !isAccepted(address)),
    )
  }

  /** Returns all Services that have the address (in canonical form) in their status without an allocation. */
  listUnmanagedUsers(address: string): readonly string[] {
    return this.#unmanaged.listServices(address)
  }

  /**
   * Returns a Service other than `except` that has the address (in canonical form) in its status without an allocation.
   */
  findUnmanagedUser(address: string, except: string): string | undefined {
    return this.#unmanaged.findFirstService(address, except)
  }

  /** Returns the keys of the Services whose allocation contains the address. */
  listHolders(address: string): Iterable<string> {
    const [found] = this.#locate([address])
    return found?.usage.listUsers(found.bits) ?? []
  }

  /** Returns whether the address is allocated to any Service. */
  isAllocated(address: string): boolean {
    const [holder] = this.listHolders(address)
    return holder !== undefined
  }

  /** Returns the address counters of every pool, sorted by pool name. */
  getCounters(): PoolCounters[] {
    return this.#pools.map(({ name }) => {
      const { ipv4, ipv6 } = this.#getUsages(name)
      // Withheld addresses are not subtracted from a capacity that is too large to count.
      const withheldIPv6 = ipv6.capacity === UNBOUNDED_CAPACITY ? 0n : ipv6.withheld
      return {
        name,
        assignedIPv4: ipv4.assigned,
        availableIPv4: ipv4.capacity - ipv4.assigned - ipv4.withheld,
        assignedIPv6: ipv6.assigned,
        availableIPv6: ipv6.capacity - ipv6.assigned - withheldIPv6,
      }
    })
  }

  /** Returns the pool and its usage for each of these addresses that a pool can assign. */
  #locate(addresses: Iterable<string>): Readonly<{ pool: string; usage: PoolAddressUsageTracker; bits: bigint }>[] {
    return [...addresses].flatMap((address) => {
      const ip = parseIp(address)
      const pool = ip && this.#index.find(ip)
      if (!ip || !pool || (pool.avoidBuggyIps && isBuggyIp(ip))) return []
      return { pool: pool.name, usage: this.#getUsages(pool.name)[ip.family], bits: ip.bits }
    })
  }

  #getUsages(pool: string): DualStackUsage {
    const usages = this.#usages.get(pool)
    assert(usages, `pool ${pool} is configured`)
    return usages
  }

  #addEntry(service: string, entry: AllocationEntry): void {
    const usages = this.#getUsages(entry.allocation.pool)
    for (const { family, bits } of entry.ips) usages[family].add(bits, service, entry.sharing)
    this.#entries.set(service, entry)
  }

  #removeEntry(service: string, { ips, allocation, sharing }: AllocationEntry): void {
    const usages = this.#getUsages(allocation.pool)
    for (const { family, bits } of ips) usages[family].remove(bits, service, sharing)
    this.#entries.delete(service)
  }
}

/** Returns a pool's usage trackers: those of its previous version if that had the same addresses, or empty ones. */
function updateUsages(pool: Pool, previous: DualStackUsage | undefined): DualStackUsage {
  if (previous?.pool.avoidBuggyIps === pool.avoidBuggyIps && isDeepStrictEqual(previous.pool.blocks, pool.blocks)) {
    return { ...previous, pool }
  }
  return { pool, ipv4: new PoolAddressUsageTracker(pool, 'ipv4'), ipv6: new PoolAddressUsageTracker(pool, 'ipv6') }
}

function isSameAllocation({ allocation, ips, sharing }: AllocationEntry, candidate: CandidateAllocation): boolean {
  return allocation.pool === candidate.pool && isDeepStrictEqual([ips, sharing], [candidate.ips, candidate.sharing])
}

/**
 * Returns the pools in which replacing an allocation frees capacity. Releasing an address frees capacity. On a
 * shareable address, capacity is also freed if the Service drops a port or changes its other sharing parameters, such
 * as the sharing key or the namespaces.
 */
function computeFreedPools(
  { allocation, ips, sharing }: AllocationEntry,
  candidate: CandidateAllocation,
): readonly string[] {
  const isAddressReleased = ips.some((ip) => !candidate.ips.some((other) => isSameIp(ip, other)))

  const newPorts = new Set(candidate.sharing.ports)
  const isPortDropped = sharing.ports.some((port) => !newPorts.has(port))
  const isSharingChanged = !isDeepStrictEqual({ ...sharing, ports: [] }, { ...candidate.sharing, ports: [] })
  const mayAdmitNewSharers = isSharing(candidate.sharing) && (isSharingChanged || isPortDropped)

  return isAddressReleased || mayAdmitNewSharers ? [allocation.pool] : []
}
