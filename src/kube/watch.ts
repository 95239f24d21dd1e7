// SPDX-License-Identifier: Apache-2.0
import type { KubeObject, ObjectEvent } from '../lib/object.ts'
import { fieldAt, textAt } from '../lib/unchecked.ts'
import { errorEventOf } from './answer.ts'
import type { KubeApi, KubeRequest } from './api.ts'
import type { Backlog } from './backlog.ts'
import { LineScanner, parseItem } from './json-items.ts'
import type { Knowledge } from './known.ts'
import { named } from './list.ts'
import type { Slices } from './slices.ts'

/** Range of a watch's timeoutSeconds. The value is randomized so that watches do not all restart at the same time. */
const MIN_WATCH_S = 300
const MAX_WATCH_S = 600
/** Time beyond timeoutSeconds after which the client closes the watch itself. */
const GRACE_MS = 30_000
/**
 * Idle timeout of a watch on a server that sends bookmarks. They arrive every minute, but a server that has just
 * started skips the first one (observed with 1.34), so two may be missed.
 */
const SILENCE_MS = 150_000
/**
 * Maximum size of a watch event that may be batched. Batched objects are not trimmed yet, and a tenant can make them
 * large.
 */
const MOST_WAITING_BYTES = 32_768
const CHANGES: ReadonlySet<string> = new Set(['ADDED', 'MODIFIED', 'DELETED'])

/** One unvalidated event of a watch stream. `type` is ADDED, MODIFIED, DELETED, BOOKMARK or ERROR. */
export type WatchEvent = Readonly<{ type: string; object: unknown }>

export type WatchOptions = Readonly<{
  api: KubeApi
  slices: Slices
  backlog: Backlog
  signal: AbortSignal
  path: string
  query: Readonly<Record<string, string>>
  known: Knowledge
  /**
   * Whether the server is known to send bookmarks, in which case a long idle period means that the connection is dead.
   */
  hasBookmarks: boolean
  /** Random number in [0, 1) that selects the watch timeout. */
  random: number
  /** Returns the form of a raw object to cache, or null if it does not match or no longer matches. */
  take(object: unknown): KubeObject | null
  /** Reports whether an event may be delayed in the event batcher. */
  canWait(event: WatchEvent): boolean
  onOpen(): void
  onEvents(events: readonly ObjectEvent[]): void
}>

/**
 * A single Kubernetes watch request, from a resourceVersion until the server closes it. `run` throws KubeError if the
 * connection fails, the signal aborts or an ERROR event arrives.
 */
export class Watch {
  readonly #options: WatchOptions
  readonly #request: KubeRequest
  #position: string
  #bookmarks = false

  constructor(options: WatchOptions, position: string) {
    const { path, query, signal, hasBookmarks, random, onOpen } = options
    const seconds = Math.round(MIN_WATCH_S + random * (MAX_WATCH_S - MIN_WATCH_S))
    this.#options = options
    this.#position = position
    this.#request = {
      method: 'GET',
      path,
      query: {
        ...query,
        watch: '1',
        allowWatchBookmarks: 'true',
        resourceVersion: position,
        timeoutSeconds: String(seconds),
      },
      timeoutMs: hasBookmarks ? SILENCE_MS : seconds * 1000 + GRACE_MS,
      signal,
      onOpen,
    }
  }

  /** The resourceVersion up to which all events have been delivered. */
  get position(): string {
    return this.#position
  }

  /** Whether a BOOKMARK event has been received. */
  get sawBookmark(): boolean {
    return this.#bookmarks
  }

  async run(): Promise<void> {
    const { api, backlog } = this.#options
    const scanner = new LineScanner(api.maxObjectBytes)
    try {
      for await (const chunk of api.stream(this.#request)) {
        const lines = scanner.feed(chunk)
        // Events that arrive in one chunk are already cheap, so they skip the batcher.
        const isMuch = lines.length > 1 || lines.some(({ length }) => length > MOST_WAITING_BYTES)
        if (isMuch) await this.#takeAll(lines.values().map(parseLine))
        else for (const event of lines.map(parseLine)) if (!this.#putOff(event)) await this.#takeAll([event])
      }
    } catch (thrown) {
      throw named(thrown, this.#request)
    } finally {
      backlog.release()
    }
  }

  /** Adds an event to the batcher if it may be delayed, and reports whether it was added. */
  #putOff(line: WatchEvent): boolean {
    const { backlog, canWait, onEvents } = this.#options
    const deliver = (): void => {
      const { event, version } = this.#read(line)
      if (version !== '') this.#position = version
      if (event) onEvents([event])
    }
    return CHANGES.has(line.type) && canWait(line) && backlog.add(deliver)
  }

  /** Delivers watch events in one batch, or in several if processing exceeds a time slice. */
  async #takeAll(lines: Iterable<WatchEvent>): Promise<void> {
    const { slices, backlog, onEvents } = this.#options
    backlog.release()
    let batch: ObjectEvent[] = []
    let position = this.#position
    const flush = (): void => {
      this.#position = position
      if (batch.length === 0) return
      backlog.release() // Other watches may have batched events in the meantime.
      onEvents(batch)
      batch = []
    }
    try {
      for (const line of lines) {
        const { event, version } = this.#read(line)
        if (event) batch.push(event)
        if (version !== '') position = version
        if (!slices.isOver) continue
        flush()
        await slices.nextTurn()
      }
    } finally {
      flush()
    }
  }

  #read({ type, object }: WatchEvent): { event: ObjectEvent | null; version: string } {
    if (type === 'ERROR') throw errorEventOf(this.#request, object)
    const version = fieldAt(object, 'metadata', 'resourceVersion')
    if (type === 'BOOKMARK') this.#bookmarks = true
    const event = type === 'BOOKMARK' ? null : this.#eventOf(object, type === 'DELETED')
    return { event, version: typeof version === 'string' ? version : '' }
  }

  #eventOf(object: unknown, isGone: boolean): ObjectEvent | null {
    const { known, take } = this.#options
    const ours = isGone ? null : take(object)
    if (ours) return known.apply(ours)
    const other = known.trim(object)
    return other && known.delete(other)
  }
}

function parseLine(bytes: Buffer): WatchEvent {
  const line = parseItem(bytes)
  return { type: textAt(line, 'type'), object: fieldAt(line, 'object') }
}
