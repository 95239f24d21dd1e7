// SPDX-License-Identifier: Apache-2.0
/**
 * IPv6 router discovery on one link (RFC 4861 §6.2, §6.3), for unnumbered BGP. It schedules router advertisements and
 * solicitations and tracks the routers on the link. Advertisements carry a router lifetime of 0, so that no host uses
 * this node as its default router. FRR 8.4 still learns its neighbour from them (tested: zebra notifies bgpd
 * immediately) and never expires it.
 */
import type { Clock, Timer } from '../lib/clock.ts'
import type { RouterMessage } from '../lib/router-advertisement.ts'

/**
 * Interval between router advertisements, the same as FRR's for an unnumbered peer. Jitter shortens it by up to a
 * quarter, so that nodes do not synchronize.
 */
const ADVERTISE_EVERY_MS = 10_000
const JITTER = 0.25
/**
 * Number and interval of the initial messages. Several are sent, because one may be lost or arrive before the router
 * listens.
 */
const QUICK = 3
const QUICK_EVERY_MS = 1000
/**
 * Minimum time between an advertisement and the next solicited one. RFC 4861 §6.2.6 specifies three seconds, but a BGP
 * session is waiting for it.
 */
const ANSWER_AFTER_MS = 1000
/**
 * Interval between router solicitations. They continue until a router is found, because it may still be starting (RFC
 * 7559 §2).
 */
const ASK_EVERY_MS = 3000
/** Maximum number of routers tracked per link, because any host on the link can forge advertisements. */
const MOST_ROUTERS = 4
/** Time without an advertisement after which a router may be evicted to make space for a new one. */
const SILENT_MS = 30_000

export type RouterLinkOptions = Readonly<{
  clock: Clock
  /** Returns a number in [0, 1). */
  random: () => number
  send(type: RouterMessage['type']): void
  /** Called when the set of discovered routers changes. */
  onChange(): void
}>

export class RouterLink {
  readonly #options: RouterLinkOptions
  /** Time of each router's last advertisement, by address. */
  readonly #heardMs = new Map<string, number>()
  readonly #startedMs: number
  #quickLeft = QUICK
  #advertisedMs = Number.NEGATIVE_INFINITY
  #advertiseMs: number
  #askMs: number
  #timer: Timer | undefined

  constructor(options: RouterLinkOptions) {
    this.#options = options
    this.#startedMs = this.#advertiseMs = this.#askMs = options.clock.monotonicMs()
    this.#run()
  }

  /**
   * Returns the addresses of the discovered routers. Advertised lifetimes are ignored, because they only limit use as a
   * default router, and any host on the link can forge them.
   */
  get neighbours(): readonly string[] {
    return [...this.#heardMs.keys()]
  }

  /** Handles a validated router solicitation or advertisement from the given address. */
  heard(from: string, message: RouterMessage): void {
    const nowMs = this.#options.clock.monotonicMs()
    // A newly discovered router may not have received an advertisement from this node yet.
    if (message.type === 'solicitation' || this.#isNew(from, nowMs)) this.#answer(nowMs)
    this.#run()
  }

  /** Stops sending messages. */
  close(): void {
    this.#timer?.cancel()
  }

  #isNew(router: string, nowMs: number): boolean {
    const isNew = !this.#heardMs.has(router)
    if (isNew && this.#heardMs.size >= MOST_ROUTERS) {
      const silent = this.neighbours.find((one) => nowMs - (this.#heardMs.get(one) ?? 0) >= SILENT_MS)
      if (silent === undefined) return false
      this.#heardMs.delete(silent)
    }
    this.#heardMs.set(router, nowMs)
    if (isNew) this.#options.onChange()
    return isNew
  }

  #answer(nowMs: number): void {
    this.#advertiseMs = Math.min(this.#advertiseMs, Math.max(nowMs, this.#advertisedMs + ANSWER_AFTER_MS))
  }

  /** Sends the messages that are due and arms the timer for the next one. */
  #run(): void {
    this.#timer?.cancel()
    const { clock } = this.#options
    const nowMs = clock.monotonicMs()
    if (this.#advertiseMs <= nowMs) this.#advertise(nowMs)
    const isAlone = this.#heardMs.size === 0
    if (isAlone && this.#askMs <= nowMs) this.#ask(nowMs)
    const nextMs = isAlone ? Math.min(this.#advertiseMs, this.#askMs) : this.#advertiseMs
    this.#timer = clock.after(Math.max(1, nextMs - nowMs), () => this.#run())
  }

  #advertise(nowMs: number): void {
    this.#quickLeft = Math.max(0, this.#quickLeft - 1)
    this.#advertisedMs = nowMs
    const everyMs = ADVERTISE_EVERY_MS * (1 - JITTER * this.#options.random())
    this.#advertiseMs = nowMs + (this.#quickLeft > 0 ? QUICK_EVERY_MS : everyMs)
    this.#options.send('advertisement')
  }

  #ask(nowMs: number): void {
    const isStarting = nowMs - this.#startedMs < (QUICK - 1) * QUICK_EVERY_MS
    this.#askMs = nowMs + (isStarting ? QUICK_EVERY_MS : ASK_EVERY_MS)
    this.#options.send('solicitation')
  }
}
