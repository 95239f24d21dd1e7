// SPDX-License-Identifier: Apache-2.0
/**
 * Reports when another host uses an address that this node announces. It logs a warning and records an
 * `addressConflict` Event on the Services with that address, at most once a minute per address, and it keeps statistics
 * for the metrics and the admin API. The conflict detector decides what is a conflict. An address is never
 * defended.
 */
import { buildConflictAnnotations, formatAddressConflict } from '../../findings/address-conflict-event.ts'
import { createFinding, type Finding } from '../../findings/finding.ts'
import { AddressConflictDetector } from '../../l2/conflict-detector.ts'
import type { L2AddressConflict } from '../../l2/responder.ts'
import { runInBackground } from '../../lib/background-task.ts'
import type { Clock } from '../../lib/clock.ts'
import type { EventWrite } from '../../lib/kube-object.ts'
import { Listeners } from '../../lib/listeners.ts'
import type { Log } from '../../lib/log.ts'
import { formatIp, parseIp } from '../../net/ip.ts'
import type { PlannedService } from '../announce-decision-observer.ts'

export type AddressConflictReporterOptions = Readonly<{
  node: string
  clock: Clock
  log: Log
  /** Returns whether a MAC address belongs to a speaker in the memberlist. */
  isMember(mac: string): boolean
  /** Returns `SpeakerList.isMigrating`. During a migration, a claim is only a note. */
  isMigrating?(): boolean
}>

/** An address conflict as shown by the admin API. Times are in ISO 8601 format. */
export type AddressConflictStatus = Readonly<{
  ip: string
  mac: string
  interface: string
  since: string
  lastSeen: string
  /** Number of frames that were classified as conflicts. */
  frames: number
}>

/** Address conflict statistics for the metrics and the admin API. */
export interface AddressConflictStats {
  /** Returns the address conflicts seen in the last minute. */
  active(): Iterable<AddressConflictStatus>
  /**
   * Returns the number of conflicting frames from other hosts for each announced address, counted since this node
   * started announcing it.
   */
  counts(): Iterable<readonly [ip: string, frames: number]>
}

export const NO_ADDRESS_CONFLICTS: AddressConflictStats = { active: () => [], counts: () => [] }

const REPORT_INTERVAL_MS = 60_000

/** Logs address conflicts with other hosts and records Events for them, rate-limited per address. */
export class AddressConflictReporter implements AddressConflictStats {
  readonly #options: AddressConflictReporterOptions
  readonly #detector: AddressConflictDetector
  /** Services that this node announces, by key. */
  readonly #announced = new Map<string, PlannedService>()
  /**
   * For each address, the number of announced Services that use it and the time at which a conflict was last reported.
   */
  readonly #addresses = new Map<string, { services: number; lastReportedMs: number }>()
  #isSuppressed: (mac: string) => boolean = () => false
  #identify: ((conflict: L2AddressConflict) => Promise<void>) | undefined
  readonly #eventListeners = new Listeners<[event: EventWrite]>()
  #note: Readonly<{ mac: string; message: string; atMs: number }> | undefined
  readonly #noteListeners = new Listeners()

  constructor(options: AddressConflictReporterOptions) {
    this.#options = options
    this.#detector = new AddressConflictDetector({ isMember: (mac) => options.isMember(mac) })
  }

  /** Adds a listener that receives Events about Services. Conflicts are logged even without one. */
  onEvent(listener: (event: EventWrite) => void): void {
    this.#eventListeners.add(listener)
  }

  /** Adds a listener that is called when `refreshNotes` has a new note. */
  onNote(listener: () => void): void {
    this.#noteListeners.add(listener)
  }

  /**
   * Suppresses conflict reports for the MAC addresses that match the predicate; their frames are still counted. It is
   * meant for Nodes and proxy ARP routers, which another component reports. A report waits for `identify`, which may
   * change the result of the predicate.
   */
  suppressReports(
    isSuppressed: (mac: string) => boolean,
    identify?: (conflict: L2AddressConflict) => Promise<void>,
  ): void {
    this.#isSuppressed = isSuppressed
    this.#identify = identify
  }

  /** Updates the set of announced addresses from a Service's plan. */
  onPlanned(planned: PlannedService): void {
    const before = this.#announced.get(planned.key)

    // The BGP routes are not needed here, so they are not retained.
    if (planned.l2?.announce) this.#announced.set(planned.key, { ...planned, bgp: null })
    else this.#announced.delete(planned.key)

    // The new addresses are counted first, so that an address that is still announced keeps its statistics.
    for (const ip of listClaimedAddresses(planned)) this.#adjustRefCount(ip, 1)
    if (before) {
      for (const ip of listClaimedAddresses(before)) this.#adjustRefCount(ip, -1)
    }
  }

  /**
   * Records a frame in which another host claims an address that this node announces. The conflict is reported at most
   * once a minute per address, after the host has been identified (see `suppressReports`).
   */
  recordConflict(conflict: L2AddressConflict): void {
    // During a migration from MetalLB, the sender may be one of MetalLB's speakers. The frame is then not passed to the
    // conflict detector, because the detector's counts would fire an alert.
    if (this.#options.isMigrating?.()) {
      this.noteClaim(conflict)
      return
    }

    const nowMs = this.#options.clock.monotonicMs()
    const verdict = this.#detector.observe(conflict, nowMs)
    if (verdict !== 'report') return

    const address = this.#addresses.get(conflict.ip)
    if (!address || nowMs - address.lastReportedMs < REPORT_INTERVAL_MS) return
    if (this.#isSuppressed(conflict.mac)) return
    address.lastReportedMs = nowMs

    if (!this.#identify) {
      this.#report(conflict)
      return
    }
    const reported = this.#identify(conflict).then(() => this.#report(conflict))
    runInBackground('identifying a conflicting host', reported)
  }

  /** Notes that an unknown MAC address claimed an address during a migration, at most once a minute. */
  noteClaim({ ip, mac, link }: L2AddressConflict): void {
    const { clock, log } = this.#options
    const atMs = clock.monotonicMs()
    const isRateLimited = this.#note !== undefined && atMs - this.#note.atMs < REPORT_INTERVAL_MS
    if (isRateLimited || this.#isKnown(mac)) return

    const message = `An unidentified host (${mac}) answered for ${ip} on interface ${link}. It may be a node of this cluster, because MetalLB's speakers publish no MAC addresses.`
    log.info(message, { event: 'unidentifiedResponder', ips: [ip], mac, interface: link })

    this.#note = { mac, message, atMs }
    this.#noteListeners.emit()
  }

  /**
   * Returns the finding for the last claim that `noteClaim` has recorded, if any. First discards that record if its
   * sender has been identified or the migration has ended.
   */
  refreshNotes(): readonly Finding[] {
    this.#discardObsoleteNote()
    return this.#note ? [createFinding('unidentifiedResponder', this.#note.message)] : []
  }

  #discardObsoleteNote(): void {
    if (!this.#note) return
    if (!this.#options.isMigrating?.() || this.#isKnown(this.#note.mac)) this.#note = undefined
  }

  *active(): Generator<AddressConflictStatus> {
    const { clock } = this.#options
    const nowMs = clock.monotonicMs()
    const wallOffsetMs = clock.wallMs() - nowMs
    const formatTime = (monotonicMs: number) => new Date(wallOffsetMs + monotonicMs).toISOString()

    for (const { ip, mac, link, sinceMs, lastMs, count } of this.#detector.listActive(nowMs)) {
      yield { ip, mac, interface: link, since: formatTime(sinceMs), lastSeen: formatTime(lastMs), frames: count }
    }
  }

  counts(): Iterable<readonly [ip: string, frames: number]> {
    return this.#detector.listCounts()
  }

  #isKnown(mac: string): boolean {
    return this.#options.isMember(mac) || this.#isSuppressed(mac)
  }

  /** Counts one more or one fewer Service for an address. Conflicts are detected while the count is above zero. */
  #adjustRefCount(ip: string, delta: 1 | -1): void {
    const address = this.#addresses.get(ip) ?? { services: 0, lastReportedMs: Number.NEGATIVE_INFINITY }
    address.services += delta

    if (address.services > 0) {
      this.#addresses.set(ip, address)
      this.#detector.track(ip)
    } else {
      this.#addresses.delete(ip)
      this.#detector.untrack(ip)
    }
  }

  /** Logs a conflict, and records an Event on each Service that has the address. */
  #report({ ip, mac, link }: L2AddressConflict): void {
    // While the host was being identified, it may have turned out to be a Node, or the address may have been withdrawn.
    if (this.#isSuppressed(mac) || !this.#addresses.has(ip)) return

    // MetalLB's speaker may have joined while the host was being identified.
    if (this.#options.isMigrating?.()) {
      this.noteClaim({ ip, mac, link })
      return
    }

    const { node, log } = this.#options
    const holders = [...this.#announced.values()].filter((planned) => listClaimedAddresses(planned).includes(ip))
    const services = holders.map(({ key }) => key)

    const conflict = { address: ip, mac, interface: link, node }
    const message = formatAddressConflict(conflict)
    const annotations = buildConflictAnnotations(conflict)
    log.warn(message, { event: 'addressConflict', ips: [ip], mac, interface: link, services })

    for (const { key, uid } of holders) {
      const [namespace = '', name = ''] = key.split('/')
      const object = { kind: 'Service', namespace, name }
      // A Service that was read from a file has no UID.
      const uidField = uid === '' ? {} : { uid }
      this.#eventListeners.emit({
        object,
        type: 'Warning',
        reason: 'addressConflict',
        message,
        annotations,
        ...uidField,
      })
    }
  }
}

/** Returns the addresses that the plan announces on Layer 2, in canonical form. */
function listClaimedAddresses({ l2 }: PlannedService): string[] {
  return l2?.announce ? l2.claims.map(({ ip }) => canonicalizeIp(ip)) : []
}

function canonicalizeIp(ip: string): string {
  const parsed = parseIp(ip)
  return parsed ? formatIp(parsed) : ip
}
