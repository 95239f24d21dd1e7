// SPDX-License-Identifier: Apache-2.0
/** IPv6 router discovery for unnumbered BGP peers, with one raw socket for each watched link that is usable. */
import type { Clock, Timer } from '../lib/clock.ts'
import { Fault } from '../lib/fault.ts'
import { hasVirtualMac, type Link, type Links } from '../lib/net.ts'
import type { Routers } from '../lib/routers.ts'
import { RouterPort } from './router-port.ts'

/** Retry interval after a socket failed to open, for example without a free descriptor or without CAP_NET_RAW. */
const RETRY_MS = 10_000

export type RoutersOptions = Readonly<{
  /** The link monitor, which the caller owns and closes. */
  links: Links
  clock: Clock
  /** Returns a number in [0, 1). */
  random: () => number
  /**
   * Called once when a link's socket fails to open. Opening is retried, and the callback is not repeated until it has
   * succeeded.
   */
  onFault(fault: Error): void
}>

/**
 * Creates the router discovery service. No socket is opened until `watch` is called. Throws an OperationalError with
 * code `noAddon`. Sockets need CAP_NET_RAW; without it, the error callback is called.
 */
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

  /** Opens and closes sockets, so that exactly the watched links that are usable have one. */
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

  /** Notifies the listeners in a microtask, once for all changes made until then. */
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
 * Returns whether router discovery can run on a link. Its messages are multicast and need a link-local source address
 * (RFC 4861 §4.2). That must not be a floating address, because the router lifetime of 0 would make hosts delete their
 * default route through it (§6.3.4).
 */
function isUsable({ up, carrier, multicast, linkLocal, linkLocalMayFloat, mac }: Link): boolean {
  return up && carrier && multicast && linkLocal !== null && !linkLocalMayFloat && !hasVirtualMac({ mac })
}
