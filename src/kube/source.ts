// SPDX-License-Identifier: Apache-2.0
/**
 * Informers for a set of Kubernetes resources. Each resource has its own reflector (see reflector.ts); this file merges
 * their events into one stream and tracks whether the API server is reachable.
 */

import assert from 'node:assert/strict'
import type { Clock } from '../lib/clock.ts'
import type { Log } from '../lib/log.ts'
import {
  type KubeObject,
  keyOfObject,
  keyOfRef,
  type ObjectEvent,
  type ObjectListener,
  type ObjectSource,
} from '../lib/object.ts'
import { describeLimit } from '../lib/object-limits.ts'
import type { ObjectRef, Problem } from '../lib/problem.ts'
import { supervise } from '../lib/supervise.ts'
import type { KubeApi } from './api.ts'
import { Backlog } from './backlog.ts'
import { Follower, type WatchedResource } from './follower.ts'
import { ObjectCache } from './known.ts'
import { Slices } from './slices.ts'
import { Trimmer } from './trim.ts'
import type { Versions } from './versions.ts'

export type { WatchedResource } from './follower.ts'

/** Whether the API server is reachable and, if not, the wall-clock time at which the outage began. */
type Connection = Readonly<{ up: true }> | Readonly<{ up: false; sinceMs: number }>

export type SourceOptions = Readonly<{
  api: KubeApi
  wanted: readonly WatchedResource[]
  versions: Versions
  log: Log
  clock: Clock
  /** Returns a random number in [0, 1), used for jitter. */
  random(): number
}>

export interface KubeSource extends ObjectSource {
  /** State of the API server connection. While it is down, the cached objects stay in use. */
  readonly connection: Connection
  /** Resolves as soon as the API server is reachable. Use it to defer requests that are not urgent. */
  answers(): Promise<void>
}

/**
 * Creates informers for the given resources; no request is sent before `start`. `start` resolves when every resource
 * has been listed, and waits indefinitely while the API server is unavailable. So does `refresh`, which the initial
 * lists satisfy if it is called before `start`.
 */
export function openSource(options: SourceOptions): KubeSource {
  return new Source(options)
}

/**
 * Minimum interval between warnings about truncated objects, because tenants can update oversized objects at any rate.
 */
const TRUNCATION_LOG_INTERVAL_MS = 10_000

class Source implements KubeSource {
  readonly #options: SourceOptions
  readonly #followers: readonly Follower[]
  readonly #up = new Set<number>()
  readonly #told = Promise.withResolvers<void>()
  #connection: Connection
  #listener: ObjectListener | null = null
  #initial: ObjectEvent[] | null = []
  #saidAway = false
  #stopped = false
  #truncationLoggedMs = Number.NEGATIVE_INFINITY
  #waiting: (() => void)[] = []

  constructor(options: SourceOptions) {
    const { api, wanted, versions, log, clock, random } = options
    const [slices, backlog] = [new Slices(), new Backlog(clock)]
    const parts = wanted.map((each) => ({
      each,
      known: new ObjectCache(versions, new Trimmer(each.resource), each.most),
    }))
    const isKnown = (object: ObjectRef): boolean =>
      parts.some(({ each, known }) => each.resource.kind === object.kind && known.has(keyOfRef(object)))
    this.#options = options
    this.#connection = { up: false, sinceMs: clock.wallMs() }
    this.#followers = parts.map(
      ({ each, known }, index) =>
        new Follower({
          api,
          wanted: each,
          known,
          slices,
          backlog,
          isKnown,
          log,
          clock,
          random,
          told: this.#told.promise,
          onEvents: (events) => this.#take(events),
          onUp: () => this.#comesUp(index),
          onDown: (reason) => this.#goesDown(index, reason),
        }),
    )
  }

  get connection(): Connection {
    return this.#connection
  }

  answers(): Promise<void> {
    return this.#connection.up ? Promise.resolve() : new Promise((resolve) => this.#waiting.push(resolve))
  }

  async start(listener: ObjectListener): Promise<void> {
    assert(!this.#listener, 'a source is started once')
    this.#listener = listener
    for (const follower of this.#followers) supervise('following the API server', follower.run())
    await Promise.all(this.#followers.map(({ ready }) => ready))
    const events = this.#initial ?? []
    this.#initial = null
    if (!this.#stopped) listener.onEvents(events)
    this.#told.resolve()
  }

  async refresh(): Promise<void> {
    await Promise.all([...this.#followers.map((follower) => follower.refresh()), this.#told.promise])
  }

  /** Returns the problem unchanged, because objects from the API server have no file position. */
  locate(problem: Problem): Problem {
    return problem
  }

  stop(): Promise<void> {
    this.#stopped = true
    for (const follower of this.#followers) follower.stop()
    this.#told.resolve()
    return Promise.resolve()
  }

  #take(events: readonly ObjectEvent[]): void {
    if (this.#stopped) return
    for (const { type, object } of events) if (type === 'applied') this.#logTruncation(object)
    if (this.#initial) for (const event of events) this.#initial.push(event)
    else this.#listener?.onEvents(events)
  }

  #logTruncation(object: KubeObject): void {
    const { truncated } = object.metadata
    const { log, clock } = this.#options
    if (!truncated || clock.monotonicMs() - this.#truncationLoggedMs < TRUNCATION_LOG_INTERVAL_MS) return
    this.#truncationLoggedMs = clock.monotonicMs()
    const message = `an object is not read in full: ${truncated.map(describeLimit).join('; ')}`
    log.warn(message, { code: 'objectTooLarge', object: keyOfObject(object) })
  }

  #comesUp(index: number): void {
    this.#up.add(index)
    if (this.#connection.up) return
    const { log, clock } = this.#options
    const seconds = Math.round((clock.wallMs() - this.#connection.sinceMs) / 1000)
    // The first connection at startup is not worth logging.
    if (this.#saidAway) log.info('the API server answers', { details: { awaySeconds: seconds } })
    this.#saidAway = false
    this.#connection = { up: true }
    for (const follower of this.#followers) follower.wake()
    for (const resolve of this.#waiting.splice(0)) resolve()
  }

  #goesDown(index: number, reason: string): void {
    this.#up.delete(index)
    if (this.#up.size > 0 || this.#stopped) return
    const before = this.#connection
    const { log, clock } = this.#options
    const sinceMs = before.up ? clock.wallMs() : before.sinceMs
    if (!this.#saidAway) log.warn('the API server does not answer; what is known stays in use', { error: reason })
    this.#saidAway = true
    this.#connection = { up: false, sinceMs }
  }
}
