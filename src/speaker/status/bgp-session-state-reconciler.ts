// SPDX-License-Identifier: Apache-2.0
/**
 * Reconciles this node's BGPSessionState objects. Only changes are written, and the sessions never wait for the writes.
 */

import { Job } from '../../daemon/job.ts'
import type { KubeErrorCode } from '../../kube/api.ts'
import type { Clock } from '../../lib/clock.ts'
import { OperationalError } from '../../lib/errors.ts'
import type { ObjectWatchEvent } from '../../lib/kube-object.ts'
import type { Log } from '../../lib/log.ts'
import { WorkQueue } from '../../lib/workqueue.ts'
import {
  type BgpSessionStatus,
  getNextSessionStateWriteMs,
  isSameSessionState,
  MAX_SESSION_STATE_WRITES_PER_MINUTE,
  parseBgpSessionStateStatus,
} from './bgp-session-state-content.ts'
import type { ClusterRateLimiter } from './cluster-rate-limiter.ts'

/** API client for BGPSessionState objects. All methods throw KubeError on failure. */
export interface SessionStateClient {
  /** Writes the status, and creates the object if it does not exist. */
  write(name: string, state: BgpSessionStatus): Promise<void>
  delete(name: string): Promise<void>
}

export type SessionStateReconcilerOptions = Readonly<{
  api: SessionStateClient
  /** Returns the current session states by object name. */
  read(): ReadonlyMap<string, BgpSessionStatus>
  rateLimiter: Pick<ClusterRateLimiter, 'waitForSlot'>
  clock: Clock
  log: Log
}>

/** The state of one object. `desired` is null if it should not exist, and `written` is null if it has no status. */
type Entry = {
  desired: BgpSessionStatus | null
  written: BgpSessionStatus | null
  sinceMs: number
  writtenMs: number[]
}

/** Creates, updates and deletes this node's BGPSessionState objects, with debouncing and rate limiting. */
export class SessionStateReconciler {
  readonly #options: SessionStateReconcilerOptions
  readonly #entries = new Map<string, Entry>()
  readonly #queue: WorkQueue
  readonly #syncJob: Job
  #isStarted = false

  constructor(options: SessionStateReconcilerOptions) {
    const { clock, log } = options
    this.#options = options

    this.#syncJob = new Job({ name: 'reading the BGP session states', run: () => this.requestSync(), clock })
    this.#queue = new WorkQueue({
      name: 'BGPSessionState',
      workers: 1,
      work: (name) => this.#write(name),
      onError: (name, { message }) =>
        log.debug?.('a BGPSessionState cannot be written, will be retried', {
          object: `BGPSessionState/${name}`,
          error: message,
        }),
      clock,
      random: Math.random,
    })
  }

  /**
   * Handles a watch event and returns whether it concerns a BGPSessionState. Rewrites the object if another client
   * changed or deleted it.
   */
  onEvent({ type, object }: ObjectWatchEvent): boolean {
    if (object.kind !== 'BGPSessionState') return false

    const entry = this.#getOrAddEntry(object.metadata.name)
    const observed = type === 'applied' ? parseBgpSessionStateStatus(object.status ?? {}) : null

    // An object is created without a status. The event for that may arrive after the status was written.
    const isLateCreationEvent = type !== 'deleted' && observed === null && entry.written !== null
    if (!isLateCreationEvent) entry.written = observed

    this.#enqueueDue()
    return true
  }

  /** Starts reconciling. Must be called after the existing objects have been listed. */
  start(): void {
    this.#isStarted = true
    this.requestSync()
  }

  /** Rereads the session states and schedules the necessary writes. Must be called when a session may have changed. */
  requestSync(): void {
    if (!this.#isStarted) return

    const states = this.#options.read()
    for (const name of states.keys()) this.#getOrAddEntry(name)

    for (const [name, entry] of this.#entries) {
      // The debounce delay counts from the first difference, so further changes do not restart it.
      const wasInSync = isSameSessionState(entry.desired, entry.written)
      entry.desired = states.get(name) ?? null
      if (wasInSync) entry.sinceMs = this.#options.clock.monotonicMs()
    }

    this.#enqueueDue()
  }

  /** Stops all BGPSessionState writes. */
  close(): void {
    this.#isStarted = false
    this.#syncJob.close()
    this.#queue.close()
  }

  #getOrAddEntry(name: string): Entry {
    const existing = this.#entries.get(name)
    if (existing) return existing

    const entry = { desired: null, written: null, sinceMs: this.#options.clock.monotonicMs(), writtenMs: [] }
    this.#entries.set(name, entry)
    return entry
  }

  /** Enqueues the writes that are due, and schedules a sync for the remaining ones. */
  #enqueueDue(): void {
    if (!this.#isStarted) return

    const nowMs = this.#options.clock.monotonicMs()
    for (const [name, entry] of this.#entries) {
      const atMs = getNextSessionStateWriteMs(entry)
      if (atMs <= nowMs) this.#queue.add(name)
      else this.#syncJob.triggerAfter(atMs - nowMs)

      const isGone = entry.desired === null && entry.written === null
      if (isGone) this.#entries.delete(name)
    }
  }

  /** Writes or deletes one object if that is due. Throws if the request fails in a way that the queue should retry. */
  async #write(name: string): Promise<void> {
    const { api, clock, log, rateLimiter } = this.#options
    const entry = this.#entries.get(name)
    if (!entry || getNextSessionStateWriteMs(entry) > clock.monotonicMs()) return

    await rateLimiter.waitForSlot()
    const { desired } = entry // Read after the wait, to write the latest state.
    if (isSameSessionState(desired, entry.written)) return

    // The number of writes that this attempt counts as in the object's limit of writes per minute.
    let chargedWrites = 1
    try {
      if (desired) await api.write(name, desired)
      else await api.delete(name)
      entry.written = desired
    } catch (thrown) {
      if (!(thrown instanceof OperationalError)) throw thrown

      const code: KubeErrorCode = thrown.kind.code
      if (code === 'invalid') {
        log.warn('the API server refuses a BGPSessionState', {
          object: `BGPSessionState/${name}`,
          error: thrown.message,
        })
        // A name that is too long for a label stays invalid, so the write is not repeated.
        entry.written = desired
      } else if (code === 'notFound') {
        // The CRD is missing, but may be installed later. Using up the rate limit delays the next attempt by a minute.
        entry.written = null
        chargedWrites = MAX_SESSION_STATE_WRITES_PER_MINUTE
      } else {
        throw thrown
      }
    }

    const writeTimes = Array.from({ length: chargedWrites }, () => clock.monotonicMs())
    entry.writtenMs = [...entry.writtenMs, ...writeTimes].slice(-MAX_SESSION_STATE_WRITES_PER_MINUTE)
    this.#enqueueDue()
  }
}
