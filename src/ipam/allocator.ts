// SPDX-License-Identifier: Apache-2.0
/**
 * Implements the reconcile loop of IP address allocation, which both the controller and `simulate` drive.
 *
 * A pool change marks every Service dirty, a Service change marks that Service dirty, and freed capacity marks the
 * pending Services that can use it. Dirty Services are converged in the order of `convergeServiceBatchIncrementally`;
 * Services that a pass wakes are handled in the next pass. Addresses in the status of a Service that this controller
 * does not manage are recorded as unmanaged, so they are not allocated to any other Service.
 */

import { isDeepStrictEqual } from 'node:util'
import type { ConfigModel } from '../model/config/config-model.ts'
import type { Pool } from '../model/pool/pool.ts'
import type { Service } from '../model/service/service.ts'
import { AddressRetentionTracker } from './address-retention.ts'
import { parseAllocationRequest } from './allocation-request.ts'
import { AllocationTable } from './allocation-table.ts'
import {
  buildNotConfiguredResult,
  type ConvergeResult,
  copyServiceWithAddresses,
  isStatusUpToDate,
} from './converge-service.ts'
import { convergeServiceBatchIncrementally } from './converge-service-batch.ts'
import { mustAwaitDuplicateAddressProbes, undoAllocation } from './duplicate-address-probe-wait.ts'
import type { ExcludedAddress, ExcludedAddresses } from './infrastructure-addresses.ts'
import { hasSuffixToKeep } from './ipv6-suffix.ts'
import { listOtherClassEvents } from './other-load-balancer-class.ts'
import { PendingServiceQueue } from './pending-queue.ts'
import { findReservation, parseReservationIps } from './reservation-policy.ts'
import { ReservationTracker } from './reservation-tracker.ts'
import { getStatusAddresses } from './service-address-index.ts'
import { AddressConflictChecker, type ServiceUnderConflictCheck } from './unallocated-pool-address-use.ts'
import { type ServiceEvent, validateExistingAddresses } from './validate-existing-addresses.ts'

/** Cache entry of a Service. The caller owns the entry, and the allocator records its decisions in it. */
export type AllocatorServiceEntry = {
  /** The Service, with the addresses from which the next decision starts. */
  service: Service
  /** False if only the addresses of the Service could be parsed. The Service may then keep them, and gets no events. */
  readable: boolean
  /** Events of the last result, so that an unchanged error is reported only once. Null before the first result. */
  lastEvents: ReadonlySet<string> | null
}

/** Outcome of reconciling one Service, as yielded by the allocator. */
export type AllocationDecision<Entry extends AllocatorServiceEntry> = Readonly<{
  entry: Entry
  /** The Service before the decision, with the addresses that it had then. */
  service: Service
  result: ConvergeResult
  /** Events that the previous result for the Service did not contain. */
  newEvents: readonly ServiceEvent[]
  /** True if this is the first result for the Service. */
  isFirst: boolean
}>

/** A new address conflict warning (see unallocated-pool-address-use.ts) for the Service with this key. */
export type AddressConflictWarning = Readonly<{ key: string; event: ServiceEvent }>

/** Read-only view of the Service cache, keyed by `namespace/name`. */
type ServiceEntries<Entry> = Readonly<{ size: number; keys(): Iterable<string>; get(key: string): Entry | undefined }>

/**
 * Assigns IP addresses from pools to LoadBalancer Services, and reconciles them as Services, pools and reservations
 * change.
 */
export class Allocator<Entry extends AllocatorServiceEntry> {
  readonly table = new AllocationTable([])
  readonly retention = new AddressRetentionTracker(
    this.table,
    (pools) => this.#pending.onFreed(pools),
    (key) => this.#entries.get(key)?.service,
  )
  readonly reservations = new ReservationTracker(this.table, {
    getService: (key) => this.#entries.get(key)?.service,
    requeue: (key) => this.requeue(key),
    onFreed: (pools) => this.#pending.onFreed(pools),
    onOwnerChange: (address) => {
      for (const key of this.table.listUnmanagedUsers(address)) this.#conflictDirty.add(key)
    },
  })
  readonly #entries: ServiceEntries<Entry>
  readonly #isFrozen: (service: Service) => boolean
  readonly #pending = new PendingServiceQueue()
  readonly #dirty = new Set<string>()
  /** Services whose allocation is deferred until a pool has been probed. */
  readonly #deferred = new Set<string>()
  /** LoadBalancer Services of a loadBalancerClass that this controller does not handle. */
  readonly #foreign = new Map<string, Service>()
  readonly #conflicts = new AddressConflictChecker(this.table)
  /** Services whose conflict warnings `reportConflicts` must recompute. */
  readonly #conflictDirty = new Set<string>()
  /** The warnings last reported for each Service that has any. */
  readonly #lastWarnings = new Map<string, readonly string[]>()
  #excluded: ExcludedAddresses = new Map()
  /** The pools with which all Services were last converged. */
  #pools: readonly Pool[] | null = null
  #staleConfig: Readonly<{ pendingPools: readonly Pool[]; error: string }> | null = null
  /** The error that blocks the first valid configuration, as last reported to pending Services. */
  #blockingError: string | null = null
  /**
   * Whether the addresses that Services had at startup are in the allocation table. Addresses that appear in a status
   * later were written by another controller.
   */
  #hasInitialState = false

  /**
   * Creates an allocator over a Service cache. `isFrozen` is called for each result, and returns whether the Service
   * may only keep its current addresses and must get no others.
   */
  constructor(entries: ServiceEntries<Entry>, isFrozen: (service: Service) => boolean = () => false) {
    this.#entries = entries
    this.#isFrozen = isFrozen
  }

  /** Marks a Service dirty, so that the next reconcile pass processes it. */
  requeue(key: string): void {
    this.#dirty.add(key)
  }

  /**
   * Handles a change of a Service's request. Removes the Service from its pending queue, where it would otherwise be
   * woken instead of another Service, and marks it dirty.
   */
  onServiceChanged(key: string): void {
    // A Service that had a foreign loadBalancerClass starts afresh, as if it had been deleted and created again.
    if (this.#foreign.has(key)) this.onServiceDeleted(key)

    const service = this.#entries.get(key)?.service
    if (service && this.#hasInitialState) {
      const addresses = getStatusAddresses(service)
      this.table.observeStatus(key, addresses)

      // Another Service may have one of these addresses in its status without an allocation. An example is a frozen
      // Service that could not share the address with this Service. This change may make sharing possible, so check
      // those Services again.
      for (const address of addresses) {
        for (const user of this.table.listUnmanagedUsers(address)) this.#dirty.add(user)
      }
    }

    this.#pending.remove(key)
    this.#dirty.add(key)
  }

  /** Handles the deletion of a Service: releases its addresses, starts their retention and drops its state. */
  onServiceDeleted(key: string): void {
    this.#pending.remove(key)
    this.#dirty.delete(key)
    this.#deferred.delete(key)

    this.retention.onServiceDeleted(key)
    this.reservations.onServiceDeleted(key, this.table.getAllocation(key)?.ips ?? [])
    this.#pending.onFreed(this.table.release(key))
    this.#pending.onFreed(this.table.setForeignAddresses(key, []))

    this.#foreign.delete(key)
    this.#conflicts.forget(key)
    this.#lastWarnings.delete(key)
  }

  /**
   * Records the latest version of a LoadBalancer Service of a foreign class. If this controller handled the Service
   * before, call `onServiceDeleted` first.
   */
  onForeignService(service: Service): void {
    this.#foreign.set(service.key, service)
    this.#pending.onFreed(this.table.setForeignAddresses(service.key, getStatusAddresses(service)))
    this.#conflictDirty.add(service.key)
  }

  /**
   * Sets the active configuration, and marks every Service dirty if it changed. `error` is the configuration error that
   * blocks pool changes, if there is one. Returns whether the active pools changed.
   */
  configure({ pools, pendingPools }: Pick<ConfigModel, 'pools' | 'pendingPools'>, error: string): boolean {
    const poolsChanged = !isDeepStrictEqual(pools, this.#pools)
    const staleConfig = pendingPools.length === 0 ? null : { pendingPools, error }
    const isUnchanged = !poolsChanged && isDeepStrictEqual(staleConfig, this.#staleConfig)

    // Equal values are stored too, so that the next call finds them identical and compares nothing.
    this.#pools = pools
    this.#staleConfig = staleConfig
    if (isUnchanged) return false

    // Some allocation errors refer to the stale configuration.
    this.table.staleConfig = staleConfig && { pending: new AllocationTable(pendingPools), error }
    this.#requeueAll()

    if (!poolsChanged) return false
    this.table.setPools(pools)
    this.retention.onPoolsChanged()
    this.reservations.onPoolsChanged()

    for (const key of this.#foreign.keys()) this.#conflictDirty.add(key)
    return true
  }

  /**
   * Sets the addresses that are in use by hosts other than Services, such as nodes and gateways. No Service loses an
   * address as a result, unless it is the VIP of the API server.
   */
  setExcludedAddresses(excluded: ExcludedAddresses): void {
    this.#pending.onFreed(this.table.setExcluded(excluded))
    if (excluded === this.#excluded) return

    const haveVipsChanged = !isDeepStrictEqual(listVips(excluded), listVips(this.#excluded))
    this.#excluded = excluded
    if (!haveVipsChanged) return

    // No Service or reservation may have the VIP of the API server, so check all of them again, as after a pool change.
    this.#requeueAll()
    this.reservations.onPoolsChanged()
  }

  /**
   * Sets the names of the pools whose first free addresses are being probed. A Service that would get a free address
   * from one of these pools is deferred until the pool leaves the set; it does not fall through to another pool.
   */
  setProbingPools(pools: ReadonlySet<string>): void {
    const isAnyDone = !this.table.probingPools.isSubsetOf(pools)
    this.table.probingPools = pools
    if (!isAnyDone) return

    for (const key of this.#deferred) this.#dirty.add(key)
    this.#deferred.clear()
  }

  /**
   * Reports to pending Services the error that blocks the first valid configuration. Services that have addresses keep
   * them.
   */
  *reportNotConfigured(blockingError: string): Generator<AllocationDecision<Entry> | null> {
    if (blockingError !== this.#blockingError) this.#requeueAll()
    this.#blockingError = blockingError

    for (const key of this.#dirty) {
      this.#dirty.delete(key)
      const entry = this.#entries.get(key)
      const result = entry?.readable ? buildNotConfiguredResult(entry.service, blockingError) : null
      yield entry && result ? this.#commit(entry, result) : null
    }
  }

  /**
   * Reconciles all dirty Services, in passes until a pass wakes no pending Service. Yields after each step: a decision,
   * or null if the step only gives the caller a chance to pause. A step takes as long as processing one Service. Call
   * `configure` first.
   */
  *reconcile(): Generator<AllocationDecision<Entry> | null> {
    this.#wake()
    // A pass assigns addresses to new reservations. They also need addresses if there will be no pass.
    if (this.#dirty.size === 0) this.reservations.assignAddresses()

    while (this.#dirty.size > 0) {
      const isPartialPass = this.#dirty.size < this.#entries.size
      if (isPartialPass) yield* this.#wakeEarly()

      const services = [...this.#dirty].flatMap((key) => this.#entries.get(key)?.service ?? [])
      this.#dirty.clear()
      for (const service of services) this.reservations.observeService(service)

      const hooks = {
        onLosingAddresses: (key: string) => this.retention.startRetention(key),
        onExistingRecorded: () => this.reservations.assignAddresses(),
      }
      for (const step of convergeServiceBatchIncrementally(this.table, services, hooks)) {
        if (!step) {
          yield null
          continue
        }

        const [service, result] = step
        const entry = this.#entries.get(service.key)
        yield entry ? this.#commit(entry, result) : null
      }

      this.#wake()
    }

    this.#hasInitialState = true
  }

  /** Yields new warnings about Services that use the same address, in short steps. Call `reconcile` first. */
  *reportConflicts(): Generator<AddressConflictWarning | null> {
    // A warning depends on other Services, so the checker must see all changes before any warning is computed. The set
    // grows during this loop, which also visits the added Services.
    for (const key of this.#conflictDirty) {
      this.#markAffectedServices(key)
      yield null
    }

    for (const key of this.#conflictDirty) {
      this.#conflictDirty.delete(key)
      for (const event of this.#refreshWarnings(key)) yield { key, event }
      yield null
    }
  }

  /** Passes a Service to the conflict checker, and marks the users of the affected addresses for a check as well. */
  #markAffectedServices(key: string): void {
    const subject = this.#getConflictSubject(key)
    if (!subject) return

    // Users of an address are affected if this Service newly lists it in spec.externalIPs, or if another controller has
    // written it into the status of this Service.
    const newExternalIps = this.#conflicts.observe(subject.service)
    const addresses = [...newExternalIps]
    if (subject.isForeign) addresses.push(...getStatusAddresses(subject.service))

    for (const address of addresses) {
      for (const user of this.#listAddressUsers(address)) this.#conflictDirty.add(user)
    }
  }

  /** Recomputes and stores the warnings of a Service. Returns the warnings that were not reported last time. */
  #refreshWarnings(key: string): readonly ServiceEvent[] {
    const subject = this.#getConflictSubject(key)
    const warnings = subject ? [...this.#conflicts.getWarnings(subject)] : []
    if (subject?.isForeign) warnings.push(...listOtherClassEvents(subject.service, this.table.pools))

    const lastWarnings = this.#lastWarnings.get(key)
    if (warnings.length === 0) this.#lastWarnings.delete(key)
    else this.#lastWarnings.set(key, warnings.map(formatEventKey))

    return warnings.filter((warning) => !lastWarnings?.includes(formatEventKey(warning)))
  }

  #getConflictSubject(key: string): ServiceUnderConflictCheck | null {
    const foreign = this.#foreign.get(key)
    if (foreign) return { service: foreign, isForeign: true }

    const entry = this.#entries.get(key)
    return entry?.readable ? { service: entry.service, isForeign: false } : null
  }

  #listAddressUsers(address: string): readonly string[] {
    const users = [...this.table.listHolders(address)]
    const unmanagedUser = this.table.findUnmanagedUser(address, '')
    if (unmanagedUser !== undefined) users.push(unmanagedUser)
    return users
  }

  /**
   * Predicts which capacity this pass will free, and wakes the pending Services that wait for that capacity. They then
   * take part in this pass. The capacity thus goes to the first Service in allocation order, even if that Service has
   * not changed.
   */
  *#wakeEarly(): Generator<null> {
    for (const key of this.#dirty) {
      const service = this.#entries.get(key)?.service
      if (service && this.table.getAllocation(key)) {
        const request = parseAllocationRequest(service, this.table)
        const { kept } = validateExistingAddresses(this.table, request)
        this.#pending.onFreed(this.table.predictFreedPools(key, kept))
      }
      yield null
    }

    this.#wake()
  }

  /**
   * Accepts or undoes the result of converging a Service, which the allocation table already contains. Returns the
   * decision to publish, or null if the status of the Service must stay as it is.
   */
  #commit(entry: Entry, result: ConvergeResult): AllocationDecision<Entry> | null {
    const { service } = entry
    if (!entry.readable || this.#isFrozen(service)) {
      this.#keepCurrentAddresses(service, result)
      return null
    }

    if (mustAwaitDuplicateAddressProbes(this.table, service, result.allocation)) {
      this.#deferUntilProbed(service, result)
      return null
    }

    return this.#acceptResult(entry, result)
  }

  /**
   * Limits a frozen or unreadable Service to the addresses in its status. An address that the Service cannot keep is
   * not replaced, because the new address would never be published. Only an address with its IPv6 suffix stays claimed,
   * because grace periods end one by one, and another Service could take that address in an earlier pass.
   */
  #keepCurrentAddresses(service: Service, { allocation, freed }: ConvergeResult): void {
    const { key } = service
    // If the Service stayed pending, the address that it releases below would wake it again immediately.
    this.#pending.remove(key)

    const currentIps = service.ingress.map(({ ip }) => ip)
    const keepsAllAddresses = isDeepStrictEqual(allocation?.ips, currentIps)
    if (keepsAllAddresses) {
      // The allocation now covers the addresses, so they no longer count as written by another controller.
      this.#pending.onFreed(freed)
      this.#pending.onFreed(this.table.setUnmanagedAddresses(key, []))
      this.table.externallyWritten.set(key, [])
    } else {
      // Release the new allocation, except the address that keeps the IPv6 suffix. If another controller writes the
      // status, the Service may stay frozen for ever, so that address is released too.
      const request = parseAllocationRequest(service, this.table)
      const isOverwritten = this.table.externallyWritten.get(key).length > 0
      const allocated = parseReservationIps({ addresses: allocation?.ips ?? [] })
      const released = allocated.filter((ip) => isOverwritten || !hasSuffixToKeep(this.table, request, ip))
      this.#pending.onFreed(this.table.releaseAddresses(key, released))

      // The addresses stay in the status, so they must not be offered to another Service.
      this.#pending.onFreed(this.table.setUnmanagedAddresses(key, getStatusAddresses(service)))
    }
  }

  /** Undoes the new allocation of a Service. `setProbingPools` marks the Service dirty when a pool has been probed. */
  #deferUntilProbed(service: Service, { allocation, freed }: ConvergeResult): void {
    this.#deferred.add(service.key)
    // If the Service stayed pending, the address that it releases below would wake it again immediately.
    this.#pending.remove(service.key)

    const freedByUndo = undoAllocation(this.table, service, allocation)
    this.#pending.onFreed([...freed, ...freedByUndo])
  }

  /** Records a result in the trackers, the cache entry and the pending queue, and returns the decision. */
  #acceptResult(entry: Entry, result: ConvergeResult): AllocationDecision<Entry> {
    const { service, lastEvents } = entry
    const { allocation, waitsFor, freed } = result

    // This result replaces the status of the Service, so no address stays there without an allocation.
    this.#pending.onFreed(this.table.setUnmanagedAddresses(service.key, []))
    this.#conflictDirty.add(service.key)

    // Both trackers read `externallyWritten`, so the Service's entry there is cleared only after they have run.
    const retentionEvents = this.retention.onServiceConverged(service, allocation)
    this.reservations.onServiceConverged(service, allocation)
    this.table.externallyWritten.set(service.key, [])

    const events = [...result.events, ...retentionEvents]
    entry.lastEvents = new Set(events.map(formatEventKey))
    if (!isStatusUpToDate(service, allocation)) {
      entry.service = copyServiceWithAddresses(service, allocation ?? { ips: [], pool: null })
    }

    // Queue the Service for the pools in which it waits for capacity. If there are none, this dequeues it.
    const needsDedicatedQueue = waitsFor.length > 0 && this.#needsDedicatedQueue(service)
    this.#pending.set(entry.service, waitsFor, needsDedicatedQueue)
    this.#pending.onFreed(freed)

    const newEvents = events.filter((event) => !lastEvents?.has(formatEventKey(event)))
    return { entry, service, result, newEvents, isFirst: lastEvents === null }
  }

  /**
   * Returns whether the Service needs a pending queue of its own. A Service with a reservation or a shared previous
   * address may get an address that other Services with an identical request cannot get.
   */
  #needsDedicatedQueue(service: Service): boolean {
    const record = this.table.reservations.getRecord(service.key)
    return Boolean(record?.sharingKey || record?.backendKey) || findReservation(this.table, service) !== undefined
  }

  #wake(): void {
    for (const key of this.#pending.wake()) this.#dirty.add(key)
  }

  #requeueAll(): void {
    for (const key of this.#entries.keys()) this.#dirty.add(key)
  }
}

function listVips(excluded: ExcludedAddresses): readonly ExcludedAddress[] {
  return [...excluded.values()].filter(({ kind }) => kind === 'controlPlane')
}

function formatEventKey({ reason, message }: ServiceEvent): string {
  return `${reason} ${message}`
}
