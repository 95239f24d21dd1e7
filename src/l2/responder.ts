// SPDX-License-Identifier: Apache-2.0
/**
 * The layer 2 responder. It replies to ARP (RFC 826, including RFC 5227 probes) and NDP (RFC 4861, RFC 4862) for the
 * addresses that Services claim, and announces new addresses with gratuitous ARP and unsolicited neighbour
 * advertisements. The native fast path sends the replies. This class passes the claims to it, attaches the links, and
 * sends the announcements.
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
  /** When this node started announcing the address, in milliseconds since the Unix epoch. */
  sinceMs: number
  requests: number
  replies: number
  gratuitous: number
}>

type Counters = Readonly<{ addresses: AddressCounters[]; drops: NeighborDrops }>

/** An address conflict: the host with this MAC address uses an address that this node announces, on the named link. */
export type Conflict = Readonly<{ ip: string; mac: string; link: string }>

type ResponderOptions = Readonly<{
  reflex: NeighborReflex
  links: Links
  clock: Clock
  log: Log
  /** Links whose names match one of these are ignored. */
  excludeInterfaces: readonly NamePattern[]
  /** Interval at which each address is announced again. 0 or unset disables the periodic announcements. */
  repeatMs?: number
}>

const RETRY_ATTACH_MS = 1000
/** Number of steps per interval over which periodic announcements are spread. */
const REPEAT_PARTS = 100

/**
 * Replies to ARP and NDP requests for the addresses that Services claim on this node, and announces those addresses.
 */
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
  /** Snapshot of the counters taken by `close`, because they may still be read during shutdown. */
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
        // At startup there may be no listener to call `confirm` yet. Without any claim, no address can have moved to
        // another node.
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

  /**
   * Sets the listener for a pause of this process. The responder stays suspended until the listener has checked which
   * addresses this node still owns and called `confirm`.
   */
  onSuspended(listener: (pausedMs: number) => void): void {
    this.#tellSuspended = listener
  }

  /** Returns whether replies and announcements are suspended until `confirm` is called. */
  get isSuspended(): boolean {
    return this.#isSuspended
  }

  /** Adds a listener for address conflicts with other hosts. Calls are rate-limited to about ten per second. */
  onConflict(listener: (conflict: Conflict) => void): void {
    this.#conflictListeners.push(listener)
  }

  /** Returns those of the interfaces on which the protocol is not answered now; see `findUnusableInterfaces`. */
  findUnusable(protocol: NeighborProtocol, interfaces: Claim['interfaces']): readonly UnusableInterface[] {
    const { links, excludeInterfaces: exclude } = this.#options
    const hasSocket = (name: string) => this.#ports[protocol].has(name)
    return findUnusableInterfaces(protocol, interfaces, { links: links.list(), exclude, hasSocket })
  }

  /**
   * Adds a listener that is called after each retry to open a socket, because the result of `findUnusable` may then
   * change without a link change.
   */
  onSocketRetry(listener: () => void): void {
    this.#retryListeners.push(listener)
  }

  /** Replaces the claims of a Service. All changes made in one tick take effect together, in a microtask. */
  set(service: string, claims: readonly Claim[]): void {
    if (claims.length > 0) this.#hasClaimed = true
    for (const change of this.#claims.set(service, claims.flatMap(canonical))) {
      if (this.#changes.size === 0) queueMicrotask(() => this.#flush())
      const before = this.#changes.get(change.ip)?.before ?? change.before
      this.#changes.set(change.ip, { ...change, before })
    }
  }

  /** Returns whether any Service claims the address, which must be in canonical form. */
  has(ip: string): boolean {
    return this.#claims.get(ip) !== null
  }

  /** Resumes replying after a process pause, and re-announces the addresses that this node still owns. */
  confirm(): void {
    this.#flush() // Update the table first, so that no reply is sent for a stale address.
    this.#options.reflex.confirm()
    this.#isSuspended = false
    this.#announceAll()
  }

  /**
   * Re-announces all addresses because another host has announced one of them. Does nothing while the previous
   * re-announcement is still running.
   */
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

  /**
   * Re-announces addresses periodically. Switches age out MAC table entries sooner than routers age out neighbour
   * entries, after which traffic would be lost.
   */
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

  /**
   * Stops announcing but keeps replying, in preparation for a takeover by other nodes. An announcement would draw the
   * traffic back.
   */
  handOver(): void {
    this.#announcer.stop()
    this.#repeating?.cancel()
  }

  /** Resets the fast path's watchdog. The caller must call this again within `withinMs`. */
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

  /** Withdraws all addresses and closes the fast path and the link monitor. No reply is sent after this returns. */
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
    // Rescan both protocols, even if the first one fails.
    const failed = (['arp', 'ndp'] as const).filter((protocol) => this.#rescanFor(protocol, local)).length > 0
    this.#announcer.run()
    this.#retrying?.cancel()
    this.#retrying = failed ? clock.after(RETRY_ATTACH_MS, () => this.#retry()) : undefined
  }

  #retry(): void {
    this.#rescan()
    for (const listener of this.#retryListeners) listener()
  }

  /** Rescans the links for one protocol. Returns whether any link could not be attached. */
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

/** Returns the claim with its address in canonical form, or an empty list if the address is invalid. */
function canonical(claim: Claim): Claim[] {
  const parsed = parseIp(claim.ip)
  if (!parsed) return []
  const ip = formatIp(parsed)
  return [ip === claim.ip ? claim : { ...claim, ip }]
}

/**
 * Visits each item of a collection once per interval, spread evenly over time, so that ten thousand items cause no
 * burst.
 */
export class Rotation<T> {
  readonly #all: Iterable<T> & Readonly<{ size: number }>
  readonly #intervalMs: number
  #rest: Iterator<T>
  /** Time since the last item was due, multiplied by the number of items. */
  #passedMs = 0

  /** Creates a pacer for a live collection, which may change between calls. */
  constructor(all: Iterable<T> & Readonly<{ size: number }>, intervalMs: number) {
    this.#all = all
    this.#intervalMs = intervalMs
    this.#rest = all[Symbol.iterator]()
  }

  /**
   * Returns the items that became due during `passedMs`. After a long pause, at most a tenth of the items is returned.
   */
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
