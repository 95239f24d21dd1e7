// SPDX-License-Identifier: Apache-2.0
/**
 * IPv6 router discovery on one link (RFC 4861 §6.2, §6.3), for unnumbered BGP. It schedules router advertisements and
 * solicitations and tracks the routers on the link. Advertisements carry a router lifetime of 0, so that no host uses
 * this node as its default router. FRR 8.4 still learns its neighbor from them (tested: zebra notifies bgpd
 * immediately) and never expires it.
 */
import type { Clock, Timer } from '../lib/clock.ts'
import type { RouterDiscoveryMessage } from '../net/router-advertisement.ts'

/**
 * Interval between router advertisements, the same as FRR's for an unnumbered peer. Jitter shortens it by up to a
 * quarter, so that nodes do not synchronize.
 */
const ADVERTISE_INTERVAL_MS = 10_000
const JITTER = 0.25
/**
 * Number and interval of the initial messages. Several are sent, because one may be lost or arrive before the router
 * listens.
 */
const INITIAL_MESSAGE_COUNT = 3
const INITIAL_INTERVAL_MS = 1000
/**
 * Minimum time between an advertisement and the next solicited one. RFC 4861 §6.2.6 specifies three seconds, but a BGP
 * session is waiting for it.
 */
const MIN_ADVERTISE_GAP_MS = 1000
/**
 * Interval between router solicitations. They continue until a router is found, because it may still be starting (RFC
 * 7559 §2).
 */
const SOLICIT_INTERVAL_MS = 3000
/** Maximum number of routers tracked per link, because any host on the link can forge advertisements. */
const MAX_ROUTERS = 4
/** Time without an advertisement after which a router may be evicted to make space for a new one. */
const STALE_ROUTER_MS = 30_000

export type RouterDiscoverySessionOptions = Readonly<{
  clock: Clock
  /** Returns a number in [0, 1). */
  random: () => number
  send(type: RouterDiscoveryMessage['type']): void
  /** Called when the set of discovered routers changes. */
  onChange(): void
}>

export class RouterDiscoverySession {
  readonly #options: RouterDiscoverySessionOptions
  /** Time of each router's last advertisement, by address. */
  readonly #lastSeenMs = new Map<string, number>()
  readonly #startedMs: number
  #initialRemaining = INITIAL_MESSAGE_COUNT
  #lastAdvertisementMs = Number.NEGATIVE_INFINITY
  #nextAdvertisementMs: number
  #nextSolicitationMs: number
  #timer: Timer | undefined

  constructor(options: RouterDiscoverySessionOptions) {
    this.#options = options
    const nowMs = options.clock.monotonicMs()
    this.#startedMs = nowMs
    this.#nextAdvertisementMs = nowMs
    this.#nextSolicitationMs = nowMs

    this.#run()
  }

  /**
   * Returns the addresses of the discovered routers. Advertised lifetimes are ignored, because they only limit use as a
   * default router, and any host on the link can forge them.
   */
  get neighbors(): readonly string[] {
    return [...this.#lastSeenMs.keys()]
  }

  /** Handles a validated router solicitation or advertisement from the given address. */
  handleMessage(from: string, message: RouterDiscoveryMessage): void {
    const nowMs = this.#options.clock.monotonicMs()
    if (message.type === 'solicitation') {
      this.#scheduleReply(nowMs)
    } else {
      const isNewRouter = this.#recordRouter(from, nowMs)
      // A newly discovered router might not have received an advertisement from this node yet.
      if (isNewRouter) this.#scheduleReply(nowMs)
    }

    this.#run()
  }

  /** Stops sending messages. */
  close(): void {
    this.#timer?.cancel()
  }

  /**
   * Records when a router last advertised. If that adds a new router, calls `onChange` and returns true. Once there are
   * MAX_ROUTERS routers, a new one replaces a stale one, or is ignored if none is stale.
   */
  #recordRouter(router: string, nowMs: number): boolean {
    const isNew = !this.#lastSeenMs.has(router)
    if (isNew && this.#lastSeenMs.size >= MAX_ROUTERS) {
      const stale = this.neighbors.find((known) => nowMs - (this.#lastSeenMs.get(known) ?? 0) >= STALE_ROUTER_MS)
      if (stale === undefined) return false
      this.#lastSeenMs.delete(stale)
    }

    this.#lastSeenMs.set(router, nowMs)
    if (isNew) this.#options.onChange()
    return isNew
  }

  #scheduleReply(nowMs: number): void {
    // Bring the next advertisement forward to now, but keep the minimum gap after the previous one.
    this.#nextAdvertisementMs = Math.min(
      this.#nextAdvertisementMs,
      Math.max(nowMs, this.#lastAdvertisementMs + MIN_ADVERTISE_GAP_MS),
    )
  }

  /** Sends the messages that are due and arms the timer for the next one. */
  #run(): void {
    this.#timer?.cancel()

    const { clock } = this.#options
    const nowMs = clock.monotonicMs()
    if (this.#nextAdvertisementMs <= nowMs) this.#advertise(nowMs)
    const hasNoRouter = this.#lastSeenMs.size === 0
    if (hasNoRouter && this.#nextSolicitationMs <= nowMs) this.#solicit(nowMs)

    const nextMs = hasNoRouter
      ? Math.min(this.#nextAdvertisementMs, this.#nextSolicitationMs)
      : this.#nextAdvertisementMs
    this.#timer = clock.after(Math.max(1, nextMs - nowMs), () => this.#run())
  }

  #advertise(nowMs: number): void {
    this.#initialRemaining = Math.max(0, this.#initialRemaining - 1)
    this.#lastAdvertisementMs = nowMs
    const intervalMs = ADVERTISE_INTERVAL_MS * (1 - JITTER * this.#options.random())
    this.#nextAdvertisementMs = nowMs + (this.#initialRemaining > 0 ? INITIAL_INTERVAL_MS : intervalMs)
    this.#options.send('advertisement')
  }

  #solicit(nowMs: number): void {
    const isStarting = nowMs - this.#startedMs < (INITIAL_MESSAGE_COUNT - 1) * INITIAL_INTERVAL_MS
    this.#nextSolicitationMs = nowMs + (isStarting ? INITIAL_INTERVAL_MS : SOLICIT_INTERVAL_MS)
    this.#options.send('solicitation')
  }
}
