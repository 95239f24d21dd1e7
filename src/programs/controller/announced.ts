// SPDX-License-Identifier: Apache-2.0
/**
 * Maintains the condition `metallb.io/Announced` of Services: False, when no status object has said for ten seconds that a
 * node announces their address and a reason is known; True when a node does so again. Status objects can be minutes late,
 * so their lack alone says nothing. A Service that was always announced has no such condition and costs no write.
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

/** Long enough for a failover, and for a new Service whose endpoints are starting. */
export const SILENCE_MS = 10_000
/** No event says that speakers or endpoints have come or gone, so the reason of a silent Service is looked up again. */
export const REVIEW_MS = 30_000
/** The interval is longer if many are silent, for one look-up in this time. */
const REVIEW_EACH_MS = 1000
/** Minimum interval between two checks; each one checks all silent Services. */
const STEP_MS = 1000

export type AnnouncedOptions = Readonly<{
  clock: Clock
  log: Log
  /** Starts following the status objects of the speakers. */
  hear(hooks: AnnouncerHooks): AnnouncementWatch
  /** Returns why no node announces the Service; null if no reason is known. Throws Fault if it cannot be asked for now. */
  diagnose(service: string, sessions: SessionsDown): Promise<Unannounced | null>
  /** Passes the condition to the writer of Service statuses. */
  write(service: string, condition: Condition): void
  /** `sessionCounts` may have changed. */
  onSessions(): void
}>

type Watched = {
  /** The condition in the API. */
  told: Condition | null
  /** The same, including a write that is in progress. */
  said: Condition | null
  isStrict: boolean
}

/** `isStrict`: the Service may stand by for long, and its reason says whether the cluster could take over. */
type Held = Readonly<{ holds: boolean; condition: Condition | null; isStrict?: boolean }>

const ANNOUNCED_AGAIN: Condition = { status: 'True', reason: 'Announced', message: '' }

/** Number of look-ups at the same time. */
const WORKERS = 4

export class AnnouncedConditions {
  readonly #options: AnnouncedOptions
  /** Services that hold an address. */
  readonly #services = new Map<string, Watched>()
  /** Those without a status object that counts: from when on that matters, and when their reason is looked up next. */
  readonly #silent = new Map<string, { readonly fromMs: number; askAtMs: number }>()
  readonly #queue: WorkQueue
  /** Follows the status objects while this controller leads. */
  #watch: AnnouncementWatch | null = null
  #lost: ReadonlySet<string> = new Set()
  /** Whether all status objects that existed at the start of the term have been read. */
  #judges = false
  /** When the last condition was written, or will be. */
  #turnMs = Number.NEGATIVE_INFINITY
  /** The reasons of all silent Services are looked up at the next check. */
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

  /** Takes the current state of one of our Services (`namespace/name`) and its condition. */
  service(key: string, { holds, condition, isStrict = false }: Held): void {
    if (!holds) return this.forget(key)
    this.#services.set(key, { told: condition, said: condition, isStrict })
    this.changed(key)
  }

  /** Call it when something has changed that the condition of this Service depends on. */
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

  /** Sets the nodes that Kubernetes does not hear from; what their speakers announced no longer counts. */
  lost(nodes: ReadonlySet<string>): void {
    this.#lost = nodes
    this.#watch?.lost(nodes)
  }

  /** Whether the words of this node's speaker count. */
  hears(node: string): boolean {
    return !this.#lost.has(node)
  }

  /** Call it when the configuration changed: the conditions of silent Services may name a reason that is gone. */
  reconsider(): void {
    if (this.#silent.size === 0) return
    this.#isStale = true
    this.#wakeAt(0)
  }

  /** Call it when the Service is deleted or no longer ours. */
  forget(key: string): void {
    this.#services.delete(key)
    this.#silent.delete(key)
  }

  /** By Service: the nodes that announce it. Null while that is not known: before the term, and at its start. */
  announcers(): ReadonlyMap<string, readonly AnnouncedBy[]> | null {
    return this.#judges ? (this.#watch?.all() ?? null) : null
  }

  /** The numbers of sessions, by BGPPeer; null while that is not known. */
  sessionCounts(): ReadonlyMap<string, SessionCount> | null {
    return this.#judges ? (this.#watch?.sessionCounts() ?? null) : null
  }

  /** Starts a term. Decisions begin when the status objects of all speakers have been read. */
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

  /** Ends the term; no conditions are written any more. */
  stopLeading(): void {
    this.#watch?.stop()
    this.#watch = null
    this.#judges = false
    this.#silent.clear()
    this.#timer?.cancel()
    this.#timerAtMs = Number.POSITIVE_INFINITY
  }

  /** Silence is measured from now on, and a condition from an earlier term counts only if it was written. */
  #begin(): void {
    this.#judges = true
    this.#options.onSessions()
    for (const [key, watched] of this.#services) {
      watched.said = watched.told
      this.changed(key)
    }
  }

  /** Writes the condition of a Service if it is not right, when its turn comes. */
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

  /** The condition that the Service should have; null if it has that one, or if nothing is known. */
  async #newsOf(key: string): Promise<Condition | null> {
    const { clock, diagnose } = this.#options
    const [silent, said] = [this.#silent.get(key), this.#services.get(key)?.said]
    if (!this.#watch || !this.#judges) return null
    if (!silent) return said?.status === 'False' ? ANNOUNCED_AGAIN : null
    const why = clock.monotonicMs() < silent.fromMs ? null : await diagnose(key, this.#watch.sessionsDown(key))
    if (!why || (said?.reason === why.reason && said.message === why.message)) return null
    return { status: 'False', reason: why.reason, message: why.message }
  }

  /** One timer serves all Services; it fires up to STEP_MS late. */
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
        // The interval of a namespace with few silent Services does not grow with those of another one.
        const lookups = Math.min(this.#silent.size, (namespaces.get(getTenant(key))?.length ?? 0) * namespaces.size)
        silent.askAtMs = nowMs + (isStrict ? SILENCE_MS : Math.max(REVIEW_MS, lookups * REVIEW_EACH_MS))
        this.#queue.add(key)
      }
      this.#wakeAt(silent.askAtMs)
    }
  }
}
