// SPDX-License-Identifier: Apache-2.0
/** Router discovery on the links of this machine, with a raw socket for each watched link that works. */
import type { Clock, Timer } from '../lib/clock.ts'
import { Fault } from '../lib/fault.ts'
import { hasVirtualMac, type Link, type Links } from '../lib/net.ts'
import type { Routers } from '../lib/routers.ts'
import { RouterPort } from './router-port.ts'

/** Interval for retries, when the process has no free descriptor or lacks the capability. */
const RETRY_MS = 10_000

export type RoutersOptions = Readonly<{
  /** Not closed here. */
  links: Links
  clock: Clock
  /** Returns a number in [0, 1). */
  random: () => number
  /** Called if a link cannot be watched; once until it works again. It is retried. */
  onFault(fault: Error): void
}>

/** Opens nothing before `watch`. Throws Fault `noAddon`. Needs CAP_NET_RAW; if that is missing, `onFault` is called. */
export function openRouters(options: RoutersOptions): Routers {
  return new LinuxRouters(options)
}

class LinuxRouters implements Routers {
  readonly #options: RoutersOptions
  readonly #listeners: (() => void)[] = []
  readonly #ports = new Map<string, RouterPort>()
  #wanted: ReadonlySet<string> = new Set()
  readonly #failing = new Set<string>()
  #retry: Timer | undefined
  #hasNews = false
  #isClosed = false

  constructor(options: RoutersOptions) {
    this.#options = options
    options.links.onChange(() => this.#adjust())
  }

  watch(links: readonly string[]): void {
    this.#wanted = new Set(links)
    this.#adjust()
  }

  neighbours(link: string): readonly string[] {
    return this.#ports.get(link)?.neighbours ?? []
  }

  onChange(listener: () => void): void {
    this.#listeners.push(listener)
  }

  close(): void {
    this.#isClosed = true
    this.#retry?.cancel()
    for (const port of this.#ports.values()) port.close()
    this.#ports.clear()
  }

  /** Opens and closes sockets, so that exactly the wanted links that work are watched. */
  #adjust(): void {
    if (this.#isClosed) return
    this.#retry?.cancel()
    const links = new Map(this.#options.links.list().map((link) => [link.name, link]))
    for (const [name, port] of this.#ports) {
      const link = links.get(name)
      if (link && this.#wanted.has(name) && isUsable(link) && port.isFor(link)) continue
      if (port.neighbours.length > 0) this.#tell()
      port.close()
      this.#ports.delete(name)
    }
    for (const name of this.#wanted) {
      const link = links.get(name)
      if (!link || !isUsable(link)) this.#failing.delete(name)
      else if (!this.#ports.has(name)) this.#open(link)
    }
    if (this.#failing.size > 0) this.#retry = this.#options.clock.after(RETRY_MS, () => this.#adjust())
  }

  #open(link: Link): void {
    const { links, clock, random, onFault } = this.#options
    try {
      const port = new RouterPort(link, {
        clock,
        random,
        isOwn: (address) => links.list().some(({ linkLocal }) => linkLocal === address),
        onChange: () => this.#tell(),
      })
      this.#ports.set(link.name, port)
      this.#failing.delete(link.name)
    } catch (thrown) {
      if (!(thrown instanceof Fault)) throw thrown
      if (!this.#failing.has(link.name)) onFault(thrown)
      this.#failing.add(link.name)
    }
  }

  /** Calls the listeners after the current call, and only once for all its changes. */
  #tell(): void {
    if (this.#hasNews) return
    this.#hasNews = true
    queueMicrotask(() => {
      this.#hasNews = false
      if (!this.#isClosed) for (const listener of this.#listeners) listener()
    })
  }
}

/**
 * Messages need a link-local source address (RFC 4861 §4.2), and are sent to groups. The source must not be a floating
 * address: our router lifetime of 0 would make hosts delete their default route through it (§6.3.4).
 */
function isUsable({ up, carrier, multicast, linkLocal, linkLocalMayFloat, mac }: Link): boolean {
  return up && carrier && multicast && linkLocal !== null && !linkLocalMayFloat && !hasVirtualMac({ mac })
}
