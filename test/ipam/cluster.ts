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

/** A controller without writes, delays and faults: each Service's status follows its verdict, and freed room wakes. */
export class Cluster {
  readonly verdicts = new Map<string, Verdict>()
  /** The events of all Services, in their order. */
  readonly events: ServiceEvent[] = []
  readonly #applicants = new Map<string, Applicant>()
  readonly #allocator = new Allocator(this.#applicants)

  /** `services` are there when it starts, with the status that each has. */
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

  /** Applies Services, which converge in one turn; each keeps the status that it has. */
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

  /** A Service appears with the status that it has, as to a new leader. */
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

  /** Creates or changes a reservation; a name deletes it. */
  reserve(one: Reservation | string): void {
    if (typeof one === 'string') this.#allocator.reservations.set(one, null)
    else this.#allocator.reservations.set(one.name, one)
    this.#settle()
  }

  stateOf(name: string): ReservationState | null {
    return this.#allocator.reservations.stateOf(name)
  }

  /** Sets the addresses that something else than a Service has. */
  avoid(taken: TakenAddresses): void {
    this.#allocator.avoid(taken)
    this.#settle()
  }

  /** Sets the time. */
  advance(nowMs: number): void {
    this.#allocator.notes.advance(nowMs)
    this.#settle()
  }

  /** Another program has written into the status of this Service. */
  foreign(service: Service): void {
    this.#allocator.foreign(service)
    this.#settle()
  }

  /** All Services converge, also where the pools are the same. */
  configure(pools: readonly Pool[]): void {
    this.#allocator.configure({ pools, heldPools: [] }, '')
    for (const key of this.#applicants.keys()) this.#allocator.touch(key)
    this.#settle()
  }

  #settle(): void {
    let steps = 0
    for (const decision of this.#allocator.work()) {
      assert.ok(steps++ < 100 * (this.#applicants.size + 1), 'waking comes to an end')
      if (decision) this.verdicts.set(decision.service.key, decision.verdict)
      this.events.push(...(decision?.news ?? []))
    }
  }
}
