// SPDX-License-Identifier: Apache-2.0
/**
 * Queues the status and Event writes of a daemon. The latest status of each object wins, each Event is written once,
 * and failed writes are retried. Reconciliation never waits for a write.
 *
 * An Event is written after the status of its object and never delays a status, because a Service needs its address but
 * nothing depends on an Event.
 */
import type { Clock } from '../lib/clock.ts'
import type { ObjectRef } from '../lib/config-problem.ts'
import { OperationalError } from '../lib/errors.ts'
import {
  type EventWrite,
  getObjectRefKey,
  type StatusAndEventSink,
  type StatusWrite,
  type StatusWriteOutcome,
} from '../lib/kube-object.ts'
import type { Log } from '../lib/log.ts'
import { WorkQueue } from '../lib/workqueue.ts'

/**
 * Number of concurrent status writes: enough to hide the API server's latency, and few enough to avoid being throttled.
 */
const STATUS_WORKERS = 16
/**
 * Number of concurrent Event writes. After a start with thousands of Services, the Events take longer than the
 * statuses.
 */
const EVENT_WORKERS = 4
/**
 * Minimum interval in milliseconds between warnings about failed writes. While the API server is unavailable, every
 * write fails repeatedly.
 */
const WARNING_INTERVAL_MS = 60_000
/**
 * Maximum number of pending Events per object, and of objects with queued Events per namespace and kind. Further Events
 * are dropped.
 */
export const MAX_PENDING_EVENTS_PER_OBJECT = 25
export const MAX_EVENT_BACKLOG_PER_NAMESPACE = 10_000

/** The addresses that a status write removes from its Service, and those that it adds. */
export type AddressChange = Readonly<{ released: readonly string[]; acquired: readonly string[] }>

type OnOutcome = (outcome: StatusWriteOutcome) => void
type PendingWrites = { status: StatusWrite | null; events: EventWrite[]; onOutcome: OnOutcome; released?: Set<string> }

/** Writes object statuses and Events asynchronously, coalescing statuses per object and retrying failures. */
export class StatusWriteQueue {
  readonly #sink: StatusAndEventSink
  readonly #pending = new Map<string, PendingWrites>()
  /** Maps each address to the keys of the objects whose pending status releases it. */
  readonly #releasing = new Map<string, Set<string>>()
  readonly #statusQueue: WorkQueue
  readonly #eventQueue: WorkQueue
  #closed = false

  constructor(sink: StatusAndEventSink, log: Log, clock: Clock) {
    this.#sink = sink

    const createQueue = (name: string, workers: number, work: (key: string) => Promise<void>) => {
      let lastWarnedMs = Number.NEGATIVE_INFINITY
      return new WorkQueue({
        name,
        workers,
        work,
        onError: (key, error) => {
          const isExpected = error instanceof OperationalError && error.kind.code === 'notLeading'
          const shouldWarn = !isExpected && clock.monotonicMs() - lastWarnedMs >= WARNING_INTERVAL_MS
          if (shouldWarn) lastWarnedMs = clock.monotonicMs()
          const logAtLevel = shouldWarn ? log.warn : log.debug
          logAtLevel?.(`${name} failed, will be retried`, { object: key, error: error.message })
        },
        clock,
        random: Math.random,
      })
    }

    this.#statusQueue = createQueue('status write', STATUS_WORKERS, (key) => this.#writeStatus(key))
    this.#eventQueue = createQueue('event write', EVENT_WORKERS, (key) => this.#writeEvent(key))
  }

  /**
   * Queues a status write, replacing any pending status of the same object. `onOutcome` is called only if this write is
   * sent.
   *
   * If this write acquires an address that another pending write releases, the other write is expedited. Namespaces are
   * served round-robin, so the releasing write could otherwise wait behind the backlog of its namespace. Both Services
   * would show the address during that time.
   */
  enqueueStatus(write: StatusWrite, onOutcome: OnOutcome = () => {}, addresses?: AddressChange): void {
    const key = getObjectRefKey(write.object)
    for (const address of addresses?.acquired ?? []) {
      for (const holder of this.#releasing.get(address) ?? []) {
        if (holder !== key) this.#statusQueue.expedite(holder)
      }
    }

    this.#add(write.object, (pending) => {
      pending.status = write
      pending.onOutcome = onOutcome
      for (const address of addresses?.released ?? []) {
        pending.released ??= new Set()
        pending.released.add(address)

        const holders = this.#releasing.get(address) ?? new Set<string>()
        holders.add(key)
        this.#releasing.set(address, holders)
      }
    })
  }

  /**
   * Queues an Event unless an identical one is pending, so that Events do not pile up while the API server is
   * unavailable.
   */
  enqueueEvent(event: EventWrite): void {
    const isDuplicate = ({ reason, message, uid }: EventWrite) =>
      reason === event.reason && message === event.message && uid === event.uid
    this.#add(event.object, ({ events }) => {
      if (events.some(isDuplicate)) return

      events.push(event)
      // The first Event may be in flight, and the latest one describes the current state, so the second one is dropped.
      if (events.length > MAX_PENDING_EVENTS_PER_OBJECT) events.splice(1, 1)
    })
  }

  /** Drops the pending writes of a deleted object. */
  forget(object: ObjectRef): void {
    const key = getObjectRefKey(object)
    this.#clearReleased(key)
    this.#pending.delete(key)
  }

  /** Resolves when all statuses and Events queued so far have been written. */
  async waitForFlush(): Promise<void> {
    await this.#statusQueue.idle()
    await this.#eventQueue.idle()
  }

  /** Drops all writes that have not been sent yet. In-flight writes still report their outcome. */
  dropPending(): void {
    for (const pending of this.#pending.values()) {
      pending.status = null
      pending.events.length = 0
    }
    this.#pending.clear()
    this.#releasing.clear()
  }

  /** Drops all writes that have not been sent yet and ignores any further ones. */
  close(): void {
    this.#closed = true
    this.dropPending()
    this.#statusQueue.close()
    this.#eventQueue.close()
  }

  #add(object: ObjectRef, change: (pending: PendingWrites) => void): void {
    if (this.#closed) return

    const key = getObjectRefKey(object)
    const pending = this.#pending.get(key) ?? { status: null, events: [], onOutcome: () => {} }
    change(pending)
    this.#pending.set(key, pending)
    this.#statusQueue.add(key)
  }

  /**
   * Writes the pending status of one object, if it has one, and then hands its Events to the Event queue. The Events
   * are dropped if the namespace's backlog is full. If the status was replaced during the write, the status queue calls
   * this again after it has served the other namespaces.
   */
  async #writeStatus(key: string): Promise<void> {
    const pending = this.#pending.get(key)
    if (!pending) return

    const { status, onOutcome } = pending
    if (status) {
      const outcome = await this.#sink.writeStatus(status)
      if (pending.status === status) pending.status = null
      onOutcome(outcome)
    }

    const hasNewerStatus = pending.status !== null
    const wasDropped = this.#pending.get(key) !== pending
    if (hasNewerStatus || wasDropped) return

    this.#clearReleased(key)

    const isNamespaceBacklogFull = this.#eventQueue.countQueued(key) >= MAX_EVENT_BACKLOG_PER_NAMESPACE
    if (isNamespaceBacklogFull) pending.events.length = 0
    this.#queueEvents(key, pending)
  }

  /** Writes the next Event of an object whose status has been written. */
  async #writeEvent(key: string): Promise<void> {
    const pending = this.#pending.get(key)
    const event = pending?.events[0]
    if (!pending || !event || pending.status) return

    await this.#sink.writeEvent(event)
    if (pending.events[0] === event) pending.events.shift()
    this.#queueEvents(key, pending)
  }

  #clearReleased(key: string): void {
    const released = this.#pending.get(key)?.released
    for (const address of released ?? []) {
      const holders = this.#releasing.get(address)
      holders?.delete(key)
      if (holders?.size === 0) this.#releasing.delete(address)
    }
    released?.clear()
  }

  /** Queues the remaining Events of an object, or removes its entry if everything has been written. */
  #queueEvents(key: string, pending: PendingWrites): void {
    if (pending.status || this.#pending.get(key) !== pending) return
    if (pending.events.length > 0) this.#eventQueue.add(key)
    else this.#pending.delete(key)
  }
}
