// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { Allocator, type Applicant } from '../../src/ipam/allocator.ts'
import { ALLOCATED_FROM_POOL, type Verdict, withHolding } from '../../src/ipam/converge.ts'
import type { Ledger } from '../../src/ipam/ledger.ts'
import type { ReservationState } from '../../src/ipam/reservations.ts'
import type { ServiceEvent } from '../../src/ipam/review.ts'
import type { TakenAddresses } from '../../src/ipam/taken.ts'
import type { Pool } from '../../src/model/pool.ts'
import type { Reservation } from '../../src/model/reservation.ts'
import type { Service } from '../../src/model/service.ts'

/**
 * Drives an allocator like a controller without API writes, delays or failures. Each Service's status follows its
 * result immediately, and freed capacity wakes pending Services.
 */
export class Cluster {
  readonly verdicts = new Map<string, Verdict>()
  /** Events of all Services, in the order in which they were emitted. */
  readonly events: ServiceEvent[] = []
  readonly #applicants = new Map<string, Applicant>()
  readonly #allocator = new Allocator(this.#applicants)

  /** Creates a fixture in which `services` already exist at startup with their given status. */
  constructor(pools: readonly Pool[], services: Iterable<Service> = []) {
    for (const service of services) this.#applicants.set(service.key, { service, readable: true, said: null })
    this.configure(pools)
  }

  get ledger(): Ledger {
    return this.#allocator.ledger
  }

  get services(): ReadonlyMap<string, Service> {
    return new Map(Array.from(this.#applicants, ([key, { service }]) => [key, service]))
  }

  /** Applies Services and converges them in one pass. An existing Service keeps its current status. */
  apply(...services: readonly Service[]): void {
    for (const service of services) {
      const before = this.#applicants.get(service.key)?.service
      const ips = before?.ingress.map(({ ip }) => ip) ?? []
      const held = withHolding(service, { ips, pool: before?.annotations[ALLOCATED_FROM_POOL] ?? null })
      this.#applicants.set(service.key, { service: held, readable: true, said: null })
      this.#allocator.changed(service.key)
    }
    this.#settle()
  }

  /** Adds a Service with its given status, as a new leader would find it. */
  find(service: Service): void {
    this.#applicants.set(service.key, { service, readable: true, said: null })
    this.#allocator.changed(service.key)
    this.#settle()
  }

  delete(key: string): void {
    this.#applicants.delete(key)
    this.verdicts.delete(key)
    this.#allocator.gone(key)
    this.#settle()
  }

  /** Creates or updates a reservation, or deletes it if given its name. */
  reserve(one: Reservation | string): void {
    if (typeof one === 'string') this.#allocator.reservations.set(one, null)
    else this.#allocator.reservations.set(one.name, one)
    this.#settle()
  }

  stateOf(name: string): ReservationState | null {
    return this.#allocator.reservations.stateOf(name)
  }

  /** Sets the addresses that are in use by hosts other than Services. */
  avoid(taken: TakenAddresses): void {
    this.#allocator.avoid(taken)
    this.#settle()
  }

  /** Sets the clock to `nowMs` and reconciles. */
  advance(nowMs: number): void {
    this.#allocator.notes.advance(nowMs)
    this.#settle()
  }

  /** Applies a Service whose status was written by another controller. */
  foreign(service: Service): void {
    this.#allocator.foreign(service)
    this.#settle()
  }

  /** Sets the pools and converges all Services, even if the pools are unchanged. */
  configure(pools: readonly Pool[]): void {
    this.#allocator.configure({ pools, heldPools: [] }, '')
    for (const key of this.#applicants.keys()) this.#allocator.touch(key)
    this.#settle()
  }

  #settle(): void {
    let steps = 0
    for (const decision of this.#allocator.work()) {
      assert.ok(steps++ < 100 * (this.#applicants.size + 1), 'the reconcile loop must terminate')
      if (decision) this.verdicts.set(decision.service.key, decision.verdict)
      this.events.push(...(decision?.news ?? []))
    }
  }
}
