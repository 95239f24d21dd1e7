// SPDX-License-Identifier: Apache-2.0
/**
 * Maintains the condition `metallb.io/Announced` of Services: False, with the reason, when no node has announced their
 * address for ten seconds; True when a node does so again. A Service that was always announced has no such condition
 * and costs no write. Only the leader writes it, based on the status objects of the speakers.
 */
import type { AnnouncedBy } from '../../advice/status-document.ts'
import { type Clock, sleep, type Timer } from '../../lib/clock.ts'
import type { Log } from '../../lib/log.ts'
import { supervise } from '../../lib/supervise.ts'
import { WorkQueue } from '../../lib/workqueue.ts'
import { isIntended, type Unannounced } from '../../plan/unannounced.ts'
import { CONDITIONS_PER_SECOND, MOST_REPORTS, WRITES_PER_SECOND } from '../daemon/status-budget.ts'
import type { AnnouncementWatch, AnnouncerHooks, SessionsDown } from './announcers.ts'
import type { Condition } from './holding.ts'
import type { SessionCount } from './sessions.ts'

/** Long enough for a failover, and for a new Service whose endpoints are starting. */
export const SILENCE_MS = 10_000
/** Interval at which to check again for speakers that announce without writing status objects. */
export const MUTE_MS = 60_000

/**
 * Speakers report what is wrong with their node some seconds after they look. So a Service whose speaker only seems to be
 * silent is looked at once more after this time.
 */
export const AGAIN_MS = 30_000

/**
 * Interval at which the reasons of silent Services are looked up again, as after a change of the configuration. It is
 * longer if many are silent, for a look-up in REVIEW_EACH_MS.
 */
export const REVIEW_MS = 300_000
const REVIEW_EACH_MS = 1000

/** Minimum interval between two checks; each one checks all silent Services. */
const STEP_MS = 1000

/** For each status object: another one is deleted, it is created, then its content is written, and an event. */
const WRITES_EACH = 4
/** A speaker may write four events between two status objects. */
const TURNS_BETWEEN = 5
/** Time for a speaker that starts, or tries again. */
const ALLOWANCE_MS = 60_000

/**
 * Speakers write their status objects after they announce, at a rate that they share: minutes behind, after a change of
 * many Services. `pauseMs`: a speaker that still has some to write is never quiet for so long. `longestMs`: in this
 * time, they can write everything.
 */
export function lagOf({ nodes, services }: Readonly<{ nodes: number; services: number }>) {
  const objects = 2 * services + Math.min(nodes * services, MOST_REPORTS)
  return {
    pauseMs: Math.max(SILENCE_MS, (1000 * TURNS_BETWEEN * nodes) / WRITES_PER_SECOND),
    longestMs: ALLOWANCE_MS + (1000 * WRITES_EACH * objects) / WRITES_PER_SECOND,
  }
}

/** State of a Service that holds an address. */
export type Silent = Readonly<{
  announced: boolean
  /** Time since the last node stopped announcing it; null while a node announces it. */
  silentMs: number | null
  /** Status of the current condition; null if there is none. */
  said: boolean | null
}>

/** Decides which status to write now, and when to check again; null means nothing and never. Pure. */
export function decideAnnounced({
  announced,
  silentMs,
  said,
}: Silent): Readonly<{ say: boolean | null; afterMs: number | null }> {
  if (announced) return { say: said === false ? true : null, afterMs: null }
  if (said === false || silentMs === null) return { say: null, afterMs: null }
  return silentMs >= SILENCE_MS ? { say: false, afterMs: null } : { say: null, afterMs: SILENCE_MS - silentMs }
}

export type AnnouncedOptions = Readonly<{
  clock: Clock
  log: Log
  /** Starts following the status objects of the speakers. */
  hear(hooks: AnnouncerHooks): AnnouncementWatch
  /**
   * Returns why no node announces the Service, or null if a speaker that writes no status objects may announce it. A
   * few calls run at the same time. Throws Fault if the reason cannot be determined now.
   */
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
  silentSinceMs: number | null
  askAtMs: number
  /** The condition is False, and another reason may be right now. */
  isDoubtful: boolean
  isStrict?: boolean
}

/** `isStrict`: the Service may stand by for long, and its reason says whether the cluster could take over. */
type Held = Readonly<{ holds: boolean; condition: Condition | null; isStrict?: boolean }>

const ANNOUNCED_AGAIN: Condition = { status: 'True', reason: 'Announced', message: '' }

/** If more Services than this are silent, the reasons are not looked up while status objects are still arriving. */
const MANY_SILENT = 16

/** Number of look-ups at the same time. */
const WORKERS = 4

export class AnnouncedConditions {
  readonly #options: AnnouncedOptions
  /** Services that hold an address. */
  readonly #services = new Map<string, Watched>()
  readonly #asking: WorkQueue
  /** For conditions that have a reason already: thousands of them do not delay the others. */
  readonly #reviewing: WorkQueue
  /** Follows the status objects while this controller leads. */
  #watch: AnnouncementWatch | null = null
  #lost: ReadonlySet<string> = new Set()
  /** Number of Nodes. */
  #nodes = 0
  /** Whether all status objects that existed at the start of the term have been read. */
  #judges = false
  readonly #silentOnes = new Set<string>()
  /** When the last status object arrived. */
  #heardMs = Number.NEGATIVE_INFINITY
  /** No Service counts as silent before this time, because some speakers write no status objects. */
  #muteUntilMs = Number.NEGATIVE_INFINITY
  #reviewAtMs = Number.NEGATIVE_INFINITY
  /** When the last condition was written, or will be. */
  #turnMs = Number.NEGATIVE_INFINITY
  #timer: Timer | undefined
  #timerAtMs = Number.POSITIVE_INFINITY

  constructor(options: AnnouncedOptions) {
    const { clock, log } = options
    this.#options = options
    const queue = (workers: number) =>
      new WorkQueue({
        name: 'why nobody announces',
        workers,
        work: (key) => this.#judge(key),
        onFault: (service, fault) =>
          log.debug?.('cannot find out why nobody announces a Service', { service, error: fault.message }),
        clock,
        random: Math.random,
      })
    this.#asking = queue(WORKERS)
    this.#reviewing = queue(1)
  }

  /** Takes the current state of one of our Services (`namespace/name`) and its condition. */
  service(key: string, { holds, condition, isStrict = false }: Held): void {
    const watched = this.#services.get(key)
    const now = { told: condition, said: condition, isStrict }
    if (!holds) this.forget(key)
    else if (watched) Object.assign(watched, now)
    else this.#services.set(key, { ...now, silentSinceMs: null, askAtMs: 0, isDoubtful: false })
    // What makes a silence intended is in the Service itself, so it may have changed.
    if (watched && (isStrict || isIntended(watched.said?.reason ?? ''))) this.#doubt(watched)
    this.#look(key)
  }

  /** Sets the nodes that Kubernetes does not hear from; what their speakers announced no longer counts. */
  lost(nodes: ReadonlySet<string>, all: number): void {
    this.#lost = nodes
    this.#nodes = all
    this.#watch?.lost(nodes)
  }

  /**
   * Call it when the configuration changed: the conditions of silent Services may name a reason that is gone. Speakers
   * first get time to announce them.
   */
  reconsider(): void {
    if (!this.#judges) return
    const nowMs = this.#options.clock.monotonicMs()
    this.#reviewAtMs = nowMs + Math.max(REVIEW_MS, this.#silentOnes.size * REVIEW_EACH_MS)
    for (const key of this.#silentOnes) {
      const watched = this.#services.get(key)
      if (watched) this.#doubt(watched)
    }
    if (this.#silentOnes.size > 0) this.#wakeAt(nowMs + SILENCE_MS)
  }

  /** Call it when the Service is deleted or no longer ours. */
  forget(key: string): void {
    this.#services.delete(key)
    this.#silentOnes.delete(key)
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
      onNews: () => (this.#heardMs = this.#options.clock.monotonicMs()),
      onChange: (service) => this.#look(service),
      onSessions: () => this.#options.onSessions(),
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
    this.#timer?.cancel()
    this.#timer = undefined
    this.#timerAtMs = Number.POSITIVE_INFINITY
  }

  /** Silence is measured from now on, and a condition from an earlier term counts only if it was written. */
  #begin(): void {
    this.#judges = true
    this.#options.onSessions()
    for (const [key, watched] of this.#services) {
      Object.assign(watched, { said: watched.told, silentSinceMs: null, askAtMs: 0 })
      this.#look(key)
    }
    this.reconsider()
  }

  /** Has the reason of a silent Service looked up again, after the time that speakers need to announce it. */
  #doubt(watched: Watched): void {
    if (watched.said?.status !== 'False' || watched.isDoubtful) return
    const nowMs = this.#options.clock.monotonicMs()
    Object.assign(watched, { isDoubtful: true, silentSinceMs: nowMs, askAtMs: nowMs + SILENCE_MS })
  }

  #look(key: string): void {
    const watched = this.#services.get(key)
    if (!watched || !this.#judges) return
    const nowMs = this.#options.clock.monotonicMs()
    const announced = this.#watch?.has(key) === true
    if (announced) this.#silentOnes.delete(key)
    else this.#silentOnes.add(key)
    if (announced) Object.assign(watched, { silentSinceMs: null, askAtMs: 0, isDoubtful: false })
    else watched.silentSinceMs ??= nowMs
    const silentMs = watched.silentSinceMs === null ? null : nowMs - watched.silentSinceMs
    const said = watched.said && watched.said.status === 'True'
    const { say, afterMs } = decideAnnounced({ announced, silentMs, said })
    if (say === true) this.#asking.add(key)
    if (afterMs !== null) this.#wakeAt(nowMs + afterMs)
    if (say !== false && !watched.isDoubtful) return
    const isPutOff = watched.askAtMs > nowMs || (this.#silentOnes.size > MANY_SILENT && this.#mayLag(watched))
    if (isPutOff || this.#muteUntilMs > nowMs) this.#wakeAt(Math.max(watched.askAtMs, this.#muteUntilMs))
    else (said === false ? this.#reviewing : this.#asking).add(key)
  }

  /** Writes the condition of a Service if it is not right, when its turn comes. */
  async #judge(key: string): Promise<void> {
    const { clock } = this.#options
    const isOpen = () => this.#isBack(key) || (this.#silent(key) !== null && this.#muteUntilMs <= clock.monotonicMs())
    if (isOpen()) {
      const nowMs = clock.monotonicMs()
      this.#turnMs = Math.max(nowMs, this.#turnMs + 1000 / CONDITIONS_PER_SECOND)
      if (this.#turnMs > nowMs) await sleep(clock, this.#turnMs - nowMs)
    }
    const watched = this.#services.get(key)
    if (!isOpen()) this.#look(key)
    else if (watched && this.#isBack(key)) this.#say(key, watched, ANNOUNCED_AGAIN)
    else await this.#ask(key)
  }

  async #ask(key: string): Promise<void> {
    const { clock, diagnose } = this.#options
    const sessions = this.#watch?.sessionsDown(key)
    if (!sessions) return
    // The node that reports a Service says nothing about the sessions of the others.
    const why = await diagnose(key, this.#areMany ? { ...sessions, ofService: [] } : sessions)
    const watched = this.#silent(key)
    if (!why) this.#muteUntilMs = clock.monotonicMs() + MUTE_MS
    if (!watched) return
    const isUnsure = why?.reason === 'speakerSilent' && (this.#mayLag(watched) || this.#leavesItToOne(why, watched))
    if (!why || isUnsure) return this.#look(key)
    const { reason, message } = why
    const isNews = watched.said?.reason !== reason || watched.said.message !== message
    // When speakers may run at last, the configuration does not change.
    watched.isDoubtful = watched.isStrict || reason === 'speakersForbidden' || (isNews && reason === 'speakerSilent')
    if (watched.isDoubtful) watched.askAtMs = clock.monotonicMs() + (watched.isStrict ? SILENCE_MS : AGAIN_MS)
    if (isNews) this.#say(key, watched, { status: 'False', reason, message })
    if (watched.isDoubtful) this.#wakeAt(watched.askAtMs)
  }

  /** Whether its status object may still be on its way; then waits until the silence is twice as long. */
  #mayLag(watched: Watched): boolean {
    const nowMs = this.#options.clock.monotonicMs()
    const { pauseMs, longestMs } = lagOf({ nodes: this.#nodes, services: this.#services.size })
    const sinceMs = watched.silentSinceMs ?? nowMs
    const isOver = nowMs - Math.max(this.#heardMs, sinceMs) >= pauseMs || nowMs - sinceMs >= longestMs
    if (!isOver) this.#askLater(watched)
    return !isOver
  }

  /** Whether only one of the nodes that announce a Service by BGP may report it. */
  get #areMany(): boolean {
    return this.#nodes * this.#services.size > MOST_REPORTS / 2
  }

  /** Whether the other nodes that should announce the Service seem to do so, although the one that reports it does not. */
  #leavesItToOne({ nodes = [] }: Unannounced, watched: Watched): boolean {
    const isLeft = this.#areMany && nodes.length > 1 && this.#watch?.speaks(nodes) === true
    if (isLeft) this.#askLater(watched)
    return isLeft
  }

  #askLater(watched: Watched): void {
    const nowMs = this.#options.clock.monotonicMs()
    watched.askAtMs = nowMs + nowMs - (watched.silentSinceMs ?? nowMs)
  }

  /** Whether a node announces the Service, and its condition does not say so yet. */
  #isBack(key: string): boolean {
    return this.#judges && this.#watch?.has(key) === true && this.#services.get(key)?.said?.status === 'False'
  }

  /** Returns the Service if it is still silent and its condition does not say so yet, or not why. */
  #silent(key: string): Watched | null {
    const watched = this.#services.get(key)
    if (!watched || !this.#judges || this.#watch?.has(key)) return null
    return watched.said?.status !== 'False' || watched.isDoubtful ? watched : null
  }

  #say(key: string, watched: Watched, condition: Condition): void {
    watched.said = condition
    this.#options.write(key, condition)
  }

  /** One timer serves all Services; it fires up to STEP_MS late. */
  #wakeAt(exactMs: number): void {
    const atMs = Math.ceil(exactMs / STEP_MS) * STEP_MS
    if (atMs >= this.#timerAtMs) return
    const { clock } = this.#options
    this.#timer?.cancel()
    this.#timerAtMs = atMs
    this.#timer = clock.after(Math.max(0, atMs - clock.monotonicMs()), () => {
      this.#timerAtMs = Number.POSITIVE_INFINITY
      if (!this.#judges) return
      if (clock.monotonicMs() >= this.#reviewAtMs) this.reconsider()
      for (const [key, { silentSinceMs }] of this.#services) if (silentSinceMs !== null) this.#look(key)
      if (this.#silentOnes.size > 0) this.#wakeAt(this.#reviewAtMs)
    })
  }
}
