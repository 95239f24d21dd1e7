// SPDX-License-Identifier: Apache-2.0
/**
 * Maintains the `metallb.io/Announced` condition of Services. It becomes False when no speaker status object has
 * reported the Service as announced for 10 s and a reason is known, and True when a node announces it again. Status
 * objects can lag by minutes, so their absence alone is not enough. A Service that has always been announced never gets
 * the condition and causes no write.
 */
import type { AnnouncedBy } from '../../advice/status-document.ts'
import { type Clock, sleep, type Timer } from '../../lib/clock.ts'
import { getTenant } from '../../lib/fair-share.ts'
import type { Log } from '../../lib/log.ts'
import { supervise } from '../../lib/supervise.ts'
import { WorkQueue } from '../../lib/workqueue.ts'
import type { Unannounced } from '../../plan/unannounced.ts'
import { CONDITIONS_PER_SECOND } from '../daemon/status-budget.ts'
import type { AnnouncementWatch, AnnouncerHooks, SessionsDown } from './announcers.ts'
import type { Condition } from './holding.ts'
import type { SessionCount } from './sessions.ts'

/**
 * Grace period before a Service is reported as not announced. It covers a failover and the startup of a new Service's
 * endpoints.
 */
export const SILENCE_MS = 10_000
/**
 * Interval at which the reason why a Service is not announced is looked up again. Polling is needed because no event
 * reports changes of speakers or endpoints.
 */
export const REVIEW_MS = 30_000
/** Refresh interval added per unannounced Service, which limits the lookup rate when many Services are affected. */
const REVIEW_EACH_MS = 1000
/** Minimum interval between two passes over all unannounced Services. */
const STEP_MS = 1000

export type AnnouncedOptions = Readonly<{
  clock: Clock
  log: Log
  /** Starts watching the status objects of the speakers. */
  hear(hooks: AnnouncerHooks): AnnouncementWatch
  /**
   * Resolves with the reason why no node announces the Service, or null if none is known. Rejects with an
   * OperationalError if the lookup fails.
   */
  diagnose(service: string, sessions: SessionsDown): Promise<Unannounced | null>
  /** Passes the condition to the Service status writer. */
  write(service: string, condition: Condition): void
  /** Called when the BGP session counts may have changed. */
  onSessions(): void
}>

type Watched = {
  /** The Announced condition as last observed in the API server. */
  told: Condition | null
  /** The most recent Announced condition, including a write that is still in flight. */
  said: Condition | null
  isStrict: boolean
}

/**
 * The state of a Service that affects its Announced condition. `isStrict` marks a single-active Service, which may be
 * on standby for a long time; its reason then shows whether this cluster could take over.
 */
type Held = Readonly<{ holds: boolean; condition: Condition | null; isStrict?: boolean }>

const ANNOUNCED_AGAIN: Condition = { status: 'True', reason: 'Announced', message: '' }

/** Maximum number of concurrent lookups of the reason why a Service is not announced. */
const WORKERS = 4

/** Reconciles the `metallb.io/Announced` condition of Services with the status objects that speakers write. */
export class AnnouncedConditions {
  readonly #options: AnnouncedOptions
  /** Services that have an address, keyed by `namespace/name`. */
  readonly #services = new Map<string, Watched>()
  /**
   * Services without an effective speaker status object, with the end of their grace period and the time of their next
   * reason lookup.
   */
  readonly #silent = new Map<string, { readonly fromMs: number; askAtMs: number }>()
  readonly #queue: WorkQueue
  /** Watch on the speaker status objects; runs only while this controller is the leader. */
  #watch: AnnouncementWatch | null = null
  #lost: ReadonlySet<string> = new Set()
  /** Whether the initial list of speaker status objects for this leadership term has been read. */
  #judges = false
  /** Monotonic time of the most recently reserved write slot, used to rate-limit condition writes. */
  #turnMs = Number.NEGATIVE_INFINITY
  /** Whether the next check must look up the reasons of all unannounced Services again. */
  #isStale = false
  #timer: Timer | undefined
  #timerAtMs = Number.POSITIVE_INFINITY

  constructor(options: AnnouncedOptions) {
    const { clock, log } = options
    this.#options = options
    this.#queue = new WorkQueue({
      name: 'why nobody announces',
      workers: WORKERS,
      work: (key) => this.#judge(key),
      onFault: (service, fault) =>
        log.debug?.('cannot find out why nobody announces a Service', { service, error: fault.message }),
      clock,
      random: Math.random,
    })
  }

  /** Records the current state and Announced condition of the Service `key` (`namespace/name`). */
  service(key: string, { holds, condition, isStrict = false }: Held): void {
    if (!holds) return this.forget(key)
    this.#services.set(key, { told: condition, said: condition, isStrict })
    this.changed(key)
  }

  /** Re-evaluates the Announced condition of a Service after one of its inputs has changed. */
  changed(key: string): void {
    const watched = this.#services.get(key)
    if (!watched || !this.#judges) return
    if (this.#watch?.has(key)) {
      this.#silent.delete(key)
      if (watched.said?.status === 'False') this.#queue.add(key)
      return
    }
    const fromMs = this.#silent.get(key)?.fromMs ?? this.#options.clock.monotonicMs() + SILENCE_MS
    this.#silent.set(key, { fromMs, askAtMs: fromMs })
    this.#wakeAt(fromMs)
  }

  /** Sets the nodes that Kubernetes considers unreachable. Announcements reported by their speakers are ignored. */
  lost(nodes: ReadonlySet<string>): void {
    this.#lost = nodes
    this.#watch?.lost(nodes)
  }

  /** Returns whether the node is reachable, in which case the reports of its speaker are used. */
  hears(node: string): boolean {
    return !this.#lost.has(node)
  }

  /**
   * Schedules a new reason lookup for all unannounced Services. Called after a configuration change, which may make the
   * current reasons obsolete.
   */
  reconsider(): void {
    if (this.#silent.size === 0) return
    this.#isStale = true
    this.#wakeAt(0)
  }

  /** Stops tracking a Service that was deleted or is no longer handled by this controller. */
  forget(key: string): void {
    this.#services.delete(key)
    this.#silent.delete(key)
  }

  /**
   * Returns the announcing nodes of each Service. Returns null on a follower, and on the leader until the status
   * objects have been listed.
   */
  announcers(): ReadonlyMap<string, readonly AnnouncedBy[]> | null {
    return this.#judges ? (this.#watch?.all() ?? null) : null
  }

  /** Returns the BGP session counts by BGPPeer name, or null until the status objects have been listed. */
  sessionCounts(): ReadonlyMap<string, SessionCount> | null {
    return this.#judges ? (this.#watch?.sessionCounts() ?? null) : null
  }

  /**
   * Starts a leadership term. Conditions are reconciled only after the status objects of all speakers have been listed.
   */
  lead(): void {
    const watch = this.#options.hear({
      onChange: (service) => this.changed(service),
      onSessions: () => {
        this.reconsider()
        this.#options.onSessions()
      },
    })
    this.#watch = watch
    watch.lost(this.#lost)
    const begin = () => {
      if (this.#watch === watch) this.#begin()
    }
    supervise('hearing the speakers', watch.ready.then(begin))
  }

  /** Ends the leadership term and stops writing conditions. */
  stopLeading(): void {
    this.#watch?.stop()
    this.#watch = null
    this.#judges = false
    this.#silent.clear()
    this.#timer?.cancel()
    this.#timerAtMs = Number.POSITIVE_INFINITY
  }

  /**
   * Starts reconciling after the initial list. Grace periods start now, and conditions that an earlier term did not
   * manage to write are discarded.
   */
  #begin(): void {
    this.#judges = true
    this.#options.onSessions()
    for (const [key, watched] of this.#services) {
      watched.said = watched.told
      this.changed(key)
    }
  }

  /** Writes the Announced condition of a Service if it is out of date, subject to the write rate limit. */
  async #judge(key: string): Promise<void> {
    const { clock, write } = this.#options
    const wasSilent = this.#silent.has(key)
    const condition = await this.#newsOf(key)
    if (!condition) return
    const nowMs = clock.monotonicMs()
    this.#turnMs = Math.max(nowMs, this.#turnMs + 1000 / CONDITIONS_PER_SECOND)
    if (this.#turnMs > nowMs) await sleep(clock, this.#turnMs - nowMs)
    const watched = this.#services.get(key)
    if (!watched || !this.#judges || wasSilent !== this.#silent.has(key)) return
    watched.said = condition
    write(key, condition)
  }

  /**
   * Returns the Announced condition to write for the Service, or null if the current one is correct or no reason is
   * known.
   */
  async #newsOf(key: string): Promise<Condition | null> {
    const { clock, diagnose } = this.#options
    const [silent, said] = [this.#silent.get(key), this.#services.get(key)?.said]
    if (!this.#watch || !this.#judges) return null
    if (!silent) return said?.status === 'False' ? ANNOUNCED_AGAIN : null
    const why = clock.monotonicMs() < silent.fromMs ? null : await diagnose(key, this.#watch.sessionsDown(key))
    if (!why || (said?.reason === why.reason && said.message === why.message)) return null
    return { status: 'False', reason: why.reason, message: why.message }
  }

  /** Schedules the next check. One timer serves all Services, and fires up to MIN_CHECK_INTERVAL_MS late. */
  #wakeAt(exactMs: number): void {
    const { clock } = this.#options
    const nowMs = clock.monotonicMs()
    const atMs = Math.ceil(Math.max(exactMs, nowMs + 1) / STEP_MS) * STEP_MS
    if (atMs >= this.#timerAtMs) return
    this.#timer?.cancel()
    this.#timerAtMs = atMs
    this.#timer = clock.after(atMs - nowMs, () => this.#check())
  }

  #check(): void {
    const nowMs = this.#options.clock.monotonicMs()
    const isStale = this.#isStale
    this.#isStale = false
    this.#timerAtMs = Number.POSITIVE_INFINITY
    const namespaces = Map.groupBy(this.#silent.keys(), getTenant)
    for (const [key, silent] of this.#silent) {
      if ((isStale ? silent.fromMs : silent.askAtMs) <= nowMs) {
        const isStrict = this.#services.get(key)?.isStrict
        // Many unannounced Services in one namespace must not lengthen the refresh interval of other namespaces.
        const lookups = Math.min(this.#silent.size, (namespaces.get(getTenant(key))?.length ?? 0) * namespaces.size)
        silent.askAtMs = nowMs + (isStrict ? SILENCE_MS : Math.max(REVIEW_MS, lookups * REVIEW_EACH_MS))
        this.#queue.add(key)
      }
      this.#wakeAt(silent.askAtMs)
    }
  }
}
