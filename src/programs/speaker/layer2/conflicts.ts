// SPDX-License-Identifier: Apache-2.0
/**
 * Reports when another host uses an address that this node announces. It logs a warning and records an
 * `addressConflict` Event on the Services with that address, at most once a minute per address, and it keeps statistics
 * for the metrics and the admin API. The conflict detector decides what is a conflict. No packet is ever sent in
 * response to one.
 */
import { buildConflictAnnotations, formatConflict } from '../../../advice/conflict-event.ts'
import type { Conflict } from '../../../l2/responder.ts'
import { Sentinel } from '../../../l2/sentinel.ts'
import type { Clock } from '../../../lib/clock.ts'
import { formatIp, parseIp } from '../../../lib/ip.ts'
import type { Log } from '../../../lib/log.ts'
import type { EventWrite } from '../../../lib/object.ts'
import type { Planned } from '../planned.ts'

export type ConflictsOptions = Readonly<{
  node: string
  clock: Clock
  log: Log
  /** Returns whether a MAC address belongs to a speaker in the memberlist. */
  isMember(mac: string): boolean
}>

/** An address conflict as shown by the admin API. Times are in ISO 8601 format. */
export type ConflictDocument = Readonly<{
  ip: string
  mac: string
  interface: string
  since: string
  lastSeen: string
  /** Number of frames that were classified as conflicts. */
  frames: number
}>

/** Address conflict statistics for the metrics and the admin API. */
export interface ConflictReadings {
  /** Returns the address conflicts seen in the last minute. */
  active(): Iterable<ConflictDocument>
  /**
   * Returns the number of conflicting frames from other hosts for each announced address, counted since this node
   * started announcing it.
   */
  counts(): Iterable<readonly [ip: string, frames: number]>
}

export const NO_CONFLICTS: ConflictReadings = { active: () => [], counts: () => [] }

const SAY_EVERY_MS = 60_000

/** Logs address conflicts with other hosts and records Events for them, rate-limited per address. */
export class Conflicts implements ConflictReadings {
  readonly #options: ConflictsOptions
  readonly #sentinel: Sentinel
  /** Services that this node announces, by key. */
  readonly #planned = new Map<string, Planned>()
  /**
   * For each address, the number of announced Services that use it and the time at which a conflict was last reported.
   */
  readonly #addresses = new Map<string, { services: number; saidMs: number }>()
  #isExplained: (mac: string) => boolean = () => false
  #tellEvent: ((event: EventWrite) => void) | null = null

  constructor(options: ConflictsOptions) {
    this.#options = options
    this.#sentinel = new Sentinel({ isMember: (mac) => options.isMember(mac) })
  }

  /** Sets the listener that receives Events about Services. Conflicts are logged whether or not it is set. */
  onEvent(listener: (event: EventWrite) => void): void {
    this.#tellEvent = listener
  }

  /**
   * Suppresses conflict reports for the MAC addresses that match the predicate; their frames are still counted. It is
   * meant for Nodes and proxy ARP routers, which another component reports.
   */
  leaveUnsaid(isExplained: (mac: string) => boolean): void {
    this.#isExplained = isExplained
  }

  /** Updates the set of announced addresses from a Service's plan. */
  planned(planned: Planned): void {
    const before = this.#planned.get(planned.key)
    if (planned.l2?.announce)
      this.#planned.set(planned.key, { ...planned, bgp: null }) // BGP routes are not needed here.
    else this.#planned.delete(planned.key)
    for (const ip of addressesOf(planned)) this.#count(ip, 1)
    for (const ip of before ? addressesOf(before) : []) this.#count(ip, -1)
  }

  /** Records a frame in which another host claims an address that this node announces. */
  seen(conflict: Conflict): void {
    const nowMs = this.#options.clock.monotonicMs()
    if (this.#sentinel.seen(conflict, nowMs) !== 'report') return
    const address = this.#addresses.get(conflict.ip)
    if (!address || nowMs - address.saidMs < SAY_EVERY_MS || this.#isExplained(conflict.mac)) return
    address.saidMs = nowMs
    this.#say(conflict)
  }

  *active(): Generator<ConflictDocument> {
    const { clock } = this.#options
    const nowMs = clock.monotonicMs()
    const wallMs = clock.wallMs() - nowMs
    const text = (ms: number) => new Date(wallMs + ms).toISOString()
    for (const { ip, mac, link, sinceMs, lastMs, count } of this.#sentinel.active(nowMs)) {
      yield { ip, mac, interface: link, since: text(sinceMs), lastSeen: text(lastMs), frames: count }
    }
  }

  counts(): Iterable<readonly [ip: string, frames: number]> {
    return this.#sentinel.counts()
  }

  #count(ip: string, by: 1 | -1): void {
    const address = this.#addresses.get(ip) ?? { services: 0, saidMs: Number.NEGATIVE_INFINITY }
    address.services += by
    if (address.services > 0) {
      this.#addresses.set(ip, address)
      this.#sentinel.owned(ip)
    } else {
      this.#addresses.delete(ip)
      this.#sentinel.released(ip)
    }
  }

  #say({ ip, mac, link }: Conflict): void {
    const { node, log } = this.#options
    const holders = [...this.#planned.values()].filter((planned) => addressesOf(planned).includes(ip))
    const services = holders.map(({ key }) => key)
    const conflict = { address: ip, mac, interface: link, node }
    const [message, annotations] = [formatConflict(conflict), buildConflictAnnotations(conflict)]
    log.warn(message, { event: 'addressConflict', ips: [ip], mac, interface: link, services })
    for (const { key, uid } of holders) {
      const [namespace = '', name = ''] = key.split('/')
      const object = { kind: 'Service', namespace, name }
      this.#tellEvent?.({
        object,
        type: 'Warning',
        reason: 'addressConflict',
        message,
        annotations,
        ...(uid === '' ? {} : { uid }),
      })
    }
  }
}

/** Returns the addresses that the plan announces on Layer 2, in canonical form. */
function addressesOf({ l2 }: Planned): string[] {
  return l2?.announce ? l2.claims.map(({ ip }) => canonical(ip)) : []
}

function canonical(ip: string): string {
  const parsed = parseIp(ip)
  return parsed ? formatIp(parsed) : ip
}
