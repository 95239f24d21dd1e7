// SPDX-License-Identifier: Apache-2.0
/**
 * Monitors the network interfaces of this network namespace through netlink, and re-reads them whenever the kernel
 * reports a change. Needs no capability.
 */
import { isDeepStrictEqual } from 'node:util'
import { OperationalError } from '../lib/errors.ts'
import type { DefaultNextHop, KernelRoute, Link, LinkMonitor, RouteQuery } from '../net/links.ts'
import { createSystemError } from './errors.ts'
import { loadNativeAddon, type NativeHandle } from './native-addon.ts'
import { decodeLinks, dropDumpOfOtherFamily, isDumpInterrupted, LINK_DUMP_REQUESTS } from './netlink.ts'
import { rereadPodLink } from './pod-links.ts'
import { isVrrpRunning } from './procfs.ts'
import { addOnLinkPrefixes, dumpDefaultRoutes, dumpDirectRoutes, lookUpRoute } from './routes.ts'

const NETLINK_ROUTE = 0
/** Minimum interval between two reads of the link list during a burst of changes. */
const MIN_READ_INTERVAL_MS = 20
/**
 * Delay after a read as a multiple of its duration, so that reading a very large list takes at most a quarter of the
 * time.
 */
const READ_BACKOFF_FACTOR = 3
/** Retry interval after a failed read. The usual causes, no free descriptor or no kernel memory, are transient. */
const RETRY_MS = 1000
/** Maximum number of successive attempts to get a consistent dump while no earlier one is known. */
const MAX_DUMP_ATTEMPTS = 3
/** Stands for the index of a changed link if it is unknown which links have changed. */
const ANY_LINK = -1
/** Maximum number of changed links that are read one by one. */
const MAX_SINGLE_READS = 16
/** After this many links were read one by one, a full read lets the monitor forget their indexes. */
const MAX_NEWER_LINKS = 1000

/**
 * Starts monitoring the network interfaces. Throws an OperationalError with code `noAddon`, or `system` if netlink is
 * unavailable. If a later read fails, the last list stays in use, the read is retried every second, and the callback
 * receives the first error.
 */
export function startLinkMonitor(onError: (error: Error) => void = () => {}): LinkMonitor {
  return new LinuxLinkMonitor(onError)
}

class LinuxLinkMonitor implements LinkMonitor {
  readonly #native = loadNativeAddon()
  readonly #watch: NativeHandle
  readonly #listeners: (() => void)[] = []
  /** The last dump that was not interrupted, by its request. */
  readonly #consistentDumps = new Map<Uint8Array, Uint8Array>()
  /** The indexes of the links that have changed since the last read. */
  readonly #changed = new Set<number>()
  /** The indexes of the links that were read by themselves after the last consistent dumps. */
  readonly #newerThanDumps = new Set<number>()
  #links: readonly Link[] = []
  #closed = false
  readonly #onError: (error: Error) => void
  #timer: NodeJS.Timeout | undefined
  #isFailing = false
  #notBeforeMs = 0

  constructor(onError: (error: Error) => void) {
    this.#onError = onError
    // Subscribe before reading, so that a change during the read triggers another read.
    const watch = this.#native.linksWatch((index) => this.#onKernelEvent(index))
    if (typeof watch === 'number') throw createSystemError(watch, 'watch the network interfaces')
    this.#watch = watch
    this.#links = this.#read()
  }

  list(): readonly Link[] {
    return this.#links
  }

  lookUpRoute(query: RouteQuery): KernelRoute | null {
    return lookUpRoute(query, this.#links)
  }

  listDefaultRoutes(): readonly DefaultNextHop[] | null {
    return dumpDefaultRoutes(this.#links)
  }

  onChange(listener: () => void): void {
    this.#listeners.push(listener)
  }

  close(): void {
    if (this.#closed) return
    this.#closed = true
    clearTimeout(this.#timer)
    this.#native.linksUnwatch(this.#watch)
  }

  #read(): Link[] {
    const earlierDumps = new Set(this.#consistentDumps.values())
    const dumps = LINK_DUMP_REQUESTS.map((request) => this.#requestDump(request))
    const decoded = decodeLinks(Buffer.concat(dumps), { hasVrrp: isVrrpRunning() })
    const routes = dumpDirectRoutes()
    const links = routes ? addOnLinkPrefixes(decoded, routes) : decoded

    // An earlier dump that stands in for an interrupted one must not undo what was read since.
    if (!dumps.some((dump) => earlierDumps.has(dump))) this.#newerThanDumps.clear()
    const isNewer = ({ index }: Link) => this.#newerThanDumps.has(index)
    return [...links.filter((link) => !isNewer(link)), ...this.#links.filter(isNewer)]
  }

  /**
   * Dumps the links, or the addresses of one IP family. An interrupted dump may lack an entry that still exists, and
   * the loss of the uplink or its address would reset the BGP sessions. The last consistent dump therefore replaces it
   * until the next read. Without such a dump, the last attempt counts, so that a busy node can still start.
   */
  #requestDump(request: Uint8Array, attempt = 1): Uint8Array {
    const reply = this.#native.netlinkRequest(NETLINK_ROUTE, request)
    if (typeof reply === 'number') throw createSystemError(reply, 'list the network interfaces')

    const dump = dropDumpOfOtherFamily(reply, request)
    if (!isDumpInterrupted(dump)) {
      this.#consistentDumps.set(request, dump)
      return dump
    }

    const lastConsistent = this.#consistentDumps.get(request)
    if (!lastConsistent && attempt < MAX_DUMP_ATTEMPTS) return this.#requestDump(request, attempt + 1)

    // The change that interrupted the dump may cause no notification.
    setImmediate(() => this.#onKernelEvent(ANY_LINK))
    return lastConsistent ?? dump
  }

  /**
   * Handles a change notification. The first change is read immediately; changes during the backoff are read together
   * when it ends.
   */
  #onKernelEvent(index: number): void {
    this.#changed.add(index)

    const waitMs = this.#notBeforeMs - performance.now()
    if (waitMs <= 0) this.#reread()
    else if (!this.#timer || this.#isFailing) this.#rereadAfter(waitMs)
  }

  #rereadAfter(delayMs: number): void {
    clearTimeout(this.#timer)
    this.#timer = setTimeout(() => this.#reread(), delayMs).unref()
  }

  /**
   * Re-reads the links and notifies the listeners if they differ. The kernel also reports irrelevant changes, such as
   * statistics and IPv6 settings.
   */
  #reread(): void {
    clearTimeout(this.#timer)
    this.#timer = undefined
    if (this.#closed) return

    const startedMs = performance.now()
    const links = this.#readChangedPodLinks() ?? this.#readOrRetry()
    const endedMs = performance.now()
    this.#notBeforeMs = endedMs + Math.max(MIN_READ_INTERVAL_MS, READ_BACKOFF_FACTOR * (endedMs - startedMs))

    if (!links || isDeepStrictEqual(links, this.#links)) return

    this.#links = links
    for (const listener of this.#listeners) listener()
  }

  /** Returns the new list if only the interfaces of Pods have changed, and otherwise null. */
  #readChangedPodLinks(): readonly Link[] | null {
    const indexes = [...this.#changed]
    this.#changed.clear()
    const isTooMany = indexes.length > MAX_SINGLE_READS || this.#newerThanDumps.size > MAX_NEWER_LINKS
    if (this.#isFailing || isTooMany || !indexes.every((index) => index > 0)) return null

    let links: readonly Link[] | null = this.#links
    for (const index of indexes) links &&= rereadPodLink(links, index)
    if (!links) return null

    for (const index of indexes) this.#newerThanDumps.add(index)
    return links
  }

  /**
   * Reads the links. After a failure, schedules a retry and returns null. Of several consecutive failures, only the
   * first is reported.
   */
  #readOrRetry(): Link[] | null {
    try {
      const links = this.#read()
      this.#isFailing = false
      return links
    } catch (thrown) {
      if (!(thrown instanceof OperationalError)) throw thrown
      if (!this.#isFailing) this.#onError(thrown)
      this.#isFailing = true
      this.#rereadAfter(RETRY_MS)
      return null
    }
  }
}
