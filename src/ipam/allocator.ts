// SPDX-License-Identifier: Apache-2.0
/**
 * Allocates addresses while Services and pools change. A running controller and `simulate` both drive it. A change of
 * pools makes every Service dirty, a change of a Service makes that one dirty, and freed room those that it can serve.
 * Dirty Services are converged in the order of `convergeInSteps`. Those that this wakes follow in the next pass.
 * What stands in the status of a Service that is not ours to decide on is reserved, and so given to nobody else.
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

/** A Service as its owner keeps it. The allocator records its decisions here. */
export type Applicant = {
  /** With the addresses that the next decision starts from. */
  service: Service
  /** False: only the addresses of the Service could be read. It may keep them, and gets no events. */
  readable: boolean
  /** The events of the last verdict, so that an unchanged refusal is reported once. Null before the first verdict. */
  said: ReadonlySet<string> | null
}

export type Decision<One extends Applicant> = Readonly<{
  applicant: One
  /** The Service before the decision, with the addresses that it held. */
  service: Service
  verdict: Verdict
  /** The events that the last verdict did not have. */
  news: readonly ServiceEvent[]
  /** There was no verdict on the Service before. */
  isFirst: boolean
}>

/** A new warning of clashes.ts for the Service with this key. */
export type Notice = Readonly<{ key: string; event: ServiceEvent }>

/** By `namespace/name`. */
type Applicants<One> = Readonly<{ size: number; keys(): Iterable<string>; get(key: string): One | undefined }>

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
  /** Services whose allocation waits until a pool has been probed. */
  readonly #deferred = new Set<string>()
  /** LoadBalancers of a class that is not ours. */
  readonly #foreign = new Map<string, Service>()
  readonly #clashes = new Clashes(this.ledger)
  /** Services that `notices` has to look at. */
  readonly #unnoticed = new Set<string>()
  /** The last warnings of each Service that has some. */
  readonly #noticed = new Map<string, readonly string[]>()
  /** The pools with which all Services were last converged. */
  #pools: readonly Pool[] | null = null
  #heldBack: Readonly<{ heldPools: readonly Pool[]; error: string }> | null = null
  /** The obstacle to a first valid configuration that waiting Services were last told. */
  #obstacle: string | null = null
  /** Whether the addresses that Services had at the start are in the ledger. Any that appear later are from another program. */
  #hasInitialState = false

  /** `isHeldBack` is called for each verdict: whether this Service keeps what it holds and gets nothing else. */
  constructor(applicants: Applicants<One>, isHeldBack: (service: Service) => boolean = () => false) {
    this.#applicants = applicants
    this.#isHeldBack = isHeldBack
  }

  /** The Service needs a new decision. */
  touch(key: string): void {
    this.#dirty.add(key)
  }

  /** The Service asks for something else now. It leaves its queue, where it would take the turn of another one. */
  changed(key: string): void {
    if (this.#foreign.has(key)) this.gone(key)
    const service = this.#hasInitialState && this.#applicants.get(key)?.service
    if (service) this.ledger.observeStatus(key, addressesOf(service))
    this.#waiting.remove(key)
    this.#dirty.add(key)
  }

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

  /** Takes the latest version of a LoadBalancer whose class is not ours. If it was ours before, call `gone` first. */
  foreign(service: Service): void {
    this.#foreign.set(service.key, service)
    this.#waiting.free(this.ledger.reserveForeign(service.key, addressesOf(service)))
    this.#unnoticed.add(service.key)
  }

  /**
   * Sets the configuration in use, and makes every Service dirty if it differs. `error` is the one that holds back
   * changes of pools, if there is one. Returns whether the pools in use have changed.
   */
  configure({ pools, heldPools }: Pick<Model, 'pools' | 'heldPools'>, error: string): boolean {
    const isNews = !isDeepStrictEqual(pools, this.#pools)
    const heldBack = heldPools.length === 0 ? null : { heldPools, error }
    if (!isNews && isDeepStrictEqual(heldBack, this.#heldBack)) return false
    this.#heldBack = heldBack
    this.ledger.heldBack = heldBack && { later: new Ledger(heldPools), error } // some refusals say so
    this.#touchAll()
    if (!isNews) return false
    this.#pools = pools
    this.ledger.setPools(pools)
    this.notes.configured()
    this.reservations.configured()
    for (const key of this.#foreign.keys()) this.#unnoticed.add(key)
    return true
  }

  /** Sets the addresses that something else than a Service has. No Service loses an address by that. */
  avoid(taken: TakenAddresses): void {
    this.#waiting.free(this.ledger.setTaken(taken))
  }

  /**
   * Sets the names of the pools whose first free addresses are being probed. A Service that would be given a free address
   * of such a pool gets no verdict until the pool leaves this set. It does not move on to another pool.
   */
  awaitProbes(pools: ReadonlySet<string>): void {
    const isAnyDone = !this.ledger.probingPools.isSubsetOf(pools)
    this.ledger.probingPools = pools
    if (!isAnyDone) return
    for (const key of this.#deferred) this.#dirty.add(key)
    this.#deferred.clear()
  }

  /** There is no valid configuration yet: tells waiting Services what prevents one. The others keep their addresses. */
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

  /** Decides on all dirty Services, in steps that each take as long as one Service. Call `configure` first. */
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

  /** Yields the new warnings about Services that use the same address, in short steps. Call `work` first. */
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

  /** Room that is freed in this pass goes to the first Service in order, even to one that waits and did not change. */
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
      // An address that it cannot keep is not replaced: nobody would be told of the new one.
      const keeps = lease?.ips.join() === service.ingress.map(({ ip }) => ip).join()
      this.#waiting.free(keeps ? freed : this.ledger.release(service.key))
      this.#waiting.free(this.ledger.reserve(service.key, keeps ? [] : addressesOf(service)))
      if (keeps) this.ledger.writtenByOthers.set(service.key, [])
      return null
    }
    if (mustAwaitProbes(this.ledger, service, lease)) {
      this.#deferred.add(service.key)
      this.#waiting.remove(service.key) // Otherwise the address that it gives back would wake it again at once.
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

  /** Whether freed room may serve this Service, although it serves no other that asks for the same. */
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
 * Whether the Service would have replaced all its addresses, and only a speaker's report makes it wait. A note would lead it
 * back to the old addresses, so the report would have decided its pool.
 */
function isAwaitingMove(service: Service, { refusal }: Verdict): boolean {
  const [had, awaited] = [addressesOf(service), refusal?.awaited]
  return awaited !== undefined && had.length > 0 && !had.some((address) => awaited.includes(address))
}

function wordsOf({ reason, message }: ServiceEvent): string {
  return `${reason} ${message}`
}
