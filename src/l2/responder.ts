// SPDX-License-Identifier: Apache-2.0
/**
 * Layer 2: answers ARP (RFC 826, with the probes of RFC 5227) and neighbour discovery (RFC 4861, RFC 4862) for the
 * addresses that Services claim, and announces new ones with gratuitous frames. The reflex answers. This class passes
 * on the claims, attaches the links, and sends the frames.
 */
import type { Clock, Timer } from '../lib/clock.ts'
import { formatIp, parseIp } from '../lib/ip.ts'
import type { Log } from '../lib/log.ts'
import {
  type NeighborDrops,
  type NeighborProtocol,
  type NeighborReflex,
  protocolOf,
  type ReachChange,
} from '../lib/neighbors.ts'
import type { Link, Links } from '../lib/net.ts'
import { describeUnusable, type UnusableInterface } from '../lib/unusable-interface.ts'
import { Announcer } from './announcer.ts'
import { ROUND_INTERVAL_MS, ROUNDS } from './burst.ts'
import { type Claim, type ClaimChange, Claims } from './claims.ts'
import { Ports } from './ports.ts'
import { SPOKEN } from './protocol.ts'
import { findUnusableInterfaces, localLinks, type NamePattern } from './scan.ts'

type AddressCounters = Readonly<{
  ip: string
  /** When this node began to answer for it, in milliseconds since 1970. */
  sinceMs: number
  requests: number
  replies: number
  gratuitous: number
}>

type Counters = Readonly<{ addresses: AddressCounters[]; drops: NeighborDrops }>

/** Another station claims an address of ours, on the link with this name. */
export type Conflict = Readonly<{ ip: string; mac: string; link: string }>

type ResponderOptions = Readonly<{
  reflex: NeighborReflex
  links: Links
  clock: Clock
  log: Log
  /** Links whose names match one of these are ignored. */
  excludeInterfaces: readonly NamePattern[]
  /** Each address is announced again once in this time; 0 or unset: never. */
  repeatMs?: number
}>

const RETRY_ATTACH_MS = 1000
/** Repetitions are spread over this many parts of the interval. */
const REPEAT_PARTS = 100

export class Responder {
  readonly #options: ResponderOptions
  readonly #claims = new Claims()
  readonly #ports: Readonly<Record<NeighborProtocol, Ports>>
  readonly #changes = new Map<string, ClaimChange>()
  readonly #sinceMs = new Map<string, number>()
  readonly #announcer: Announcer
  readonly #retryListeners: (() => void)[] = []
  #hasClaimed = false
  #isSuspended = false
  #retrying: Timer | undefined
  #repeating: Timer | undefined
  /** The counters at the time of `close`: they may still be read while the process ends. */
  #final: Counters | undefined
  #closed = false
  #againMs = Number.NEGATIVE_INFINITY
  #tellSuspended: (pausedMs: number) => void = () => {}
  readonly #conflictListeners: ((conflict: Conflict) => void)[] = []

  constructor(options: ResponderOptions) {
    const { reflex, links, clock, log } = options
    this.#options = options
    this.#ports = { arp: new Ports('arp', reflex, log), ndp: new Ports('ndp', reflex, log) }
    this.#announcer = new Announcer(Object.values(this.#ports), { clock, log })
    links.onChange(() => this.#rescan())
    reflex.listen({
      onSuspended: (pausedMs) => {
        // At the start there may be no listener yet that could confirm. Without a claim, no address can have been lost.
        if (this.#hasClaimed) this.#isSuspended = true
        else reflex.confirm()
        this.#tellSuspended(pausedMs)
      },
      onConflict: ({ ip, mac, index }) => {
        for (const listener of this.#conflictListeners) listener({ ip, mac, link: this.#nameOf(index) })
      },
    })
    this.#rescan()
    if (options.repeatMs) this.#repeat(new Rotation(this.#claims, options.repeatMs), options.repeatMs / REPEAT_PARTS)
  }

  /** The process was stopped, and is silent: the listener finds out what this node still owns, then calls `confirm`. */
  onSuspended(listener: (pausedMs: number) => void): void {
    this.#tellSuspended = listener
  }

  /** Whether it is silent until `confirm`. */
  get isSuspended(): boolean {
    return this.#isSuspended
  }

  /** Another station claims an address of ours. Called at most some ten times a second, however often it does so. */
  onConflict(listener: (conflict: Conflict) => void): void {
    this.#conflictListeners.push(listener)
  }

  /** Returns those of the interfaces on which the protocol is not answered now; see `findUnusableInterfaces`. */
  findUnusable(protocol: NeighborProtocol, interfaces: Claim['interfaces']): readonly UnusableInterface[] {
    const { links, excludeInterfaces: exclude } = this.#options
    const hasSocket = (name: string) => this.#ports[protocol].has(name)
    return findUnusableInterfaces(protocol, interfaces, { links: links.list(), exclude, hasSocket })
  }

  /** The listener is called after each new attempt to open a socket, when `findUnusable` may change although no link has. */
  onSocketRetry(listener: () => void): void {
    this.#retryListeners.push(listener)
  }

  /** Replaces the claims of a Service. All changes of one turn take effect together, at its end. */
  set(service: string, claims: readonly Claim[]): void {
    if (claims.length > 0) this.#hasClaimed = true
    for (const change of this.#claims.set(service, claims.flatMap(canonical))) {
      if (this.#changes.size === 0) queueMicrotask(() => this.#flush())
      const before = this.#changes.get(change.ip)?.before ?? change.before
      this.#changes.set(change.ip, { ...change, before })
    }
  }

  /** Whether any Service claims the address, in canonical text. */
  has(ip: string): boolean {
    return this.#claims.get(ip) !== null
  }

  /** Answers again after `onSuspended`, and announces the addresses that we still own. */
  confirm(): void {
    this.#flush() // first the table: a stale address must not be answered even once
    this.#options.reflex.confirm()
    this.#isSuspended = false
    this.#announceAll()
  }

  /** Announces our addresses again, because another station has claimed one. Ignored while rounds are pending. */
  announceAgain(): void {
    const nowMs = this.#options.clock.monotonicMs()
    if (this.#closed || nowMs - this.#againMs < (ROUNDS - 1) * ROUND_INTERVAL_MS) return
    this.#againMs = nowMs
    this.#announceAll()
  }

  #announceAll(): void {
    for (const claim of this.#claims) this.#announcer.announce(claim.ip, this.#portsOf(claim))
    this.#announcer.run()
  }

  /** Switches forget a MAC address before routers forget who has it. Without repetitions the traffic is then lost. */
  #repeat(rotation: Rotation<Claim>, pauseMs: number): void {
    const { clock } = this.#options
    const startMs = clock.monotonicMs()
    this.#repeating = clock.after(pauseMs, () => {
      for (const claim of rotation.take(clock.monotonicMs() - startMs))
        this.#announcer.repeat(claim.ip, this.#portsOf(claim))
      this.#announcer.run()
      this.#repeat(rotation, pauseMs)
    })
  }

  /** Other nodes are about to take over: answers, but announces nothing, which would bring the traffic back. */
  handOver(): void {
    this.#announcer.stop()
    this.#repeating?.cancel()
  }

  /** Tells the reflex that the program is alive and calls this again within `withinMs`; see lib/neighbors.ts. */
  beat(withinMs: number): void {
    this.#options.reflex.beat(withinMs)
  }

  counters(): Counters {
    if (this.#final) return this.#final
    const { addresses, drops } = this.#options.reflex.counters()
    return {
      addresses: addresses.map(({ ip, requests, replies }) => ({
        ip,
        sinceMs: this.#sinceMs.get(ip) ?? 0,
        requests,
        replies,
        gratuitous: this.#announcer.sent(ip),
      })),
      drops,
    }
  }

  /** Withdraws all addresses: nothing is answered after this returns. Closes the reflex and the links. */
  close(): void {
    this.#final = this.counters()
    this.#closed = true
    this.handOver()
    this.#retrying?.cancel()
    this.#options.reflex.close()
    this.#options.links.close()
  }

  #flush(): void {
    if (this.#closed || this.#changes.size === 0) return
    const changes = [...this.#changes.values()]
    this.#changes.clear()
    this.#options.reflex.update(changes.map(({ ip, after }) => this.#reachOf(ip, after)))
    for (const { ip, before, after } of changes) {
      if (!after) this.#sinceMs.delete(ip)
      else if (!before) this.#sinceMs.set(ip, this.#options.clock.wallMs())
      const known = new Set(before ? this.#portsOf(before) : [])
      const now = after ? [...this.#portsOf(after)] : []
      for (const port of known) if (!now.includes(port)) port.burst.cancel(ip)
      this.#announcer.announce(
        ip,
        now.filter((port) => !known.has(port)),
      )
      if (!after) this.#announcer.forget(ip)
      else if (now.length === 0) this.#warnUnreachable(after)
    }
    this.#announcer.run()
  }

  #portsOf(claim: Claim) {
    return this.#ports[protocolOf(claim.ip)].of(claim)
  }

  #reachOf(ip: string, claim: Claim | null): ReachChange {
    return { ip, reach: claim && this.#ports[protocolOf(ip)].reach(claim) }
  }

  #nameOf(index: number): string {
    return this.#options.links.list().find((link) => link.index === index)?.name ?? `#${index}`
  }

  #rescan(): void {
    if (this.#closed) return
    const { links, clock, excludeInterfaces } = this.#options
    const local = localLinks(links.list(), excludeInterfaces)
    // Both protocols, even if the first one fails.
    const failed = (['arp', 'ndp'] as const).filter((protocol) => this.#rescanFor(protocol, local)).length > 0
    this.#announcer.run()
    this.#retrying?.cancel()
    this.#retrying = failed ? clock.after(RETRY_ATTACH_MS, () => this.#retry()) : undefined
  }

  #retry(): void {
    this.#rescan()
    for (const listener of this.#retryListeners) listener()
  }

  /** Returns whether a link could not be attached. */
  #rescanFor(protocol: NeighborProtocol, local: ReadonlyMap<string, Link>): boolean {
    const ports = this.#ports[protocol]
    const { fresh, moved, failed } = ports.rescan(local)
    if (fresh.length === 0 && !moved) return failed
    const claims = [...this.#claims].filter(({ ip }) => protocolOf(ip) === protocol)
    const restricted = moved ? claims.filter(({ interfaces }) => interfaces !== 'all') : []
    if (restricted.length > 0) this.#options.reflex.update(restricted.map((claim) => this.#reachOf(claim.ip, claim)))
    for (const claim of fresh.length > 0 ? claims : []) {
      this.#announcer.announce(
        claim.ip,
        [...ports.of(claim)].filter((port) => fresh.includes(port)),
      )
    }
    return failed
  }

  #warnUnreachable({ ip, interfaces }: Claim): void {
    const protocol = protocolOf(ip)
    const reasons = describeUnusable(this.findUnusable(protocol, interfaces))
    this.#options.log.warn(`nothing answers ${SPOKEN[protocol].name} for ${ip}: ${reasons}`, { ips: [ip] })
  }
}

/** The claim with its address in canonical text; none if the address is invalid. */
function canonical(claim: Claim): Claim[] {
  const parsed = parseIp(claim.ip)
  if (!parsed) return []
  const ip = formatIp(parsed)
  return [ip === claim.ip ? claim : { ...claim, ip }]
}

/** Visits each item once per interval, at a time of its own: ten thousand together would be a burst. */
export class Rotation<T> {
  readonly #all: Iterable<T> & Readonly<{ size: number }>
  readonly #intervalMs: number
  #rest: Iterator<T>
  /** The time since the last item was due, times the number of items. */
  #passedMs = 0

  /** `all` is read during the rotation, so it may change. */
  constructor(all: Iterable<T> & Readonly<{ size: number }>, intervalMs: number) {
    this.#all = all
    this.#intervalMs = intervalMs
    this.#rest = all[Symbol.iterator]()
  }

  /** The items that became due in this time. After a long pause only some of the missed ones are returned. */
  take(passedMs: number): T[] {
    this.#passedMs += this.#all.size * Math.min(passedMs, this.#intervalMs / 10)
    const due: T[] = []
    for (; this.#passedMs >= this.#intervalMs && this.#all.size > 0; this.#passedMs -= this.#intervalMs)
      due.push(...this.#next())
    return due
  }

  #next(): T[] {
    const next = this.#rest.next()
    if (next.done !== true) return [next.value]
    this.#rest = this.#all[Symbol.iterator]()
    const first = this.#rest.next()
    return first.done === true ? [] : [first.value]
  }
}
