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

/** Duration of a watch until the server ends it. It is random, so that not all are renewed at the same time. */
const MIN_WATCH_S = 300
const MAX_WATCH_S = 600
/** Extra time before we end it ourselves. */
const GRACE_MS = 30_000
/**
 * Longest silence of a server that sends bookmarks. They arrive every minute, but a server that has just started leaves
 * out the first one (seen with 1.34), so two may be missed.
 */
const SILENCE_MS = 150_000
/** An object waits untrimmed, and a tenant can make it large. */
const MOST_WAITING_BYTES = 32_768
const CHANGES: ReadonlySet<string> = new Set(['ADDED', 'MODIFIED', 'DELETED'])

/** One line of a watch, unchecked. `type`: ADDED, MODIFIED, DELETED, BOOKMARK or ERROR. */
export type WatchEvent = Readonly<{ type: string; object: unknown }>

export type WatchOptions = Readonly<{
  api: KubeApi
  slices: Slices
  backlog: Backlog
  signal: AbortSignal
  path: string
  query: Readonly<Record<string, string>>
  known: Knowledge
  /** Whether this server is known to send bookmarks. Then a longer silence means that it is gone. */
  hasBookmarks: boolean
  /** 0 ≤ x < 1. */
  random: number
  /** Returns the parts of an object that are kept; null if it does not match (any more). */
  take(object: unknown): KubeObject | null
  /** Whether this change of an object may go to the backlog. */
  canWait(event: WatchEvent): boolean
  onOpen(): void
  onEvents(events: readonly ObjectEvent[]): void
}>

/**
 * One watch, from a version until the server ends it. Throws the KubeFault that ended it early: of the connection, the
 * signal, or an event of type ERROR.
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

  /** The version up to which all events were delivered. */
  get position(): string {
    return this.#position
  }

  /** Whether a bookmark has arrived. */
  get sawBookmark(): boolean {
    return this.#bookmarks
  }

  async run(): Promise<void> {
    const { api, backlog } = this.#options
    const scanner = new LineScanner(api.maxObjectBytes)
    try {
      for await (const chunk of api.stream(this.#request)) {
        const lines = scanner.feed(chunk)
        // Events that arrive together are cheap as they are.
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

  /** Returns whether the backlog has taken the event. */
  #putOff(line: WatchEvent): boolean {
    const { backlog, canWait, onEvents } = this.#options
    const deliver = (): void => {
      const { event, version } = this.#read(line)
      if (version !== '') this.#position = version
      if (event) onEvents([event])
    }
    return CHANGES.has(line.type) && canWait(line) && backlog.add(deliver)
  }

  /** Delivers the events of these lines in one batch, or in several if that takes long. */
  async #takeAll(lines: Iterable<WatchEvent>): Promise<void> {
    const { slices, backlog, onEvents } = this.#options
    backlog.release()
    let batch: ObjectEvent[] = []
    let position = this.#position
    const flush = (): void => {
      this.#position = position
      if (batch.length === 0) return
      backlog.release() // what other watches have put off meanwhile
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
