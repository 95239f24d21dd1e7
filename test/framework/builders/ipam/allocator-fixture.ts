// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import type { AllocationTable } from '../../../../src/ipam/allocation-table.ts'
import { Allocator, type AllocatorServiceEntry } from '../../../../src/ipam/allocator.ts'
import {
  ALLOCATED_FROM_POOL_ANNOTATION,
  type ConvergeResult,
  copyServiceWithAddresses,
} from '../../../../src/ipam/converge-service.ts'
import { convergeServiceBatchIncrementally } from '../../../../src/ipam/converge-service-batch.ts'
import type { ExcludedAddresses } from '../../../../src/ipam/infrastructure-addresses.ts'
import type { ReservationStatus } from '../../../../src/ipam/reservation-tracker.ts'
import type { ServiceEvent } from '../../../../src/ipam/validate-existing-addresses.ts'
import type { Pool } from '../../../../src/model/pool/pool.ts'
import type { Reservation } from '../../../../src/model/pool/reservation.ts'
import type { Service } from '../../../../src/model/service/service.ts'

/**
 * Drives an allocator like a controller without API writes, delays or failures. Each Service's status follows its
 * result immediately, and freed capacity wakes pending Services.
 */
export class AllocatorFixture {
  readonly results = new Map<string, ConvergeResult>()
  /** Events of all Services, in the order in which they were emitted. */
  readonly events: ServiceEvent[] = []
  readonly #entries = new Map<string, AllocatorServiceEntry>()
  readonly #allocator = new Allocator(this.#entries)

  /** Creates a fixture in which `services` already exist at startup with their given status. */
  constructor(pools: readonly Pool[], services: Iterable<Service> = []) {
    for (const service of services) this.#entries.set(service.key, { service, readable: true, lastEvents: null })
    this.configure(pools)
  }

  get table(): AllocationTable {
    return this.#allocator.table
  }

  get services(): ReadonlyMap<string, Service> {
    return new Map(Array.from(this.#entries, ([key, { service }]) => [key, service]))
  }

  /** Applies Services and converges them in one pass. An existing Service keeps its current status. */
  apply(...services: readonly Service[]): void {
    for (const service of services) {
      const before = this.#entries.get(service.key)?.service
      const ips = before?.ingress.map(({ ip }) => ip) ?? []
      const withStatus = copyServiceWithAddresses(service, {
        ips,
        pool: before?.annotations[ALLOCATED_FROM_POOL_ANNOTATION] ?? null,
      })
      this.#entries.set(service.key, { service: withStatus, readable: true, lastEvents: null })
      this.#allocator.onServiceChanged(service.key)
    }

    this.#reconcile()
  }

  /** Adds a Service with its given status, as a new leader would find it. */
  addWithStatus(service: Service): void {
    this.#entries.set(service.key, { service, readable: true, lastEvents: null })
    this.#allocator.onServiceChanged(service.key)
    this.#reconcile()
  }

  delete(key: string): void {
    this.#entries.delete(key)
    this.results.delete(key)
    this.#allocator.onServiceDeleted(key)
    this.#reconcile()
  }

  /** Creates or updates a reservation, or deletes it if given its name. */
  reserve(item: Reservation | string): void {
    if (typeof item === 'string') this.#allocator.reservations.set(item, null)
    else this.#allocator.reservations.set(item.name, item)
    this.#reconcile()
  }

  getReservationStatus(name: string): ReservationStatus | null {
    return this.#allocator.reservations.getStatus(name)
  }

  /** Sets the addresses that are in use by hosts other than Services. */
  setExcludedAddresses(excluded: ExcludedAddresses): void {
    this.#allocator.setExcludedAddresses(excluded)
    this.#reconcile()
  }

  /** Sets the clock to `nowMs` and reconciles. */
  advance(nowMs: number): void {
    this.#allocator.retention.advance(nowMs)
    this.#reconcile()
  }

  /** Applies a Service whose status was written by another controller. */
  applyForeign(service: Service): void {
    this.#allocator.onForeignService(service)
    this.#reconcile()
  }

  /** Sets the pools and converges all Services, even if the pools are unchanged. */
  configure(pools: readonly Pool[]): void {
    this.#allocator.configure({ pools, pendingPools: [] }, '')
    for (const key of this.#entries.keys()) this.#allocator.requeue(key)
    this.#reconcile()
  }

  #reconcile(): void {
    let steps = 0
    for (const decision of this.#allocator.reconcile()) {
      assert.ok(steps < 100 * (this.#entries.size + 1), 'the reconcile loop must terminate')
      steps++

      if (decision) this.results.set(decision.service.key, decision.result)
      this.events.push(...(decision?.newEvents ?? []))
    }
  }
}

/** Reconciles the IP addresses of a batch of Services, and yields each Service with its result in processing order. */
export function* convergeServiceBatch(
  table: AllocationTable,
  services: Iterable<Service>,
): Generator<[Service, ConvergeResult]> {
  for (const step of convergeServiceBatchIncrementally(table, services)) {
    if (step) yield step
  }
}
