// SPDX-License-Identifier: Apache-2.0
/**
 * Reports that another station uses an address that this node announces: by a log line, and by the Event
 * `addressConflict` on the Services with that address, once a minute for each address. Also keeps what metrics and
 * documents read. The sentinel decides what is a conflict, and nothing is ever sent because of one.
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
  /** Whether a MAC address is one of a speaker of our ring. */
  isMember(mac: string): boolean
}>

/** A conflict, for people: times are ISO 8601. */
export type ConflictDocument = Readonly<{
  ip: string
  mac: string
  interface: string
  since: string
  lastSeen: string
  /** Number of frames that counted. */
  frames: number
}>

/** What metrics and documents read about conflicts. */
export interface ConflictReadings {
  /** The conflicts of the last minute. */
  active(): Iterable<ConflictDocument>
  /** For each address that this node announces: the frames of other stations that have counted since then. */
  counts(): Iterable<readonly [ip: string, frames: number]>
}

export const NO_CONFLICTS: ConflictReadings = { active: () => [], counts: () => [] }

const SAY_EVERY_MS = 60_000

export class Conflicts implements ConflictReadings {
  readonly #options: ConflictsOptions
  readonly #sentinel: Sentinel
  /** Services that this node announces. */
  readonly #planned = new Map<string, Planned>()
  /** By address: how many of these Services have it, and when a conflict about it was last reported. */
  readonly #addresses = new Map<string, { services: number; saidMs: number }>()
  #isExplained: (mac: string) => boolean = () => false
  #tellEvent: ((event: EventWrite) => void) | null = null

  constructor(options: ConflictsOptions) {
    this.#options = options
    this.#sentinel = new Sentinel({ isMember: (mac) => options.isMember(mac) })
  }

  /** The listener gets the Events about Services. Conflicts are logged with or without it. */
  onEvent(listener: (event: EventWrite) => void): void {
    this.#tellEvent = listener
  }

  /** The frames of these stations are counted, and somebody else says who they are: Nodes, and routers with proxy ARP. */
  leaveUnsaid(isExplained: (mac: string) => boolean): void {
    this.#isExplained = isExplained
  }

  /** Takes a Service after it was planned. */
  planned(planned: Planned): void {
    const before = this.#planned.get(planned.key)
    if (planned.l2?.announce)
      this.#planned.set(planned.key, { ...planned, bgp: null }) // routes are not needed here
    else this.#planned.delete(planned.key)
    for (const ip of addressesOf(planned)) this.#count(ip, 1)
    for (const ip of before ? addressesOf(before) : []) this.#count(ip, -1)
  }

  /** Takes a frame in which another station claims one of our addresses. */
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

/** The announced addresses, in canonical text. */
function addressesOf({ l2 }: Planned): string[] {
  return l2?.announce ? l2.claims.map(({ ip }) => canonical(ip)) : []
}

function canonical(ip: string): string {
  const parsed = parseIp(ip)
  return parsed ? formatIp(parsed) : ip
}
