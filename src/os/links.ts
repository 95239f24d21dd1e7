// SPDX-License-Identifier: Apache-2.0
/** The links of this network namespace, read again whenever the kernel reports a change. Needs no capability. */
import { Fault } from '../lib/fault.ts'
import type { KernelRoute, Link, Links, RouteQuery } from '../lib/net.ts'
import { systemFault } from './fault.ts'
import { isVrrpRunning } from './kernel-readings.ts'
import { type Handle, loadNative } from './native.ts'
import { decodeLinks } from './netlink.ts'
import { addOnLinkPrefixes, dumpDirectRoutes, lookUpRoute } from './routes.ts'

/** Minimum interval between two reads during many changes, … */
const PAUSE_MS = 20
/** … and with very many links, reading takes at most a quarter of the time. */
const PAUSE_PER_READ = 3
/** Interval for retries, when the process has no free descriptor or the kernel no memory; both usually end soon. */
const RETRY_MS = 1000

/**
 * Throws Fault `noAddon`, or `system` if the kernel refuses netlink. After a later error, the last list of links stays
 * in use and the read is retried every second; `onFault` is called for the first such error.
 */
export function openLinks(onFault: (fault: Error) => void = () => {}): Links {
  return new LinuxLinks(onFault)
}

class LinuxLinks implements Links {
  readonly #native = loadNative()
  readonly #watch: Handle
  readonly #listeners: (() => void)[] = []
  #links: readonly Link[]
  #closed = false
  readonly #onFault: (fault: Error) => void
  #timer: NodeJS.Timeout | undefined
  #isFailing = false
  #notBeforeMs = 0

  constructor(onFault: (fault: Error) => void) {
    this.#onFault = onFault
    // Watch first, so that a change during the read is reported and read again.
    const watch = this.#native.linksWatch(() => this.#hear())
    if (typeof watch === 'number') throw systemFault(watch, 'watch the network interfaces')
    this.#watch = watch
    this.#links = this.#read()
  }

  list(): readonly Link[] {
    return this.#links
  }

  lookUpRoute(query: RouteQuery): KernelRoute | null {
    return lookUpRoute(query, this.#links)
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
    const dump = this.#native.linksDump()
    if (typeof dump === 'number') throw systemFault(dump, 'list the network interfaces')
    const links = decodeLinks(dump, { hasVrrp: isVrrpRunning() })
    const routes = dumpDirectRoutes()
    return routes ? addOnLinkPrefixes(links, routes) : links
  }

  /** The first change is read immediately; changes during the pause are read together when it ends. */
  #hear(): void {
    const waitMs = this.#notBeforeMs - performance.now()
    if (waitMs <= 0) this.#reread()
    else if (!this.#timer || this.#isFailing) this.#rereadAfter(waitMs)
  }

  #rereadAfter(delayMs: number): void {
    clearTimeout(this.#timer)
    this.#timer = setTimeout(() => this.#reread(), delayMs).unref()
  }

  /** The kernel also reports changes that do not matter here (statistics, IPv6 settings); these are not passed on. */
  #reread(): void {
    clearTimeout(this.#timer)
    this.#timer = undefined
    if (this.#closed) return
    const startedMs = performance.now()
    const links = this.#readOrRetry()
    const endedMs = performance.now()
    this.#notBeforeMs = endedMs + Math.max(PAUSE_MS, PAUSE_PER_READ * (endedMs - startedMs))
    if (!links || JSON.stringify(links) === JSON.stringify(this.#links)) return
    this.#links = links
    for (const listener of this.#listeners) listener()
  }

  #readOrRetry(): Link[] | null {
    try {
      const links = this.#read()
      this.#isFailing = false
      return links
    } catch (thrown) {
      if (!(thrown instanceof Fault)) throw thrown
      if (!this.#isFailing) this.#onFault(thrown)
      this.#isFailing = true
      this.#rereadAfter(RETRY_MS)
      return null
    }
  }
}
