// SPDX-License-Identifier: Apache-2.0
/**
 * Maintains the `metallb.io/Announced` condition of Services. It becomes False when no speaker status object has
 * reported the Service as announced for 10 s and a reason is known, and True when a node announces it again. Status
 * objects can lag by minutes, so their absence alone is not enough. A Service that has always been announced never gets
 * the condition and causes no write.
 */

import type {
  AnnouncementIndexHooks,
  DownBgpSessions,
  SpeakerStatusWatch,
} from '../../cluster-state/announcement-index.ts'
import type { BgpSessionCount } from '../../cluster-state/bgp-session-index.ts'
import { MAX_CONDITION_WRITES_PER_SECOND, MAX_SPEAKER_WRITES_PER_SECOND } from '../../daemon/write-rate-limits.ts'
import type { ServiceCondition } from '../../ipam/service-status.ts'
import { runInBackground } from '../../lib/background-task.ts'
import { type Clock, sleep, type Timer } from '../../lib/clock.ts'
import type { Log } from '../../lib/log.ts'
import { getTenantOfKey } from '../../lib/tenant-fair-share.ts'
import { WorkQueue } from '../../lib/workqueue.ts'
import type { NotAnnouncedStatus } from '../../plan/not-announced-reason.ts'

/**
 * Grace period before a Service is reported as not announced. It covers a failover and the startup of a new Service's
 * endpoints.
 */
export const NOT_ANNOUNCED_GRACE_MS = 10_000
/**
 * Interval at which the reason why a Service is not announced is looked up again. Polling is needed because no event
 * reports changes of speakers or endpoints.
 */
export const NOT_ANNOUNCED_REASON_REFRESH_MS = 30_000
/**
 * Interval of the reason lookup for a workload that is scaled to 0. Together with one grace period, it ensures that a
 * failed scale-up is reported within 30 s.
 */
const SCALED_TO_ZERO_REFRESH_MS = 15_000
/**
 * Time after the grace period within which a speaker should write a status object or report a reason. This value
 * assumes that the speakers have no backlog of writes.
 */
const CONFIRMATION_TIMEOUT_MS = 10_000
/**
 * Time added to CONFIRMATION_TIMEOUT_MS for each Service. The speakers may each have to write a few objects for a
 * Service, and do not share the Services evenly.
 */
const CONFIRMATION_MS_PER_SERVICE = (3 * 1000) / MAX_SPEAKER_WRITES_PER_SECOND
/** Refresh interval added per unannounced Service, which limits the lookup rate when many Services are affected. */
const REFRESH_INTERVAL_PER_SERVICE_MS = 1000
/** Minimum interval between two passes over all unannounced Services. */
const MIN_CHECK_INTERVAL_MS = 1000
/** A monotonic time that is always in the past. */
const AS_SOON_AS_POSSIBLE_MS = 0

export type AnnouncedConditionOptions = Readonly<{
  clock: Clock
  log: Log
  /** Starts watching the status objects of the speakers. */
  startWatch(hooks: AnnouncementIndexHooks): SpeakerStatusWatch
  /**
   * Resolves with the reason why no node announces the Service, or null if none is known. Rejects with an
   * OperationalError if the lookup fails.
   */
  diagnose(service: string, sessions: DownBgpSessions): Promise<NotAnnouncedStatus | null>
  /** Passes the condition to the Service status writer. */
  write(service: string, condition: ServiceCondition): void
  /** Called when the BGP session counts may have changed. */
  onSessionsChanged(): void
}>

type TrackedService = {
  /** The Announced condition as last observed in the API server. */
  observed: ServiceCondition | null
  /** The most recent Announced condition, including a write that is still in flight. */
  lastWritten: ServiceCondition | null
}

type UnannouncedService = {
  graceEndMs: number
  nextLookupMs: number
  /** Set once the grace period has been restarted because the workload has left 0 replicas. */
  isScalingUp?: boolean
  /**
   * The time since which the lookups have found no reason why the Service is not announced. If this is set, any reason
   * that the condition still shows is outdated.
   */
  unexplainedSinceMs?: number | undefined
}

/** The state of a Service that affects its Announced condition. */
type ServiceUpdate = Readonly<{ hasAddress: boolean; condition: ServiceCondition | null }>

const ANNOUNCED_AGAIN: ServiceCondition = { status: 'True', reason: 'Announced', message: '' }

/** Maximum number of concurrent lookups of the reason why a Service is not announced. */
const WORKER_COUNT = 4

/** Reconciles the `metallb.io/Announced` condition of Services with the status objects that speakers write. */
export class AnnouncedConditionReconciler {
  readonly #options: AnnouncedConditionOptions
  /** Services that have an address, keyed by `namespace/name`. */
  readonly #services = new Map<string, TrackedService>()
  /**
   * Services without an effective speaker status object, with the end of their grace period and the time of their next
   * reason lookup.
   */
  readonly #unannounced = new Map<string, UnannouncedService>()
  readonly #queue: WorkQueue
  /** Watch on the speaker status objects; runs only while this controller is the leader. */
  #watch: SpeakerStatusWatch | null = null
  #lostNodes: ReadonlySet<string> = new Set()
  /** Whether the initial list of speaker status objects for this leadership term has been read. */
  #hasSynced = false
  /** Monotonic time of the latest condition write, which is in the future while writes wait for the rate limit. */
  #latestWriteMs = Number.NEGATIVE_INFINITY
  /** Whether the next check must look up the reasons of all unannounced Services again. */
  #areReasonsStale = false
  #timer: Timer | undefined
  #timerAtMs = Number.POSITIVE_INFINITY

  constructor(options: AnnouncedConditionOptions) {
    const { clock, log } = options
    this.#options = options
    this.#queue = new WorkQueue({
      name: 'diagnosing unannounced Services',
      workers: WORKER_COUNT,
      work: (key) => this.#reconcile(key),
      onError: (service, error) =>
        log.debug?.('failed to determine why the Service is not announced', { service, error: error.message }),
      clock,
      random: Math.random,
    })
  }

  /** Records the current state and Announced condition of the Service `key` (`namespace/name`). */
  setService(key: string, { hasAddress, condition }: ServiceUpdate): void {
    if (!hasAddress) {
      this.forget(key)
      return
    }

    this.#services.set(key, { observed: condition, lastWritten: condition })
    this.onServiceChanged(key)
  }

  /** Re-evaluates the Announced condition of a Service after one of its inputs has changed. */
  onServiceChanged(key: string): void {
    const tracked = this.#services.get(key)
    if (!tracked || !this.#hasSynced) return

    if (this.#watch?.isAnnounced(key)) {
      this.#unannounced.delete(key)
      if (tracked.lastWritten?.status === 'False') this.#queue.add(key)
      return
    }

    // A grace period that has begun is not extended. If it is already over, the reason is looked up at the next check.
    const unannounced = this.#unannounced.get(key)
    const graceEndMs = unannounced?.graceEndMs ?? this.#options.clock.monotonicMs() + NOT_ANNOUNCED_GRACE_MS
    this.#unannounced.set(key, { ...unannounced, graceEndMs, nextLookupMs: graceEndMs })
    this.#scheduleCheck(graceEndMs)
  }

  /** Sets the nodes that are unreachable or whose speaker is gone. The announcements that they report are ignored. */
  setLostNodes(nodes: ReadonlySet<string>): void {
    this.#lostNodes = nodes
    this.#watch?.setLostNodes(nodes)
  }

  /** Returns whether the node is reachable, in which case the reports of its speaker are used. */
  isNodeReachable(node: string): boolean {
    return !this.#lostNodes.has(node)
  }

  /**
   * Schedules a new reason lookup for all unannounced Services. Called after a configuration change, which may make the
   * current reasons obsolete.
   */
  refreshReasons(): void {
    if (this.#unannounced.size === 0) return
    this.#areReasonsStale = true
    this.#scheduleCheck(AS_SOON_AS_POSSIBLE_MS)
  }

  /** Stops tracking a Service that was deleted or is no longer handled by this controller. */
  forget(key: string): void {
    this.#services.delete(key)
    this.#unannounced.delete(key)
  }

  /**
   * Returns the Services whose state has been unknown for too long: no speaker reports them as announced, and no reason
   * is known why they would not be.
   */
  listUnconfirmed(): readonly string[] {
    const timeoutMs = CONFIRMATION_TIMEOUT_MS + this.#services.size * CONFIRMATION_MS_PER_SERVICE
    const cutoffMs = this.#options.clock.monotonicMs() - timeoutMs

    const unconfirmed: string[] = []
    for (const [key, { graceEndMs, unexplainedSinceMs }] of this.#unannounced) {
      // If the condition states a reason, the Service's state is known until a lookup finds no reason any more. That
      // lookup sets `unexplainedSinceMs`.
      const hasWrittenReason = this.#services.get(key)?.lastWritten?.status === 'False'
      const unknownSinceMs = hasWrittenReason ? unexplainedSinceMs : graceEndMs
      if (unknownSinceMs !== undefined && unknownSinceMs < cutoffMs) unconfirmed.push(key)
    }
    return unconfirmed
  }

  /** Returns whether a Service is announced, gone or scaled to zero. It is false until the status objects are listed. */
  isOutageOver(key: string): boolean {
    const isScaledToZero = this.#services.get(key)?.lastWritten?.reason === 'scaledToZero'
    return this.#hasSynced && (!this.#unannounced.has(key) || isScaledToZero)
  }

  /** Returns the BGP session counts by BGPPeer name, or null until the status objects have been listed. */
  getSessionCounts(): ReadonlyMap<string, BgpSessionCount> | null {
    return this.#hasSynced ? (this.#watch?.getSessionCounts() ?? null) : null
  }

  /**
   * Starts a leadership term. Conditions are reconciled only after the status objects of all speakers have been listed.
   */
  startLeading(): void {
    const watch = this.#options.startWatch({
      onChange: (service) => this.onServiceChanged(service),
      onSessionsChanged: () => {
        this.refreshReasons()
        this.#options.onSessionsChanged()
      },
    })
    this.#watch = watch
    watch.setLostNodes(this.#lostNodes)

    const onReady = () => {
      if (this.#watch === watch) this.#onSynced()
    }
    runInBackground('waiting for speaker status objects', watch.ready.then(onReady))
  }

  /** Ends the leadership term and stops writing conditions. */
  stopLeading(): void {
    this.#watch?.stop()
    this.#watch = null
    this.#hasSynced = false
    this.#unannounced.clear()
    this.#timer?.cancel()
    this.#timerAtMs = Number.POSITIVE_INFINITY
  }

  /**
   * Starts reconciling after the initial list. Grace periods start now, and conditions that an earlier term did not
   * manage to write are discarded.
   */
  #onSynced(): void {
    this.#hasSynced = true
    this.#options.onSessionsChanged()
    for (const [key, tracked] of this.#services) {
      tracked.lastWritten = tracked.observed
      this.onServiceChanged(key)
    }
  }

  /** Writes the Announced condition of a Service if it is out of date, subject to the write rate limit. */
  async #reconcile(key: string): Promise<void> {
    const { clock, write } = this.#options
    const wasUnannounced = this.#unannounced.has(key)
    const condition = await this.#reevaluateCondition(key)
    if (!condition) return

    // Concurrent workers keep to the rate limit by each reserving a time one interval after the latest reserved one.
    const nowMs = clock.monotonicMs()
    const writeIntervalMs = 1000 / MAX_CONDITION_WRITES_PER_SECOND
    const writeAtMs = Math.max(nowMs, this.#latestWriteMs + writeIntervalMs)
    this.#latestWriteMs = writeAtMs
    if (writeAtMs > nowMs) await sleep(clock, writeAtMs - nowMs)

    // During the lookup and the wait, the Service may have been deleted or announced, or the term may have ended.
    const tracked = this.#services.get(key)
    const hasAnnouncementChanged = wasUnannounced !== this.#unannounced.has(key)
    const hasTermEnded = !this.#hasSynced // `stopLeading` resets this flag.
    if (!tracked || hasTermEnded || hasAnnouncementChanged) return

    tracked.lastWritten = condition
    write(key, condition)

    const unannounced = this.#unannounced.get(key)
    if (!unannounced || condition.reason !== 'scaledToZero') return

    // `scaledToZero` has a shorter refresh interval than the one with which the next lookup was scheduled.
    unannounced.nextLookupMs = Math.min(unannounced.nextLookupMs, nowMs + SCALED_TO_ZERO_REFRESH_MS)
    this.#scheduleCheck(unannounced.nextLookupMs)
  }

  /**
   * Returns the Announced condition to write for the Service. Returns null if the current one is correct, no reason is
   * known, the grace period is running, or the speakers' status objects have not been listed yet.
   *
   * Also records since when no reason has been known, and restarts the grace period if the workload is scaling up.
   */
  async #reevaluateCondition(key: string): Promise<ServiceCondition | null> {
    const { clock, diagnose } = this.#options
    const unannounced = this.#unannounced.get(key)
    const lastWritten = this.#services.get(key)?.lastWritten
    if (!this.#watch || !this.#hasSynced) return null
    if (!unannounced) return lastWritten?.status === 'False' ? ANNOUNCED_AGAIN : null
    if (clock.monotonicMs() < unannounced.graceEndMs) return null

    const diagnosis = await diagnose(key, this.#watch.getDownSessions(key))
    if (!diagnosis) {
      unannounced.unexplainedSinceMs ??= clock.monotonicMs()
      return null
    }
    unannounced.unexplainedSinceMs = undefined

    const isGraceRestarted = this.#restartGraceForScaleUp(key, diagnosis)
    if (isGraceRestarted) return null

    const { reason, message } = diagnosis
    const isUnchanged = lastWritten?.reason === reason && lastWritten.message === message
    return isUnchanged ? null : { status: 'False', reason, message }
  }

  /**
   * Restarts the grace period once when a workload scales up from 0, so that its first Pods get as much time as those
   * of a new Service. Returns whether the grace period was restarted.
   */
  #restartGraceForScaleUp(key: string, { reason }: NotAnnouncedStatus): boolean {
    const unannounced = this.#unannounced.get(key)
    if (!unannounced || this.#services.get(key)?.lastWritten?.reason !== 'scaledToZero') return false

    // The reason changes from `scaledToZero` to `noEndpoints` when the workload has replicas, but none is ready yet.
    const isScalingUp = reason === 'noEndpoints'
    const hasJustScaledUp = isScalingUp && !unannounced.isScalingUp
    unannounced.isScalingUp = isScalingUp
    if (!hasJustScaledUp) return false

    unannounced.graceEndMs = this.#options.clock.monotonicMs() + NOT_ANNOUNCED_GRACE_MS
    unannounced.nextLookupMs = unannounced.graceEndMs
    this.#scheduleCheck(unannounced.graceEndMs)
    return true
  }

  /** Schedules the next check. One timer serves all Services, and fires up to MIN_CHECK_INTERVAL_MS late. */
  #scheduleCheck(exactMs: number): void {
    const { clock } = this.#options
    const nowMs = clock.monotonicMs()
    // The time is rounded up, so that checks that are due at about the same time share one pass.
    const atMs = Math.ceil(Math.max(exactMs, nowMs + 1) / MIN_CHECK_INTERVAL_MS) * MIN_CHECK_INTERVAL_MS
    if (atMs >= this.#timerAtMs) return

    this.#timer?.cancel()
    this.#timerAtMs = atMs
    this.#timer = clock.after(atMs - nowMs, () => this.#check())
  }

  /** Queues a reason lookup for each unannounced Service that is due for one, and schedules the next check. */
  #check(): void {
    const nowMs = this.#options.clock.monotonicMs()
    const areReasonsStale = this.#areReasonsStale
    this.#areReasonsStale = false
    this.#timerAtMs = Number.POSITIVE_INFINITY // No timer is running any more.

    const namespaces = Map.groupBy(this.#unannounced.keys(), getTenantOfKey)
    for (const [key, unannounced] of this.#unannounced) {
      // A stale reason does not wait for its refresh interval, but a Service in its grace period is still left alone.
      const dueMs = areReasonsStale ? unannounced.graceEndMs : unannounced.nextLookupMs
      if (dueMs <= nowMs) {
        unannounced.nextLookupMs = nowMs + this.#getRefreshIntervalMs(key, namespaces)
        this.#queue.add(key)
      }
      this.#scheduleCheck(unannounced.nextLookupMs)
    }
  }

  /** Returns the time until the next reason lookup. `namespaces` holds the unannounced Services of each namespace. */
  #getRefreshIntervalMs(key: string, namespaces: ReadonlyMap<string, readonly string[]>): number {
    const isScaledToZero = this.#services.get(key)?.lastWritten?.reason === 'scaledToZero'
    const refreshMs = isScaledToZero ? SCALED_TO_ZERO_REFRESH_MS : NOT_ANNOUNCED_REASON_REFRESH_MS

    // Many unannounced Services in one namespace must not lengthen the refresh interval of other namespaces.
    const countInNamespace = namespaces.get(getTenantOfKey(key))?.length ?? 0
    const lookups = Math.min(this.#unannounced.size, countInNamespace * namespaces.size)
    return Math.max(refreshMs, lookups * REFRESH_INTERVAL_PER_SERVICE_MS)
  }
}
