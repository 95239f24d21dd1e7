// SPDX-License-Identifier: Apache-2.0
/** IPv6 router discovery for unnumbered BGP peers, with one raw socket for each watched link that is usable. */
import type { Clock, Timer } from '../lib/clock.ts'
import { OperationalError } from '../lib/errors.ts'
import { hasVirtualMac, type Link, type LinkMonitor } from '../net/links.ts'
import type { RouterDiscovery } from '../net/router-discovery.ts'
import { RouterDiscoverySocket } from './router-discovery-socket.ts'

/** Retry interval after a socket failed to open, for example without a free descriptor or without CAP_NET_RAW. */
const RETRY_MS = 10_000

export type RouterDiscoveryOptions = Readonly<{
  /** The link monitor, which the caller owns and closes. */
  links: LinkMonitor
  clock: Clock
  /** Returns a number in [0, 1). */
  random: () => number
  /**
   * Called when a link's socket fails to open. Opening is retried, and the callback is not called again for that link
   * until an attempt has succeeded.
   */
  onError(error: Error): void
  /** Whether to mark the sent messages as a speaker's, and to ignore those of other speakers. */
  isSpeaker?: boolean
}>

/**
 * Creates the IPv6 router discovery for unnumbered BGP peers. No socket is opened until `watch` is called. Throws an
 * OperationalError with code `noAddon`. Sockets need CAP_NET_RAW; without it, the error callback is called.
 */
export function createRouterDiscovery(options: RouterDiscoveryOptions): RouterDiscovery {
  return new LinuxRouterDiscovery(options)
}

class LinuxRouterDiscovery implements RouterDiscovery {
  readonly #options: RouterDiscoveryOptions
  readonly #listeners: (() => void)[] = []
  readonly #sockets = new Map<string, RouterDiscoverySocket>()
  #watchedLinks: ReadonlySet<string> = new Set()
  readonly #failing = new Set<string>()
  #retry: Timer | undefined
  #isNotifyPending = false
  #isClosed = false

  constructor(options: RouterDiscoveryOptions) {
    this.#options = options
    options.links.onChange(() => this.#reconcile())
  }

  watch(links: readonly string[]): void {
    this.#watchedLinks = new Set(links)
    this.#reconcile()
  }

  listRouters(link: string): readonly string[] {
    return this.#sockets.get(link)?.neighbors ?? []
  }

  onChange(listener: () => void): void {
    this.#listeners.push(listener)
  }

  close(): void {
    this.#isClosed = true
    this.#retry?.cancel()
    for (const socket of this.#sockets.values()) socket.close()
    this.#sockets.clear()
  }

  /** Opens and closes sockets, so that exactly the watched links that are usable have one. */
  #reconcile(): void {
    if (this.#isClosed) return
    this.#retry?.cancel()
    const links = new Map(this.#options.links.list().map((link) => [link.name, link]))

    for (const [name, socket] of this.#sockets) {
      const link = links.get(name)
      const isWanted = link !== undefined && this.#watchedLinks.has(name) && isUsable(link)
      if (isWanted && socket.matchesLink(link)) continue

      if (socket.neighbors.length > 0) this.#notify()
      socket.close()
      this.#sockets.delete(name)
    }

    for (const name of this.#watchedLinks) {
      const link = links.get(name)
      if (!link || !isUsable(link)) this.#failing.delete(name)
      else if (!this.#sockets.has(name)) this.#open(link)
    }

    if (this.#failing.size > 0) this.#retry = this.#options.clock.after(RETRY_MS, () => this.#reconcile())
  }

  #open(link: Link): void {
    const { links, clock, random, onError, isSpeaker = false } = this.#options
    try {
      const socket = new RouterDiscoverySocket(link, {
        clock,
        random,
        isSpeaker,
        isLocalAddress: (address) => links.list().some(({ linkLocal }) => linkLocal === address),
        onChange: () => this.#notify(),
      })
      this.#sockets.set(link.name, socket)
      this.#failing.delete(link.name)
    } catch (thrown) {
      if (!(thrown instanceof OperationalError)) throw thrown
      if (!this.#failing.has(link.name)) onError(thrown)
      this.#failing.add(link.name)
    }
  }

  /** Notifies the listeners in a microtask, once for all changes made until then. */
  #notify(): void {
    if (this.#isNotifyPending) return

    this.#isNotifyPending = true
    queueMicrotask(() => {
      this.#isNotifyPending = false
      if (this.#isClosed) return
      for (const listener of this.#listeners) listener()
    })
  }
}

/**
 * Returns whether router discovery can run on a link. Its messages are multicast and need a link-local source address
 * (RFC 4861 §4.2). The source must not be a floating address, because the router lifetime of 0 would make hosts delete
 * their default route through that address (§6.3.4).
 */
function isUsable({ up, carrier, multicast, linkLocal, linkLocalMayFloat, mac }: Link): boolean {
  const canSendMulticast = up && carrier && multicast
  const hasFixedLinkLocal = linkLocal !== null && !linkLocalMayFloat
  return canSendMulticast && hasFixedLinkLocal && !hasVirtualMac({ mac })
}
