// SPDX-License-Identifier: Apache-2.0
/**
 * Reconciles AddressReservations on the leader: it passes them to the allocator and persists the allocator's retention
 * records. During a leadership term, the allocator is the source of truth and the objects follow it. A separate write
 * queue keeps these writes from delaying Services.
 */
import { isDeepStrictEqual } from 'node:util'
import type { Allocator } from '../../ipam/allocator.ts'
import { warning } from '../../ipam/review.ts'
import type { Clock, Timer } from '../../lib/clock.ts'
import type { Log } from '../../lib/log.ts'
import { isNote, type ObjectSink, RESERVATION } from '../../lib/object.ts'
import type { Fields } from '../../lib/unchecked.ts'
import { type AddressNote, noteName, serviceOfNote, statusOfNote } from '../../model/reservation.ts'
import { Writer } from '../daemon/writer.ts'
import type { ServiceEntry, Services } from './services.ts'
import type { PromiseChange, StoredPromises } from './stored-promises.ts'

export type PromiseWriterOptions = Readonly<{
  promises: StoredPromises
  services: Services
  sink: ObjectSink
  log: Log
  clock: Clock
  namespace: string
  /** Schedules a sync of the controller. */
  poke(): void
}>

/**
 * Bounds of the delay before checking for expired retained addresses. The upper bound allows for changes of the system
 * clock.
 */
const LOOK_MS = { least: 1000, most: 3_600_000 }
/** Smallest jump of the wall clock, relative to the monotonic clock, that is logged. */
const MIN_CLOCK_JUMP_MS = 60_000
/** Interval at which one retention record is retried while the AddressReservation CRD is missing. */
const RETRY_MS = 10_000

/**
 * Keeps AddressReservation objects and the allocator's reservations and retention records in sync while this replica is
 * the leader.
 */
export class PromiseWriter {
  readonly #options: PromiseWriterOptions
  readonly #allocator: Allocator<ServiceEntry>
  readonly #writer: Writer
  readonly #beganMs: number
  /** Statuses whose write is pending, keyed by AddressReservation name. */
  readonly #pending = new Map<string, Fields>()
  /**
   * Services whose retention record this leader is deleting. Any other deletion is a user's request to release the
   * address.
   */
  readonly #deleting = new Set<string>()
  /** Services whose retention record could not be stored because the CRD is missing. */
  readonly #unstored = new Set<string>()
  /** The wall clock minus the monotonic clock at the last reading. */
  #clockOffsetMs: number
  #retry: Timer | null = null
  #timer: Timer | null = null
  #timerForMs = Number.POSITIVE_INFINITY
  #isMissingSaid = false

  constructor(allocator: Allocator<ServiceEntry>, options: PromiseWriterOptions) {
    const { promises, sink, log, clock } = options
    this.#options = options
    this.#allocator = allocator
    this.#writer = new Writer(sink, log, clock)
    this.#beganMs = clock.wallMs()
    this.#clockOffsetMs = this.#beganMs - clock.monotonicMs()
    allocator.notes.onRelease = (service, ips, reason) =>
      log.info(`${ips.join(' and ')} is no longer kept for ${service}: ${reason}`, { service, ips })
    for (const [name, { reservation }] of promises.reservations) allocator.reservations.set(name, reservation)
    this.#load([...promises.notes.values()].filter((note) => note !== null))
    for (const service of promises.notes.keys()) allocator.notes.changed.add(service)
  }

  /** Handles a change of an AddressReservation or retention record. */
  take(change: PromiseChange): void {
    const { promises, services } = this.#options
    const { notes, reservations, ledger } = this.#allocator
    if ('reservation' in change) {
      reservations.set(change.reservation, promises.reservations.get(change.reservation)?.reservation ?? null)
      return
    }
    const { service, type } = change
    const note = promises.notes.get(service)
    if (type === 'deleted' && !this.#deleting.delete(service)) {
      notes.release(service, 'its AddressReservation was deleted')
      if (services.get(service)) this.#allocator.touch(service)
    }
    // A record older than this term was unreadable when the term began, or was restored from a backup.
    if (type === 'created' && note && note.sinceMs < this.#beganMs && !ledger.promises.noteOf(service))
      this.#load([note])
    notes.changed.add(service)
  }

  /** Handles a successful status write of a Service, which may complete an address move. */
  onServiceWritten(key: string): void {
    const { reservations } = this.#allocator
    reservations.onServiceStored(key)
    if (reservations.changed.size > 0) this.#options.poke()
  }

  /** Passes the current time to the allocator and logs clock jumps. Call this before any other allocator update. */
  advance(): void {
    const { clock, log } = this.#options
    const [wallMs, monotonicMs] = [clock.wallMs(), clock.monotonicMs()]
    const jumpMs = wallMs - monotonicMs - this.#clockOffsetMs
    this.#clockOffsetMs += jumpMs
    if (Math.abs(jumpMs) >= MIN_CLOCK_JUMP_MS)
      log.warn('the system clock jumped; no kept address is given up early because of that', {
        details: { jumpSeconds: Math.round(jumpMs / 1000) },
      })
    this.#allocator.notes.advance(wallMs, monotonicMs)
  }

  /** Writes the changed retention records and reservation statuses. May be interrupted at each yield. */
  *write(): Generator<void> {
    const { notes, reservations } = this.#allocator
    for (const service of notes.changed) {
      notes.changed.delete(service)
      this.#writeNote(service)
      yield
    }
    for (const name of reservations.changed) {
      reservations.changed.delete(name)
      this.#writeState(name)
      yield
    }
    this.#awaitEnd()
    this.#retryLater()
  }

  /** Resolves when all pending writes have completed. */
  flushed(): Promise<void> {
    return this.#writer.flushed()
  }

  close(): void {
    this.#timer?.cancel()
    this.#retry?.cancel()
    this.#unstored.clear()
    this.#writer.close()
  }

  #load(stored: readonly AddressNote[]): void {
    this.advance()
    const services = this.#allocator.notes.load(stored)
    if (services.length > 0)
      this.#options.log.warn(
        `keepFor starts again for ${services.length} kept addresses: it ended while no controller led, or the system clock jumped`,
        { services: services.slice(0, 10) },
      )
    for (const { service } of stored) if (this.#options.services.get(service)) this.#allocator.touch(service)
  }

  #writeNote(service: string): void {
    const { promises, namespace } = this.#options
    const [name, note] = [noteName(service), this.#allocator.ledger.promises.noteOf(service)]
    const stored = promises.notes.get(service)
    this.#unstored.delete(service)
    if (!note && stored === undefined) {
      // If a write is in flight, its watch event triggers this function again.
      this.#pending.delete(name)
      return this.#writer.forget({ kind: RESERVATION, namespace, name })
    }
    const status = note ? statusOfNote(note) : {}
    if (isDeepStrictEqual(status, this.#pending.get(name) ?? (stored && statusOfNote(stored)))) return
    if (!note) this.#deleting.add(service)
    this.#send(name, status)
  }

  #writeState(name: string): void {
    const { promises, services, clock, log, namespace } = this.#options
    const [state, stored] = [this.#allocator.reservations.stateOf(name), promises.reservations.get(name)]
    if (!state || !stored) return
    const history = this.#allocator.reservations.buildHistory(name, (key) => services.get(key)?.held.ips ?? [])
    const wanted = { ...state, ...history }
    const before = this.#pending.get(name) ?? stored.status
    if (Object.entries(wanted).every(([field, value]) => isDeepStrictEqual(before[field], value))) return
    const since = before['service'] === state.service ? before['since'] : undefined
    this.#send(name, { ...wanted, since: since ?? new Date(clock.wallMs()).toISOString() })
    if (state.message === '' || state.message === before['message']) return
    const [object, { uid }, { message }] = [{ kind: RESERVATION, namespace, name }, stored, state]
    this.#writer.event({
      object,
      ...warning('reservationRefused', message),
      ...(uid === undefined ? {} : { uid }),
    })
    log.warn(message, { event: 'reservationRefused', object: `${RESERVATION}/${namespace}/${name}` })
  }

  #send(name: string, status: Fields): void {
    const { promises, namespace } = this.#options
    const object = { kind: RESERVATION, namespace, name }
    this.#pending.set(name, status)
    this.#writer.status({ object, status, annotations: {} }, (outcome) => {
      if (this.#pending.get(name) === status) this.#pending.delete(name)
      if (outcome.type === 'written' && outcome.resourceVersion === undefined) {
        promises.wrote(name, status)
        if (!isNote(object)) this.take({ reservation: name })
      }
      if (outcome.type === 'written') this.#tryAgain(this.#unstored)
      else if (outcome.type === 'gone' && isNote(object) && 'state' in status) this.#notStored(serviceOfNote(name))
    })
  }

  #notStored(service: string): void {
    const { log, poke } = this.#options
    this.#unstored.add(service)
    if (!this.#retry) poke()
    if (this.#isMissingSaid) return
    this.#isMissingSaid = true
    log.warn('a restart will forget who had which address: apply the CRD addressreservations.ipam.metallb.io')
  }

  /** Schedules a retry of one unstored retention record. If it succeeds, all others are retried. */
  #retryLater(): void {
    if (this.#unstored.size === 0) return
    this.#retry ??= this.#options.clock.after(RETRY_MS, () => {
      this.#retry = null
      this.#tryAgain(this.#unstored.values().take(1))
    })
  }

  #tryAgain(services: Iterable<string>): void {
    for (const service of services) {
      this.#unstored.delete(service)
      this.#allocator.notes.changed.add(service)
      this.#options.poke()
    }
  }

  #awaitEnd(): void {
    const { clock, poke } = this.#options
    const { nextEndMs } = this.#allocator.notes
    if (nextEndMs === this.#timerForMs) return
    this.#timer?.cancel()
    this.#timerForMs = nextEndMs
    if (nextEndMs === Number.POSITIVE_INFINITY) return
    this.#timer = clock.after(Math.min(Math.max(nextEndMs - clock.monotonicMs(), LOOK_MS.least), LOOK_MS.most), () => {
      this.#timerForMs = Number.POSITIVE_INFINITY
      poke()
    })
  }
}
