// SPDX-License-Identifier: Apache-2.0
/**
 * Reflector, as in client-go: lists one resource, then watches it, resuming each watch from the last resourceVersion.
 *
 *   list ──ok──► watch ──closed by the server──► watch   immediately
 *     ▲            │──connection lost──────────► watch   immediately; with backoff if repeated
 *     │            │──410 Gone─────────────────► list
 *     │            └──etcd was restored────────► list
 *     └── failed: retry with exponential backoff, honoring Retry-After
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

/** A resource that an informer lists and watches, with its selectors and cache options. */
export type WatchedResource = Readonly<{
  resource: Resource
  /** Namespace to watch. Defaults to all namespaces. */
  namespace?: string
  labelSelector?: string
  fieldSelector?: string
  /**
   * If true, a missing CRD or RBAC permission is logged but does not block startup. With `ifUndefined`, only a missing
   * CRD is tolerated.
   */
  optional?: boolean | 'ifUndefined'
  /** Maximum number of objects to cache; further objects are ignored. Defaults to no limit. */
  most?: number
  /** Returns the form of an object to cache, or null to ignore the object. */
  keep?(object: KubeObject): KubeObject | null
  /**
   * Reports whether an event may be batched and delivered up to a second late (see EventBatcher). `isKnown` reports
   * whether the informers have delivered a given object.
   */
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
  /** Resolves when the initial list may be delivered. The watch starts afterwards. */
  told: Promise<void>
  onEvents(events: readonly ObjectEvent[]): void
  /** Called when a list or watch succeeds. */
  onUp(): void
  /** Called when listing or watching has failed at least twice since the last success. */
  onDown(reason: string): void
}>

/** Minimum duration of a watch after which the backoff is reset. */
const STEADY_MS = 5000
/**
 * List query that matches no object. Kubernetes 1.31 and later serve such a list from the watch cache once that cache
 * has caught up with etcd, so a watch started afterwards receives every earlier write.
 */
const NOTHING = { fieldSelector: 'metadata.name=-' }
/** Idle time after which a new watch is considered caught up. The server sends missed events immediately. */
const SILENCE_MS = 100
/**
 * Number of consecutive 401, 403 or 404 responses that are tolerated before logging. A restarted API server denies
 * requests for 1 to 2 s until it has loaded the RBAC roles.
 */
const PASSING_REFUSALS = 4
/** Hints for the API errors that an immediate retry does not resolve. */
const REFUSED: Readonly<Partial<Record<KubeFaultCode, string>>> = {
  unauthorized: 'the API server does not know our credentials',
  forbidden: 'our service account lacks a right; check the ClusterRole and Role that it is bound to',
  notFound: 'the API server does not know this resource; apply the CRDs',
}

/** Keeps an object store in sync with one Kubernetes resource by list and watch, and emits the changes as events. */
export class Follower {
  readonly #options: FollowerOptions
  readonly #path: string
  readonly #stop = new AbortController()
  /** Aborts the current watch or backoff. */
  #interrupt = new AbortController()
  #filter: ((object: unknown) => boolean) | null = null
  /** The resourceVersion to watch from, or null if a list is needed first. */
  #position: string | null = null
  /** Latest resourceVersion delivered by a list or watch. */
  #reached = ''
  /** The API server's resourceVersion at the last rollback check. */
  #newest = ''
  /** Number of consecutive failures. Only a stable watch resets it, not a successful list. */
  #failures = 0
  #failuresSinceUp = 0
  #refused: KubeFaultCode | null = null
  /** Number of consecutive denials with the same error code. */
  #refusals = 0
  #isRefusalSaid = false
  #awaitsApi = false
  /** Whether the last failure was a timeout or an unavailable server. */
  #wasAway = false
  /**
   * Whether the server was unavailable or sent nothing, so that etcd may have been restored to an earlier
   * resourceVersion since.
   */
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

  /**
   * Resolves when the initial list has been passed to `onEvents`, or when the reflector has stopped or an optional
   * resource is inaccessible.
   */
  get ready(): Promise<void> {
    return this.#first.promise
  }

  /** Lists and watches until `stop` is called. A rejected promise indicates a bug. */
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
   * Catches up with the API server over a new connection, because the current one may be dead. Resolves when all missed
   * events have been delivered, or when an optional resource is inaccessible. Unchanged objects are not transferred.
   */
  refresh(): Promise<void> {
    if (this.#stop.signal.aborted) return Promise.resolve()
    return new Promise((resolve) => {
      this.#refreshing.push(resolve)
      this.#isDoubtful = true
      this.#interrupt.abort()
    })
  }

  /** Ends the current backoff early, because other reflectors have reached the API server. */
  wake(): void {
    // The counted failures date from the outage, even if another attempt is already in progress.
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
   * Checks whether the server's resourceVersion has moved backwards, and forces a relist if so. After etcd is restored
   * from a backup, the server accepts a watch from a future resourceVersion and sends nothing until it reaches that
   * version.
   */
  async #compareHistory(): Promise<void> {
    const { api, wanted } = this.#options
    // A name selector must be kept, because RBAC may be restricted to that name. Other selectors could make the server
    // scan all objects.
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

  /**
   * Resolves pending `refresh` calls once the watch has reached the resourceVersion seen at the refresh, or has been
   * idle for CATCH_UP_IDLE_MS.
   */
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
    // A denial shows that the server is reachable again, so the backoff from the outage is reset.
    if (isRefused && this.#wasAway) this.#failures = 0
    this.#wasAway = isAway
    this.#failures++
    this.#failuresSinceUp++
    // An immediate reconnect leaves no time for an etcd restore, so it needs no rollback check.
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

  /** Resolves `ready` and pending refreshes so that callers continue without this resource. */
  #release(): void {
    this.#first.resolve()
    this.#refreshed()
  }

  #comesUp(): void {
    this.#failuresSinceUp = 0
    this.#options.onUp()
  }

  /** Resets the denial state after a success, so that the next denial is logged again. */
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
 * Compiles a field selector (`spec.type=LoadBalancer,metadata.name!=x`) into a predicate on raw API objects. It is used
 * for client-side filtering when the API server does not support a field.
 */
export function fieldFilter(selector: string): (object: unknown) => boolean {
  const terms = selector.split(',').map((term) => {
    const [, path = '', operator = '', value = ''] = /^([^!=]*)(!?==?)(.*)$/.exec(term) ?? []
    return { path: path.split('.'), wanted: !operator.startsWith('!'), value }
  })
  return (object) => terms.every(({ path, wanted, value }) => (textAt(object, ...path) === value) === wanted)
}
