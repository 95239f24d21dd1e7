// SPDX-License-Identifier: Apache-2.0
/**
 * Reconciles Services while this replica is the leader. A new instance is created for each leadership term. It starts
 * from the addresses in the Service statuses, as after a restart, and drops its pending writes when the term ends.
 *
 * All allocation decisions are made synchronously in ipam/allocator.ts. The status writer applies them and never delays
 * them. If a write fails with a conflict, the newer object is reconciled again.
 */

import type { ConfigObjectStatusCache } from '../cluster-state/config-object-status-cache.ts'
import type {
  CachedService,
  OtherClassService,
  ServiceCache,
  ServiceCacheChange,
} from '../cluster-state/service-cache.ts'
import { StatusWriteQueue } from '../daemon/status-write-queue.ts'
import type { AccessProblem } from '../findings/access-problems.ts'
import type { PoolCounters } from '../ipam/allocation-table.ts'
import { type AddressConflictWarning, type AllocationDecision, Allocator } from '../ipam/allocator.ts'
import { ALLOCATED_FROM_POOL_ANNOTATION, type ConvergeResult } from '../ipam/converge-service.ts'
import type { ExcludedAddresses } from '../ipam/infrastructure-addresses.ts'
import type { ReservationChange, ReservationStore } from '../ipam/reservation-store.ts'
import {
  buildDesiredStatus,
  parseServiceStatus,
  type ServiceCondition,
  type ServiceStatusFields,
} from '../ipam/service-status.ts'
import { createWarningEvent, type ServiceEvent } from '../ipam/validate-existing-addresses.ts'
import type { ObjectRef, Problem } from '../lib/config-problem.ts'
import { type KubeObject, toObjectRef } from '../lib/kube-object.ts'
import type { LogFields } from '../lib/log-fields.ts'
import type { ConfigModel } from '../model/config/config-model.ts'
import type { Service } from '../model/service/service.ts'
import { isIntentionallyNotAnnounced } from '../plan/not-announced-reason.ts'
import type { AllocationCounters } from './allocation-counters.ts'
import { CompetingControllerGuard } from './guards/competing-controller.ts'
import { MissingPoolGracePeriod } from './guards/missing-pool-grace-period.ts'
import { PoolChangeGracePeriod } from './guards/pool-change-grace-period.ts'
import type { ControllerOptions } from './options.ts'
import { ReservationReconciler } from './reservation-reconciler.ts'
import { ConfigErrorEventRecorder } from './status/config-error-events.ts'
import { writeConfigurationState } from './status/configuration-state-writer.ts'
import {
  buildPoolStatuses,
  type DesiredPoolOrPeerStatus,
  PoolAndPeerStatusWriter,
} from './status/pool-and-peer-status-writer.ts'
import { ServiceEventLogger } from './status/service-event-logger.ts'
import { ServiceStatusWriter } from './status/service-status-writer.ts'

export type ServiceReconcilerOptions = Pick<
  ControllerOptions,
  'sink' | 'log' | 'clock' | 'namespace' | 'installation' | 'findWriter'
> &
  Readonly<{
    services: ServiceCache
    statuses: ConfigObjectStatusCache
    reservationStore: ReservationStore
    /** Metric counters that record every allocation result. */
    allocations: AllocationCounters
    /** Returns the desired BGPPeer statuses, or none while the session counts are unknown. */
    listPeerStatuses(): Iterable<DesiredPoolOrPeerStatus>
    /** Returns the UID of a configuration object, or undefined if it is not stored in the API server. */
    getUid(object: ObjectRef): string | undefined
    /** Schedules a sync of the controller. */
    trigger(): void
  }>

/** Reason of the event that is recorded when a Service loses its addresses. */
const CLEAR_ASSIGNMENT = 'ClearAssignment'

/** Reconciles Services, reservations and status counters for the duration of one leadership term. */
export class ServiceReconciler {
  readonly #options: ServiceReconcilerOptions
  readonly #allocator: Allocator<CachedService>
  readonly #writer: StatusWriteQueue
  readonly #statusWriter: ServiceStatusWriter
  readonly #reservationReconciler: ReservationReconciler
  readonly #counterWriter: PoolAndPeerStatusWriter
  readonly #configErrorEvents: ConfigErrorEventRecorder
  readonly #missingPoolGrace: MissingPoolGracePeriod | null
  readonly #competingControllerGuard: CompetingControllerGuard | null
  readonly #poolChangeGrace: PoolChangeGracePeriod | null
  readonly #log: ServiceEventLogger
  #isClosed = false

  constructor(options: ServiceReconcilerOptions) {
    const { services, statuses, sink, log, clock, namespace, installation, findWriter } = options
    this.#options = options
    this.#log = new ServiceEventLogger(log, clock)

    this.#allocator = new Allocator(services, (service) => this.#deferIfNeeded(service))
    for (const { service } of services.foreign.values()) this.#allocator.onForeignService(service)
    this.#reservationReconciler = new ReservationReconciler(this.#allocator, options)

    const { table } = this.#allocator
    const requeue = (key: string) => this.requeue(key)
    const requeueAll = (keys: Iterable<string>) => {
      for (const key of keys) requeue(key)
    }
    this.#missingPoolGrace = installation
      ? new MissingPoolGracePeriod({ table, installation, clock, log, requeue: requeueAll })
      : null
    this.#poolChangeGrace = installation ? new PoolChangeGracePeriod({ table, clock, requeue }) : null

    this.#writer = new StatusWriteQueue(sink, log, clock)
    this.#statusWriter = new ServiceStatusWriter({
      services,
      writer: this.#writer,
      clock,
      isClosed: () => this.#isClosed,
      requeue,
      onWritten: (key) => this.#reservationReconciler.onServiceWritten(key),
    })

    const common = { statuses, writer: this.#writer, clock, namespace }
    function* listDesired() {
      yield* buildPoolStatuses(table, statuses)
      yield* options.listPeerStatuses()
    }
    this.#counterWriter = new PoolAndPeerStatusWriter({ ...common, listDesired })

    const recordEvent = this.#writer.enqueueEvent.bind(this.#writer)
    this.#configErrorEvents = new ConfigErrorEventRecorder({ clock, recordEvent, getUid: options.getUid })
    const writeCondition = (key: string, condition: ServiceCondition) => this.#writeYieldedCondition(key, condition)
    this.#competingControllerGuard = findWriter
      ? new CompetingControllerGuard({ clock, log, recordEvent, writeCondition, requeue, findWriter })
      : null
  }

  /** Returns the address counters of each pool. */
  getPoolCounters(): readonly PoolCounters[] {
    return this.#allocator.table.getCounters()
  }

  /** Handles a change of a cached Service. */
  onServiceChange({ key, type, isOverwritten }: ServiceCacheChange, object: KubeObject): void {
    if (isOverwritten) this.#competingControllerGuard?.onOverwritten(key, object)
    if (type === 'changed') this.#allocator.onServiceChanged(key)
    this.#allocator.reservations.onServiceStored(key)
    if (type === 'gone') this.#onServiceRemoved(key, object)

    const otherClassEntry = this.#options.services.foreign.get(key)
    const wasOtherClassServiceDeleted = type === 'foreign' && !otherClassEntry
    if (otherClassEntry) this.#allocator.onForeignService(otherClassEntry.service)
    if (wasOtherClassServiceDeleted) this.#allocator.onServiceDeleted(key)
  }

  /** Handles a change of an AddressReservation. */
  onReservationChange(change: ReservationChange): void {
    this.#reservationReconciler.onChange(change)
  }

  /** Starts or continues the Service's grace periods. Returns whether a guard keeps the allocator from changing it. */
  #deferIfNeeded(service: Service): boolean {
    if (this.#competingControllerGuard?.isYielded(service.key)) return true

    if (this.#missingPoolGrace?.deferIfNeeded(service)) {
      this.#poolChangeGrace?.expire(service.key) // The two periods must not add up.
      return true
    }
    return this.#poolChangeGrace?.deferIfNeeded(service) ?? false
  }

  #onServiceRemoved(key: string, object: KubeObject): void {
    this.#reservationReconciler.advanceClock()
    this.#competingControllerGuard?.forget(key)
    this.#poolChangeGrace?.forget(key)
    this.#allocator.onServiceDeleted(key)
    this.#log.logRelease(key, parseServiceStatus(object))
    this.#options.allocations.onServiceRemoved(key)
    this.#writer.forget(toObjectRef(object))
  }

  /** Schedules a write of the Service's new metallb.io/Announced condition, and records an event if it is False. */
  setAnnouncedCondition(key: string, condition: ServiceCondition): void {
    const entry = this.#options.services.get(key)
    if (!entry) return

    const { status, reason, message } = condition
    // The watch event of an earlier write can arrive while this condition is pending. The same condition is then set a
    // second time.
    const isRepeated = entry.pendingAnnounced?.reason === reason && entry.pendingAnnounced.message === message
    entry.pendingAnnounced = condition

    if (status === 'False' && !isRepeated) {
      const warning = createWarningEvent('notAnnounced', `${message} (${reason})`)
      const event: ServiceEvent = isIntentionallyNotAnnounced(reason) ? { ...warning, type: 'Normal' } : warning
      this.#recordEvent(entry, event, { code: reason })
    }
    this.requeue(key)
  }

  /** Requeues the Service because a part of its status other than the addresses must change. */
  requeue(key: string): void {
    this.#allocator.requeue(key)
    this.#options.trigger()
  }

  /**
   * Sets the configuration in use, and requeues all Services if its pools have changed. `error` is the configuration
   * error that blocks pool changes, or '' if there is none.
   */
  configure(model: Pick<ConfigModel, 'pools' | 'pendingPools'>, error: string): void {
    if (!this.#allocator.configure(model, error)) return

    this.#missingPoolGrace?.onPoolsChanged()
    const { services, log } = this.#options
    log.info('configuration in use', { details: { pools: model.pools.length, services: services.size } })
  }

  /**
   * Sets the addresses that are excluded from allocation, and the pools whose free addresses are still being probed.
   */
  setExcludedAddresses(excluded: ExcludedAddresses, probingPools: ReadonlySet<string>): void {
    this.#allocator.setExcludedAddresses(excluded)
    this.#allocator.setProbingPools(probingPools)
  }

  /** Reports the blocking error to the pending Services while there is no valid configuration. */
  *reportBlocked(blockingError: string): Generator<void> {
    yield* this.#applyAll(this.#allocator.reportNotConfigured(blockingError))
    this.#counterWriter.trigger()
  }

  /**
   * Reports configuration problems: all of them as events, and `controllerProblems` in the controller's
   * ConfigurationState.
   */
  reportProblems(
    problems: readonly Problem[],
    controllerProblems: readonly Problem[],
    access: readonly AccessProblem[],
  ): void {
    writeConfigurationState(controllerProblems, access, { ...this.#options, writer: this.#writer })
    this.#configErrorEvents.report(problems)
  }

  /** Reconciles all queued Services and reservations. May be interrupted at each yield. */
  *reconcile(): Generator<void> {
    this.#reservationReconciler.advanceClock()
    yield* this.#applyAll(this.#allocator.reconcile())

    if (!this.#isClosed) yield* this.#reservationReconciler.write()

    for (const notice of this.#allocator.reportConflicts()) {
      if (this.#isClosed) break
      if (notice) this.#warn(notice)
      yield
    }

    if (!this.#isClosed) this.#missingPoolGrace?.onPassComplete()
    this.#counterWriter.trigger()
  }

  /** Resolves when all pending writes have completed. */
  async flushed(): Promise<void> {
    await Promise.all([this.#writer.waitForFlush(), this.#reservationReconciler.flushed()])
  }

  /** Flushes the pending writes and ends the leadership term. */
  async close(): Promise<void> {
    this.#counterWriter.close()
    await this.flushed()
    this.abort()
  }

  /**
   * Ends the leadership term immediately and drops pending writes, because another replica may already be the leader.
   */
  abort(): void {
    this.#isClosed = true
    this.#missingPoolGrace?.close()
    this.#poolChangeGrace?.close()
    this.#configErrorEvents.close()
    this.#competingControllerGuard?.close()
    this.#options.allocations.onTermEnd()
    this.#counterWriter.drop()
    this.#reservationReconciler.close()
    this.#writer.close()
  }

  *#applyAll(decisions: Iterable<AllocationDecision<CachedService> | null>): Generator<void> {
    for (const decision of decisions) {
      if (decision) this.#apply(decision)
      yield
      if (this.#isClosed) return
    }
  }

  /** Applies the allocator's decision for one Service: writes its status, records its events and logs what it lost. */
  #apply({ entry, service, result, newEvents, isFirst }: AllocationDecision<CachedService>): void {
    this.#options.allocations.recordResult(service, result, this.#allocator.table)

    // The Announced condition does not apply to a Service without an address.
    if (!result.allocation) entry.pendingAnnounced = null
    const desired = buildDesiredStatus(result, entry.pendingAnnounced ?? entry.current.announced)
    const isChanged = this.#statusWriter.sync(entry, desired)

    // If the Service's first result in this term matches its status, the previous leader has already recorded the
    // Events. Warnings are still logged below, because this replica has a separate log.
    const isAlreadyRecorded = isFirst && !isChanged

    // A ClearAssignment event is logged with the released addresses, so they need no log entry of their own.
    const released = getReleasedAddresses(service, result)
    const hasClearEvent = newEvents.some(({ reason }) => reason === CLEAR_ASSIGNMENT)
    if (!isAlreadyRecorded && !hasClearEvent) this.#log.logRelease(service.key, released)

    for (const event of newEvents) {
      const logFields = event.reason === CLEAR_ASSIGNMENT ? released : toLogFields(result)
      if (!isAlreadyRecorded) this.#recordEvent(entry, event, logFields)
      else if (event.type === 'Warning') this.#log.logEvent(event, service.key, logFields)
    }
  }

  #warn({ key, event }: AddressConflictWarning): void {
    const { services } = this.#options
    const handled = services.get(key)
    const foreign = services.foreign.get(key)
    if (handled) this.#recordEvent(handled, event, {})
    else if (foreign) this.#emitEvent(foreign, event, {})
  }

  #recordEvent({ object, service }: CachedService, event: ServiceEvent, logFields: LogFields): void {
    this.#emitEvent({ service, uid: object.metadata.uid }, event, logFields)
  }

  #emitEvent({ service, uid }: OtherClassService, event: ServiceEvent, logFields: LogFields): void {
    const object = { kind: 'Service', namespace: service.namespace, name: service.name }
    this.#writer.enqueueEvent({ object, ...event, ...(uid === undefined ? {} : { uid }) })
    this.#log.logEvent(event, service.key, logFields)
  }

  /**
   * Writes the condition that explains why the Service is yielded to a competing controller, without changing its
   * addresses.
   */
  #writeYieldedCondition(key: string, condition: ServiceCondition): void {
    const entry = this.#options.services.get(key)
    if (!entry) return

    this.#statusWriter.write(entry, {
      ips: entry.current.ips,
      pool: null,
      condition,
      announced: null,
      isExternallyManaged: true,
    })
  }
}

/** Returns the addresses that the Service had before the allocation result and does not keep, with their pool. */
function getReleasedAddresses(
  { ingress, annotations }: Service,
  { allocation }: ConvergeResult,
): Pick<ServiceStatusFields, 'ips' | 'pool'> {
  const ips = ingress.flatMap(({ ip }) => (ip === '' || allocation?.ips.includes(ip) ? [] : [ip]))
  return { ips, pool: annotations[ALLOCATED_FROM_POOL_ANNOTATION] ?? null }
}

/** Returns the addresses, pool and error code of an allocation result as log fields. */
function toLogFields({ allocation, error }: Pick<ConvergeResult, 'allocation' | 'error'>): LogFields {
  return { ...(allocation && { ips: allocation.ips, pool: allocation.pool }), ...(error && { code: error.code }) }
}
