// SPDX-License-Identifier: Apache-2.0
/**
 * Reconciles Services while this replica is the leader. A new instance is created for each leadership term. It starts
 * from the addresses in the Service statuses, as after a restart, and drops its pending writes when the term ends.
 *
 * All allocation decisions are made synchronously in ipam/allocator.ts. The status writer applies them and never delays
 * them. If a write fails with a conflict, the newer object is reconciled again.
 */

import { Allocator, type Decision, type Notice } from '../../ipam/allocator.ts'
import { ALLOCATED_FROM_POOL, type Verdict } from '../../ipam/converge.ts'
import type { PoolCounters } from '../../ipam/ledger.ts'
import { type ServiceEvent, warning } from '../../ipam/review.ts'
import type { TakenAddresses } from '../../ipam/taken.ts'
import type { Family, Ip } from '../../lib/ip.ts'
import type { LogFields } from '../../lib/log-fields.ts'
import { type KubeObject, refOf } from '../../lib/object.ts'
import type { ObjectRef, Problem } from '../../lib/problem.ts'
import type { Model } from '../../model/model.ts'
import type { Service } from '../../model/service.ts'
import { isIntended } from '../../plan/unannounced.ts'
import { Writer } from '../daemon/writer.ts'
import type { Allocations } from './allocations.ts'
import { reportConfiguration } from './configuration-status.ts'
import { HalfApplied } from './half-applied.ts'
import { HeldBackEvents } from './held-back-events.ts'
import { type Condition, desiredOf, type Holding, holdingOf } from './holding.ts'
import type { ControllerOptions } from './options.ts'
import { Orphans } from './orphans.ts'
import { type PacedStatus, PacedStatuses, poolStatuses } from './paced-statuses.ts'
import { PromiseWriter } from './promise-writer.ts'
import { Rivals } from './rivals.ts'
import { ServiceLog } from './service-log.ts'
import { ServiceStatusWriter } from './service-status-writer.ts'
import type { ForeignEntry, ServiceChange, ServiceEntry, Services } from './services.ts'
import type { Statuses } from './statuses.ts'
import type { PromiseChange, StoredPromises } from './stored-promises.ts'

export type TermOptions = Pick<
  ControllerOptions,
  'sink' | 'log' | 'clock' | 'namespace' | 'installation' | 'findWriter'
> &
  Readonly<{
    services: Services
    statuses: Statuses
    promises: StoredPromises
    /** Metric counters that record every allocation result. */
    allocations: Allocations
    /** Returns the desired BGPPeer statuses, or none while the session counts are unknown. */
    peerStatuses(): Iterable<PacedStatus>
    /** Returns the UID of a configuration object, or undefined if it is not stored in the API server. */
    uidOf(object: ObjectRef): string | undefined
    /** Schedules a sync of the controller. */
    poke(): void
  }>

/** Reason of the event that is recorded when a Service loses its addresses. */
const CLEARED = 'ClearAssignment'

/** Reconciles Services, reservations and status counters for the duration of one leadership term. */
export class Term {
  readonly #options: TermOptions
  readonly #allocator: Allocator<ServiceEntry>
  readonly #writer: Writer
  readonly #statusWriter: ServiceStatusWriter
  readonly #promises: PromiseWriter
  readonly #pacedStatuses: PacedStatuses
  readonly #heldBack: HeldBackEvents
  readonly #orphans: Orphans | null
  readonly #rivals: Rivals | null
  readonly #halfApplied: HalfApplied | null
  readonly #log: ServiceLog
  #ended = false

  constructor(options: TermOptions) {
    const { services, statuses, sink, log, clock, namespace, installation } = options
    this.#options = options
    this.#log = new ServiceLog(log, clock)
    const isHeldBack = (service: Service) =>
      this.#rivals?.has(service.key) || this.#orphans?.has(service) || this.#halfApplied?.has(service) || false
    this.#allocator = new Allocator(services, isHeldBack)
    for (const { service } of services.foreign.values()) this.#allocator.foreign(service)
    this.#promises = new PromiseWriter(this.#allocator, options)
    const { ledger } = this.#allocator
    const release = (keys: Iterable<string>) => {
      for (const key of keys) this.touch(key)
    }
    this.#orphans = installation ? new Orphans({ ledger, installation, clock, log, release }) : null
    this.#halfApplied = installation ? new HalfApplied({ ledger, clock, release: (key) => this.touch(key) }) : null
    this.#writer = new Writer(sink, log, clock)
    this.#statusWriter = new ServiceStatusWriter({
      services,
      writer: this.#writer,
      clock,
      isClosed: () => this.#ended,
      requeue: (key) => this.touch(key),
      onWritten: (key) => this.#promises.onServiceWritten(key),
    })
    const common = { statuses, writer: this.#writer, clock, namespace }
    const wanted = () => [...poolStatuses(ledger, statuses), ...options.peerStatuses()]
    this.#pacedStatuses = new PacedStatuses({ ...common, wanted })
    const event = this.#writer.event.bind(this.#writer)
    this.#heldBack = new HeldBackEvents({ clock, event, uidOf: options.uidOf })
    const tell = (key: string, condition: Condition) => this.#leave(key, condition)
    const { findWriter } = options
    const rivalry = { clock, log, event, tell, release: (key: string) => this.touch(key) }
    this.#rivals = findWriter ? new Rivals({ ...rivalry, findWriter }) : null
  }

  /** Returns the address counters of each pool. */
  counters(): readonly PoolCounters[] {
    return this.#allocator.ledger.counters()
  }

  freeIn(pool: string, family: Family): Iterable<Ip> {
    const { ledger } = this.#allocator
    return ledger.pool(pool) ? ledger.freeIn(pool, family) : []
  }

  /** Handles a change of a cached Service. */
  take({ key, type, isCorrected }: ServiceChange, object: KubeObject): void {
    if (isCorrected) this.#rivals?.corrected(key, object)
    if (type === 'changed') this.#allocator.changed(key)
    this.#allocator.reservations.onServiceStored(key)
    if (type === 'gone') this.#forget(key, object)
    const foreign = this.#options.services.foreign.get(key)
    if (foreign) this.#allocator.foreign(foreign.service)
    else if (type === 'foreign') this.#allocator.gone(key)
  }

  /** Handles a change of an AddressReservation. */
  takePromise(change: PromiseChange): void {
    this.#promises.take(change)
  }

  #forget(key: string, object: KubeObject): void {
    this.#promises.advance()
    this.#rivals?.forget(key)
    this.#halfApplied?.forget(key)
    this.#allocator.gone(key)
    this.#log.released(key, holdingOf(object))
    this.#options.allocations.onGone(key)
    this.#writer.forget(refOf(object))
  }

  /** Schedules a write of the Service's new metallb.io/Announced condition, and records an event if it is False. */
  announced(key: string, condition: Condition): void {
    const entry = this.#options.services.get(key)
    if (!entry) return
    const { status, reason, message } = condition
    // The watch event of an earlier write can arrive while this condition is pending, which causes it to be set a
    // second time.
    const isRepeated = entry.announced?.reason === reason && entry.announced.message === message
    entry.announced = condition
    if (status === 'False' && !isRepeated) {
      const event = warning('notAnnounced', `${message} (${reason})`)
      this.#tell(entry, isIntended(reason) ? { ...event, type: 'Normal' } : event, { code: reason })
    }
    this.touch(key)
  }

  /** Requeues the Service because a part of its status other than the addresses must change. */
  touch(key: string): void {
    this.#allocator.touch(key)
    this.#options.poke()
  }

  /**
   * Sets the configuration in use, and requeues all Services if its pools have changed. `error` is the configuration
   * error that blocks pool changes, or '' if there is none.
   */
  configure(model: Pick<Model, 'pools' | 'heldPools'>, error: string): void {
    if (!this.#allocator.configure(model, error)) return
    this.#orphans?.configured()
    const { services, log } = this.#options
    log.info('configuration in use', { details: { pools: model.pools.length, services: services.size } })
  }

  /**
   * Sets the addresses that are excluded from allocation, and the pools whose free addresses are still being probed.
   */
  avoid(taken: TakenAddresses, probingPools: ReadonlySet<string>): void {
    this.#allocator.avoid(taken)
    this.#allocator.awaitProbes(probingPools)
  }

  /** Reports the blocking error to the pending Services while there is no valid configuration. */
  *postpone(obstacle: string): Generator<void> {
    yield* this.#carryOutAll(this.#allocator.postpone(obstacle))
    this.#pacedStatuses.poke()
  }

  /**
   * Reports configuration problems: all of them as events, and `controllerProblems` in the controller's
   * ConfigurationState.
   */
  report(problems: readonly Problem[], own: readonly Problem[]): void {
    reportConfiguration(own, { ...this.#options, writer: this.#writer })
    this.#heldBack.report(problems)
  }

  /** Reconciles all queued Services and reservations. May be interrupted at each yield. */
  *work(): Generator<void> {
    this.#promises.advance()
    yield* this.#carryOutAll(this.#allocator.work())
    if (!this.#ended) yield* this.#promises.write()
    for (const notice of this.#allocator.notices()) {
      if (this.#ended) break
      if (notice) this.#warn(notice)
      yield
    }
    if (!this.#ended) this.#orphans?.complete()
    this.#pacedStatuses.poke()
  }

  /** Resolves when all pending writes have completed. */
  async flushed(): Promise<void> {
    await Promise.all([this.#writer.flushed(), this.#promises.flushed()])
  }

  /** Flushes the pending writes and ends the leadership term. */
  async close(): Promise<void> {
    this.#pacedStatuses.close()
    await this.flushed()
    this.drop()
  }

  /**
   * Ends the leadership term immediately and drops pending writes, because another replica may already be the leader.
   */
  drop(): void {
    this.#ended = true
    this.#orphans?.close()
    this.#halfApplied?.close()
    this.#heldBack.close()
    this.#rivals?.close()
    this.#options.allocations.onTermEnd()
    this.#pacedStatuses.drop()
    this.#promises.close()
    this.#writer.close()
  }

  *#carryOutAll(decisions: Iterable<Decision<ServiceEntry> | null>): Generator<void> {
    for (const decision of decisions) {
      if (decision) this.#settle(decision)
      yield
      if (this.#ended) return
    }
  }

  #settle({ applicant: entry, service, verdict, news, isFirst }: Decision<ServiceEntry>): void {
    this.#options.allocations.onVerdict(service, verdict, this.#allocator.ledger)
    if (!verdict.lease) entry.announced = null
    const isNews = this.#statusWriter.sync(entry, desiredOf(verdict, entry.announced ?? entry.held.announced))
    // If the status already matches, the previous leader has recorded the events. Warnings are still logged, because
    // this replica has a separate log.
    const isTold = isFirst && !isNews
    const lost = lostBy(service, verdict)
    if (!isTold && !news.some(({ reason }) => reason === CLEARED)) this.#log.released(service.key, lost)
    for (const event of news) {
      const more = event.reason === CLEARED ? lost : fieldsOfVerdict(verdict)
      if (!isTold) this.#tell(entry, event, more)
      else if (event.type === 'Warning') this.#log.say(event, service.key, more)
    }
  }

  #warn({ key, event }: Notice): void {
    const { services } = this.#options
    const [ours, foreign] = [services.get(key), services.foreign.get(key)]
    if (ours) this.#tell(ours, event, {})
    else if (foreign) this.#tellOf(foreign, event, {})
  }

  #tell({ object, service }: ServiceEntry, event: ServiceEvent, more: LogFields): void {
    this.#tellOf({ service, uid: object.metadata.uid }, event, more)
  }

  #tellOf({ service, uid }: ForeignEntry, event: ServiceEvent, more: LogFields): void {
    const object = { kind: 'Service', namespace: service.namespace, name: service.name }
    this.#writer.event({ object, ...event, ...(uid === undefined ? {} : { uid }) })
    this.#log.say(event, service.key, more)
  }

  /**
   * Writes the condition that explains why the Service is yielded to a competing controller, without changing its
   * addresses.
   */
  #leave(key: string, condition: Condition): void {
    const entry = this.#options.services.get(key)
    if (!entry) return
    this.#statusWriter.write(entry, { ips: entry.held.ips, pool: null, condition, announced: null, isTheirs: true })
  }
}

/** Returns the addresses that the Service had before the allocation result and does not keep, with their pool. */
function lostBy({ ingress, annotations }: Service, { lease }: Verdict): Pick<Holding, 'ips' | 'pool'> {
  const ips = ingress.flatMap(({ ip }) => (ip === '' || lease?.ips.includes(ip) ? [] : [ip]))
  return { ips, pool: annotations[ALLOCATED_FROM_POOL] ?? null }
}

/** Returns the addresses, pool and error code of an allocation result as log fields. */
function fieldsOfVerdict({ lease, refusal }: Pick<Verdict, 'lease' | 'refusal'>): LogFields {
  return { ...(lease && { ips: lease.ips, pool: lease.pool }), ...(refusal && { code: refusal.code }) }
}
