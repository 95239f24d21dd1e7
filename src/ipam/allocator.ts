// SPDX-License-Identifier: Apache-2.0
/**
 * Implements the reconcile loop of IP address allocation, which both the controller and `simulate` drive.
 *
 * A pool change marks every Service dirty, a Service change marks that Service dirty, and freed capacity marks the
 * pending Services that can use it. Dirty Services are converged in the order of `convergeInSteps`; Services that a
 * pass wakes are handled in the next pass. Addresses in the status of a Service that this controller does not manage
 * are recorded as unmanaged, so they are not allocated to any other Service.
 */

import { isDeepStrictEqual } from 'node:util'
import type { Model } from '../model/model.ts'
import type { Pool } from '../model/pool.ts'
import type { Service } from '../model/service.ts'
import { addressesOf } from './address-lists.ts'
import { Clashes, type Party } from './clashes.ts'
import { isWritten, postpone, type Verdict, withHolding } from './converge.ts'
import { convergeInSteps } from './converge-all.ts'
import { mustAwaitProbes, undoAllocation } from './defer.ts'
import { Ledger } from './ledger.ts'
import { Notes } from './notes.ts'
import { reservationFor } from './promised.ts'
import { requestOf } from './request.ts'
import { Reservations } from './reservations.ts'
import { review, type ServiceEvent } from './review.ts'
import type { TakenAddresses } from './taken.ts'
import { Waiting } from './waiting.ts'

/** Cache entry of a Service. The caller owns the entry, and the allocator records its decisions in it. */
export type Applicant = {
  /** The Service, with the addresses from which the next decision starts. */
  service: Service
  /** False if only the addresses of the Service could be parsed. The Service may then keep them, and gets no events. */
  readable: boolean
  /** Events of the last result, so that an unchanged error is reported only once. Null before the first result. */
  said: ReadonlySet<string> | null
}

/** Outcome of reconciling one Service, as yielded by the allocator. */
export type Decision<One extends Applicant> = Readonly<{
  applicant: One
  /** The Service before the decision, with the addresses that it had then. */
  service: Service
  verdict: Verdict
  /** Events that the previous result for the Service did not contain. */
  news: readonly ServiceEvent[]
  /** True if this is the first result for the Service. */
  isFirst: boolean
}>

/** A new address conflict warning (see clashes.ts) for the Service with this key. */
export type Notice = Readonly<{ key: string; event: ServiceEvent }>

/** Read-only view of the Service cache, keyed by `namespace/name`. */
type Applicants<One> = Readonly<{ size: number; keys(): Iterable<string>; get(key: string): One | undefined }>

/**
 * Assigns IP addresses from pools to LoadBalancer Services, and reconciles them as Services, pools and reservations
 * change.
 */
export class Allocator<One extends Applicant> {
  readonly ledger = new Ledger([])
  readonly notes = new Notes(
    this.ledger,
    (pools) => this.#waiting.free(pools),
    (key) => this.#applicants.get(key)?.service,
  )
  readonly reservations = new Reservations(this.ledger, {
    serviceOf: (key) => this.#applicants.get(key)?.service,
    touch: (key) => this.touch(key),
    free: (pools) => this.#waiting.free(pools),
    onOwnerChange: (address) => {
      for (const key of this.ledger.listReservers(address)) this.#unnoticed.add(key)
    },
  })
  readonly #applicants: Applicants<One>
  readonly #isHeldBack: (service: Service) => boolean
  readonly #waiting = new Waiting()
  readonly #dirty = new Set<string>()
  /** Services whose allocation is deferred until a pool has been probed. */
  readonly #deferred = new Set<string>()
  /** LoadBalancer Services of a loadBalancerClass that this controller does not handle. */
  readonly #foreign = new Map<string, Service>()
  readonly #clashes = new Clashes(this.ledger)
  /** Services whose conflict warnings `notices` must recompute. */
  readonly #unnoticed = new Set<string>()
  /** The warnings last reported for each Service that has any. */
  readonly #noticed = new Map<string, readonly string[]>()
  /** The pools with which all Services were last converged. */
  #pools: readonly Pool[] | null = null
  #heldBack: Readonly<{ heldPools: readonly Pool[]; error: string }> | null = null
  /** The error that blocks the first valid configuration, as last reported to pending Services. */
  #obstacle: string | null = null
  /**
   * Whether the addresses that Services had at startup are in the allocation table. Addresses that appear in a status
   * later were written by another controller.
   */
  #hasInitialState = false

  /**
   * Creates an allocator over a Service cache. `isFrozen` is called for each result, and returns whether the Service
   * may only keep its current addresses and must get no others.
   */
  constructor(applicants: Applicants<One>, isHeldBack: (service: Service) => boolean = () => false) {
    this.#applicants = applicants
    this.#isHeldBack = isHeldBack
  }

  /** Marks a Service dirty, so that the next reconcile pass processes it. */
  touch(key: string): void {
    this.#dirty.add(key)
  }

  /**
   * Handles a change of a Service's request. Removes the Service from its pending queue, where it would otherwise be
   * woken instead of another Service, and marks it dirty.
   */
  changed(key: string): void {
    if (this.#foreign.has(key)) this.gone(key)
    const service = this.#hasInitialState && this.#applicants.get(key)?.service
    if (service) this.ledger.observeStatus(key, addressesOf(service))
    this.#waiting.remove(key)
    this.#dirty.add(key)
  }

  /** Handles the deletion of a Service: releases its addresses, starts their retention and drops its state. */
  gone(key: string): void {
    this.#waiting.remove(key)
    this.#dirty.delete(key)
    this.#deferred.delete(key)
    this.notes.gone(key)
    this.reservations.gone(key, this.ledger.leaseOf(key)?.ips ?? [])
    this.#waiting.free(this.ledger.release(key))
    this.#waiting.free(this.ledger.reserveForeign(key, []))
    this.#foreign.delete(key)
    this.#clashes.forget(key)
    this.#noticed.delete(key)
  }

  /**
   * Records the latest version of a LoadBalancer Service of a foreign class. If this controller handled the Service
   * before, call `onServiceDeleted` first.
   */
  foreign(service: Service): void {
    this.#foreign.set(service.key, service)
    this.#waiting.free(this.ledger.reserveForeign(service.key, addressesOf(service)))
    this.#unnoticed.add(service.key)
  }

  /**
   * Sets the active configuration, and marks every Service dirty if it changed. `error` is the configuration error that
   * blocks pool changes, if there is one. Returns whether the active pools changed.
   */
  configure({ pools, heldPools }: Pick<Model, 'pools' | 'heldPools'>, error: string): boolean {
    const isNews = !isDeepStrictEqual(pools, this.#pools)
    const heldBack = heldPools.length === 0 ? null : { heldPools, error }
    if (!isNews && isDeepStrictEqual(heldBack, this.#heldBack)) return false
    this.#heldBack = heldBack
    // Some allocation errors refer to the stale configuration.
    this.ledger.heldBack = heldBack && { later: new Ledger(heldPools), error }
    this.#touchAll()
    if (!isNews) return false
    this.#pools = pools
    this.ledger.setPools(pools)
    this.notes.configured()
    this.reservations.configured()
    for (const key of this.#foreign.keys()) this.#unnoticed.add(key)
    return true
  }

  /**
   * Sets the addresses that are in use by hosts other than Services, such as nodes and gateways. No Service loses an
   * address as a result.
   */
  avoid(taken: TakenAddresses): void {
    this.#waiting.free(this.ledger.setTaken(taken))
  }

  /**
   * Sets the names of the pools whose first free addresses are being probed. A Service that would get a free address
   * from one of these pools is deferred until the pool leaves the set; it does not fall through to another pool.
   */
  awaitProbes(pools: ReadonlySet<string>): void {
    const isAnyDone = !this.ledger.probingPools.isSubsetOf(pools)
    this.ledger.probingPools = pools
    if (!isAnyDone) return
    for (const key of this.#deferred) this.#dirty.add(key)
    this.#deferred.clear()
  }

  /**
   * Reports to pending Services the error that blocks the first valid configuration. Services that have addresses keep
   * them.
   */
  *postpone(obstacle: string): Generator<Decision<One> | null> {
    if (obstacle !== this.#obstacle) this.#touchAll()
    this.#obstacle = obstacle
    for (const key of this.#dirty) {
      this.#dirty.delete(key)
      const applicant = this.#applicants.get(key)
      const verdict = applicant?.readable ? postpone(applicant.service, obstacle) : null
      yield applicant && verdict ? this.#settle(applicant, verdict) : null
    }
  }

  /**
   * Reconciles all dirty Services, yielding after each step. A step takes as long as processing one Service. Call
   * `configure` first.
   */
  *work(): Generator<Decision<One> | null> {
    this.#wake()
    if (this.#dirty.size === 0) this.reservations.choose()
    while (this.#dirty.size > 0) {
      if (this.#dirty.size < this.#applicants.size) yield* this.#wakeEarly()
      const services = [...this.#dirty].flatMap((key) => this.#applicants.get(key)?.service ?? [])
      this.#dirty.clear()
      for (const service of services) this.reservations.seen(service)
      const hooks = { onLosing: (key: string) => this.notes.leave(key), onBooked: () => this.reservations.choose() }
      for (const step of convergeInSteps(this.ledger, services, hooks)) {
        const applicant = step && this.#applicants.get(step[0].key)
        yield applicant ? this.#settle(applicant, step[1]) : null
      }
      this.#wake()
    }
    this.#hasInitialState = true
  }

  /** Yields new warnings about Services that use the same address, in short steps. Call `reconcile` first. */
  *notices(): Generator<Notice | null> {
    for (const key of this.#unnoticed) {
      const party = this.#partyOf(key)
      const used = party
        ? [...this.#clashes.note(party.service), ...(party.isForeign ? addressesOf(party.service) : [])]
        : []
      for (const address of used) for (const holder of this.#usersOf(address)) this.#unnoticed.add(holder)
      yield null
    }
    for (const key of this.#unnoticed) {
      this.#unnoticed.delete(key)
      const party = this.#partyOf(key)
      const [events, said] = [party ? this.#clashes.warningsOf(party) : [], this.#noticed.get(key)]
      if (events.length === 0) this.#noticed.delete(key)
      else this.#noticed.set(key, events.map(wordsOf))
      for (const event of events) if (!said?.includes(wordsOf(event))) yield { key, event }
      yield null
    }
  }

  #partyOf(key: string): Party | null {
    const foreign = this.#foreign.get(key)
    if (foreign) return { service: foreign, isForeign: true }
    const applicant = this.#applicants.get(key)
    return applicant?.readable ? { service: applicant.service, isForeign: false } : null
  }

  #usersOf(address: string): readonly string[] {
    const reserver = this.ledger.reserverOf(address, '')
    return [...this.ledger.holdersOf(address), ...(reserver === undefined ? [] : [reserver])]
  }

  /**
   * Wakes pending Services for the capacity that this pass will free, so that it goes to the first Service in order
   * even if that Service is pending and unchanged.
   */
  *#wakeEarly(): Generator<null> {
    for (const key of this.#dirty) {
      const service = this.ledger.leaseOf(key) && this.#applicants.get(key)?.service
      if (service)
        this.#waiting.free(this.ledger.roomLeftBy(key, review(this.ledger, requestOf(service, this.ledger)).kept))
      yield null
    }
    this.#wake()
  }

  #settle(applicant: One, verdict: Verdict): Decision<One> | null {
    const { service, said } = applicant
    const { lease, waitsFor, freed } = verdict
    if (!applicant.readable || this.#isHeldBack(service)) {
      // An address that the Service cannot keep is not replaced, because the new address would never be published.
      const keeps = lease?.ips.join() === service.ingress.map(({ ip }) => ip).join()
      this.#waiting.free(keeps ? freed : this.ledger.release(service.key))
      this.#waiting.free(this.ledger.reserve(service.key, keeps ? [] : addressesOf(service)))
      if (keeps) this.ledger.writtenByOthers.set(service.key, [])
      return null
    }
    if (mustAwaitProbes(this.ledger, service, lease)) {
      this.#deferred.add(service.key)
      // Otherwise the address that the Service releases would wake it again immediately.
      this.#waiting.remove(service.key)
      this.#waiting.free([...freed, ...undoAllocation(this.ledger, service, lease)])
      return null
    }
    this.#waiting.free(this.ledger.reserve(service.key, []))
    this.#unnoticed.add(service.key)
    const events = [...verdict.events, ...this.notes.settled(service, lease)]
    if (isAwaitingMove(service, verdict)) this.notes.forget(service.key)
    this.reservations.settled(service, lease)
    this.ledger.writtenByOthers.set(service.key, [])
    applicant.said = new Set(events.map(wordsOf))
    if (!isWritten(service, lease)) applicant.service = withHolding(service, lease ?? { ips: [], pool: null })
    this.#waiting.set(applicant.service, waitsFor, waitsFor.length > 0 && this.#isSpecial(service))
    this.#waiting.free(freed)
    const news = events.filter((event) => !said?.has(wordsOf(event)))
    return { applicant, service, verdict, news, isFirst: said === null }
  }

  /**
   * Returns whether freed capacity could serve this Service even if it serves no other Service with an identical
   * request.
   */
  #isSpecial(service: Service): boolean {
    const note = this.ledger.promises.noteOf(service.key)
    return (note?.sharingKey ?? '') !== '' || reservationFor(this.ledger, service) !== undefined
  }

  #wake(): void {
    for (const key of this.#waiting.wake()) this.#dirty.add(key)
  }

  #touchAll(): void {
    for (const key of this.#applicants.keys()) this.#dirty.add(key)
  }
}

/**
 * Returns whether the Service would have replaced all its addresses and is pending only because of a speaker's report.
 * A retention record would return it to its old addresses, so the report would have decided its pool.
 */
function isAwaitingMove(service: Service, { refusal }: Verdict): boolean {
  const [had, awaited] = [addressesOf(service), refusal?.awaited]
  return awaited !== undefined && had.length > 0 && !had.some((address) => awaited.includes(address))
}

function wordsOf({ reason, message }: ServiceEvent): string {
  return `${reason} ${message}`
}
