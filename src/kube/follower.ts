// SPDX-License-Identifier: Apache-2.0
/**
 * Follows one resource: a list, then watches, each from where the previous one ended.
 *
 *   list ──ok──► watch ──ended by the server──► watch   at once
 *     ▲            │──connection lost─────────► watch   at once; after a pause if it happens again
 *     │            │──410, "too old"──────────► list
 *     │            └──etcd was restored───────► list
 *     └── failed: retry after a growing pause; Retry-After counts
 */
import { type Clock, sleep, type Timer } from '../lib/clock.ts'
import { Fault } from '../lib/fault.ts'
import type { Log } from '../lib/log.ts'
import { compareVersions, type KubeObject, type ObjectEvent } from '../lib/object.ts'
import type { ObjectRef } from '../lib/problem.ts'
import { textAt } from '../lib/unchecked.ts'
import { type KubeApi, KubeFault, type KubeFaultCode } from './api.ts'
import type { Backlog } from './backlog.ts'
import { pauseMs } from './backoff.ts'
import type { Knowledge } from './known.ts'
import { listAll } from './list.ts'
import { pathOf, type Resource } from './resource.ts'
import type { Slices } from './slices.ts'
import { Watch, type WatchEvent } from './watch.ts'

/** A resource that a source follows. */
export type WatchedResource = Readonly<{
  resource: Resource
  /** Default: all namespaces. */
  namespace?: string
  labelSelector?: string
  fieldSelector?: string
  /** A missing CRD or right is reported, but does not delay the start. `ifUndefined`: only a missing CRD does not. */
  optional?: boolean | 'ifUndefined'
  /** How many objects are kept. Others are ignored. Default: all. */
  most?: number
  /** Returns what is kept of an object, and null for one that is ignored. */
  keep?(object: KubeObject): KubeObject | null
  /** Whether this change may be delivered a second late (backlog.ts). `isKnown`: the source has delivered that object. */
  canWait?(event: WatchEvent, isKnown: (object: ObjectRef) => boolean): boolean
}>

export type FollowerOptions = Readonly<{
  api: KubeApi
  wanted: WatchedResource
  known: Knowledge
  slices: Slices
  backlog: Backlog
  isKnown(object: ObjectRef): boolean
  log: Log
  clock: Clock
  random(): number
  /** Resolves when the first list may be delivered; watching begins after that. */
  told: Promise<void>
  onEvents(events: readonly ObjectEvent[]): void
  /** A list or watch works. */
  onUp(): void
  /** It has failed at least twice since it last worked. */
  onDown(reason: string): void
}>

/** A watch that lasted this long ends the row of failures. */
const STEADY_MS = 5000
/**
 * Selects no object. Kubernetes 1.31 and later answer such a list from the cache that feeds the watches, as soon as this
 * cache is as new as etcd. So a watch that begins afterwards gets everything that was written before.
 */
const NOTHING = { fieldSelector: 'metadata.name=-' }
/** A new watch immediately sends what was missed. After this much silence, nothing is left to send. */
const SILENCE_MS = 100
/** Refusals in a row before a report: a restarted API server refuses for 1 to 2 s until it has read the roles. */
const PASSING_REFUSALS = 4
/** Refusals that an early retry does not solve, and what to do about them. */
const REFUSED: Readonly<Partial<Record<KubeFaultCode, string>>> = {
  unauthorized: 'the API server does not know our credentials',
  forbidden: 'our service account lacks a right; check the ClusterRole and Role that it is bound to',
  notFound: 'the API server does not know this resource; apply the CRDs',
}

export class Follower {
  readonly #options: FollowerOptions
  readonly #path: string
  readonly #stop = new AbortController()
  /** Ends the current watch or pause. */
  #interrupt = new AbortController()
  #filter: ((object: unknown) => boolean) | null = null
  /** Version to watch from; null: list first. */
  #position: string | null = null
  /** Newest version that a list or watch has delivered. */
  #reached = ''
  /** Version of the API server when it was last asked. */
  #newest = ''
  /** Failures in a row. A list does not end the row if no watch can continue from it. */
  #failures = 0
  #failuresSinceUp = 0
  #refused: KubeFaultCode | null = null
  /** Number of refusals of that kind in a row. */
  #refusals = 0
  #isRefusalSaid = false
  #awaitsApi = false
  /** The last failure was a missing answer. */
  #wasAway = false
  /** The server did not answer or was silent, and may have been restored to an earlier version since. */
  #isDoubtful = false
  #hasBookmarks = false
  readonly #first = Promise.withResolvers<void>()
  #refreshing: (() => void)[] = []
  #silence: Timer | null = null

  constructor(options: FollowerOptions) {
    const { resource, namespace } = options.wanted
    this.#options = options
    this.#path = pathOf(resource, namespace === undefined ? {} : { namespace })
  }

  /** Resolves when the first list was passed to `onEvents`, or will not come for now. */
  get ready(): Promise<void> {
    return this.#first.promise
  }

  /** Follows until `stop`. A rejection is a bug. */
  async run(): Promise<void> {
    while (!this.#stop.signal.aborted) {
      try {
        if (this.#position === null) await this.#list()
        else if (this.#isDoubtful) await this.#compareHistory()
        else await this.#watch(this.#position)
      } catch (thrown) {
        if (!(thrown instanceof Fault)) throw thrown
        await this.#recover(thrown)
      }
    }
  }

  /**
   * Reads everything after the last event over a new connection, because the current one may be dead. Resolves when all
   * events were delivered, or when the resource is refused. Unchanged objects cost nothing.
   */
  refresh(): Promise<void> {
    if (this.#stop.signal.aborted) return Promise.resolve()
    return new Promise((resolve) => {
      this.#refreshing.push(resolve)
      this.#isDoubtful = true
      this.#interrupt.abort()
    })
  }

  /** Ends the pause, because the API server answers other followers. */
  wake(): void {
    // These failures are from the time when the server was away, even if another attempt is in progress.
    if (this.#wasAway) this.#failures = 0
    if (this.#awaitsApi) this.#interrupt.abort()
  }

  stop(): void {
    this.#stop.abort()
    this.#interrupt.abort()
    this.#release()
  }

  async #list(): Promise<void> {
    const { api, known, slices, wanted } = this.#options
    let free = wanted.most ?? Number.POSITIVE_INFINITY
    const waiting = this.#refreshing.splice(0)
    try {
      const { objects, resourceVersion } = await listAll({
        api,
        slices,
        signal: this.#stop.signal,
        path: this.#path,
        query: this.#query(),
        take: (object) => (free-- > 0 ? this.#take(object) : null),
      })
      this.#comesUp()
      if (compareVersions(resourceVersion, this.#reached) < 0) known.rewind()
      this.#reached = resourceVersion
      await this.#tellAll(objects)
      this.#position = resourceVersion
      this.#isDoubtful = this.#refreshing.length > 0
    } catch (thrown) {
      this.#refreshing.push(...waiting)
      if (this.#stop.signal.aborted) this.#refreshed()
      throw thrown
    }
    this.#accepted()
    for (const resolve of waiting) resolve()
    this.#first.resolve()
    await this.#options.told
  }

  async #tellAll(objects: readonly KubeObject[]): Promise<void> {
    const { known, slices, backlog } = this.#options
    const events: ObjectEvent[] = []
    for (const event of known.replace(objects)) {
      if (event) events.push(event)
      if (slices.isOver) await slices.nextTurn()
    }
    backlog.release()
    this.#tell(events)
  }

  /**
   * Checks whether the server went back to an earlier version. If its etcd was restored from a backup, it accepts a
   * watch from a version that it has not reached again, and is silent until then.
   */
  async #compareHistory(): Promise<void> {
    const { api, wanted } = this.#options
    // Some rights are limited to one name, so that selector is needed. Others could make the server search all objects.
    const isOne = wanted.fieldSelector?.startsWith('metadata.name=')
    const ask = (query: Readonly<Record<string, string>>) =>
      api.request({ method: 'GET', path: this.#path, query, signal: this.#stop.signal })
    this.#isDoubtful = false
    try {
      const list = await ask({ ...(isOne && this.#query()), limit: '1' })
      this.#newest = textAt(list, 'metadata', 'resourceVersion')
      if (this.#refreshing.length > 0) await ask(isOne ? this.#query() : NOTHING)
    } catch (thrown) {
      this.#isDoubtful = true
      throw thrown
    }
    if (compareVersions(this.#newest, this.#reached) < 0) this.#position = null
  }

  async #watch(position: string): Promise<void> {
    const { api, wanted, known, slices, backlog, isKnown, clock, random } = this.#options
    this.#interrupt = new AbortController()
    let openedAtMs: number | null = null
    let isSteady = false
    const watch = new Watch(
      {
        api,
        slices,
        backlog,
        signal: this.#interrupt.signal,
        path: this.#path,
        query: this.#query(),
        known,
        hasBookmarks: this.#hasBookmarks,
        random: random(),
        take: (object) => this.#take(object),
        canWait: (event) => this.#refreshing.length === 0 && (wanted.canWait?.(event, isKnown) ?? false),
        onOpen: () => {
          openedAtMs = clock.monotonicMs()
          this.#comesUp()
          this.#accepted()
          this.#catchUp(position)
        },
        onEvents: (events) => {
          this.#tell(events)
          this.#catchUp(watch.position)
        },
      },
      position,
    )
    try {
      await watch.run()
    } finally {
      this.#silence?.cancel()
      this.#position = this.#reached = watch.position
      this.#hasBookmarks ||= watch.sawBookmark
      isSteady = openedAtMs !== null && clock.monotonicMs() - openedAtMs >= STEADY_MS
      if (isSteady) this.#failures = 0
      if (isSteady && !watch.sawBookmark && watch.position === position) this.#isDoubtful = true
    }
    const kind = { code: 'unavailable', status: 200, retryAfterMs: null } as const
    if (!isSteady) throw new KubeFault(kind, `GET ${this.#path}: the watch ended at once`)
  }

  /** Ends `refresh` when everything that existed at its request has arrived, or the server has nothing left to send. */
  #catchUp(position: string): void {
    if (this.#refreshing.length === 0 || this.#interrupt.signal.aborted) return
    this.#silence?.cancel()
    if (compareVersions(position, this.#newest) >= 0) this.#refreshed()
    else this.#silence = this.#options.clock.after(SILENCE_MS, () => this.#refreshed())
  }

  #refreshed(): void {
    for (const resolve of this.#refreshing.splice(0)) resolve()
  }

  async #recover(fault: Fault<{ code: string }>): Promise<void> {
    const { log, wanted, clock, random, onDown } = this.#options
    const kind = fault instanceof KubeFault ? fault.kind : null
    if (this.#stop.signal.aborted || kind?.code === 'aborted') return
    if (kind?.code === 'expired') this.#position = null
    if (kind?.status === 400 && wanted.fieldSelector !== undefined && !this.#filter) {
      log.debug?.('the API server does not know this field; all objects are read', { error: fault.message })
      this.#filter = fieldFilter(wanted.fieldSelector)
      this.#position = null
      return
    }
    const isAway = kind === null || kind.code === 'unavailable' || kind.code === 'timeout'
    const isRefused = kind !== null && REFUSED[kind.code] !== undefined
    // A refusal is an answer: the pause that grew without any answer starts again.
    if (isRefused && this.#wasAway) this.#failures = 0
    this.#wasAway = isAway
    this.#failures++
    this.#failuresSinceUp++
    // A lost connection that is replaced at once leaves no time for a restore.
    this.#isDoubtful ||= isAway && (this.#failures > 1 || kind?.code === 'timeout')
    log.debug?.('a list or watch failed', { error: fault.message })
    if (isRefused) this.#refuse(kind.code, fault.message)
    else if (this.#failuresSinceUp > 1) onDown(fault.message)
    this.#awaitsApi = isAway
    this.#interrupt = new AbortController()
    await sleep(clock, pauseMs(this.#failures, kind?.retryAfterMs ?? null, random()), this.#interrupt.signal)
    this.#awaitsApi = false
  }

  #refuse(code: KubeFaultCode, message: string): void {
    if (this.#refused !== code) {
      this.#refusals = 0
      this.#isRefusalSaid = false
    }
    this.#refused = code
    this.#refusals++
    const wasAccepted = this.#reached !== ''
    if (!this.#isRefusalSaid && this.#refusals > (wasAccepted ? PASSING_REFUSALS : 0)) this.#sayRefused(code, message)
    if (this.#canDoWithout(code)) this.#release()
  }

  #canDoWithout(code: KubeFaultCode): boolean {
    const { optional } = this.#options.wanted
    return optional === true || (optional === 'ifUndefined' && code === 'notFound')
  }

  #sayRefused(code: KubeFaultCode, message: string): void {
    const { log, wanted } = this.#options
    this.#isRefusalSaid = true
    const verb = this.#position === null ? 'list' : 'watch'
    const why = REFUSED[code]
    log[this.#canDoWithout(code) ? 'warn' : 'error'](`cannot ${verb} ${wanted.resource.plural}: ${why}`, {
      error: message,
    })
  }

  /** Lets callers continue without this resource. */
  #release(): void {
    this.#first.resolve()
    this.#refreshed()
  }

  #comesUp(): void {
    this.#failuresSinceUp = 0
    this.#options.onUp()
  }

  /** The next refusal is reported again. */
  #accepted(): void {
    const { log, wanted } = this.#options
    if (this.#isRefusalSaid) log.info(`${wanted.resource.plural} can be read now`)
    this.#refused = null
    this.#isRefusalSaid = false
  }

  #tell(events: readonly ObjectEvent[]): void {
    if (events.length > 0 && !this.#stop.signal.aborted) this.#options.onEvents(events)
  }

  #take(object: unknown): KubeObject | null {
    const { known, wanted } = this.#options
    const found = !this.#filter || this.#filter(object) ? known.trim(object) : null
    return found && wanted.keep ? wanted.keep(found) : found
  }

  #query(): Record<string, string> {
    const { labelSelector, fieldSelector } = this.#options.wanted
    return {
      ...(labelSelector !== undefined && { labelSelector }),
      ...(fieldSelector !== undefined && !this.#filter && { fieldSelector }),
    }
  }
}

/**
 * Applies a field selector (`spec.type=LoadBalancer,metadata.name!=x`) here, for API servers that refuse it because
 * they do not know a field. The returned function tells whether an object from the API server matches.
 */
export function fieldFilter(selector: string): (object: unknown) => boolean {
  const terms = selector.split(',').map((term) => {
    const [, path = '', operator = '', value = ''] = /^([^!=]*)(!?==?)(.*)$/.exec(term) ?? []
    return { path: path.split('.'), wanted: !operator.startsWith('!'), value }
  })
  return (object) => terms.every(({ path, wanted, value }) => (textAt(object, ...path) === value) === wanted)
}
