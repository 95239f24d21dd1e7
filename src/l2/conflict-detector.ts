// SPDX-License-Identifier: Apache-2.0
/**
 * Address conflict detection (RFC 5227 §2.4): detects that another host uses an address that this node announces. The
 * detector never causes any frames to be sent, because two hosts that both defend an address flood the network.
 *
 * The previous owner of an address may briefly keep sending after a failover. A conflict must therefore persist for
 * more than 2 s while this node owns the address. For the same reason, frames from memberlist members are always
 * ignored. All other hosts are treated as one, because an attacker can use a different MAC address in each frame.
 */
import type { L2AddressConflict } from './responder.ts'

/**
 * Result of observing an ARP or NDP frame in which another host uses an address:
 * - `ignored`: this node does not own the address, or the sender is a memberlist member.
 * - `noted`: the conflict is too recent or was reported recently.
 * - `report`: the caller should report the conflict.
 */
export type ConflictDetectionResult = 'ignored' | 'noted' | 'report'

/**
 * An ongoing layer 2 address conflict with another host. The MAC address is that of the last conflicting frame, and the
 * times are those that the caller passed with the observed frames.
 */
export type ActiveConflict = L2AddressConflict & Readonly<{ sinceMs: number; lastMs: number; count: number }>

/** Conflict state of one owned address. `conflict` is null if no other host has used the address. */
type ConflictRecord = {
  conflict: L2AddressConflict | null
  sinceMs: number
  lastMs: number
  count: number
  reportedMs: number
}

const MIN_CONFLICT_DURATION_MS = 2000
const REPORT_INTERVAL_MS = 60_000
const ACTIVE_WINDOW_MS = 60_000
/** Time after which an earlier conflicting frame is forgotten. Two frames within this time make a conflict. */
const CONFLICT_EXPIRY_MS = 3_600_000

export class AddressConflictDetector {
  readonly #isMember: (mac: string) => boolean
  /** The addresses that this node owns, in canonical form. */
  readonly #owned = new Map<string, ConflictRecord>()

  constructor(options: Readonly<{ isMember(mac: string): boolean }>) {
    this.#isMember = (mac) => options.isMember(mac)
  }

  /** Starts conflict detection for an address in canonical form. Does nothing if the address is already tracked. */
  track(ip: string): void {
    if (this.#owned.has(ip)) return
    this.#owned.set(ip, {
      conflict: null,
      sinceMs: 0,
      lastMs: Number.NEGATIVE_INFINITY,
      count: 0,
      reportedMs: Number.NEGATIVE_INFINITY,
    })
  }

  /** Stops conflict detection for an address and discards its counter. */
  untrack(ip: string): void {
    this.#owned.delete(ip)
  }

  /**
   * Records a frame in which another host uses an address. The frame is ignored if the address is not tracked or the
   * sender is a cluster member. A conflict is reported once its frames span more than MIN_CONFLICT_DURATION_MS, and
   * then at most once a minute per address.
   */
  observe(conflict: L2AddressConflict, nowMs: number): ConflictDetectionResult {
    const record = this.#owned.get(conflict.ip)
    if (!record || this.#isMember(conflict.mac)) return 'ignored'

    const isNewConflict = nowMs - record.lastMs > CONFLICT_EXPIRY_MS
    if (isNewConflict) record.sinceMs = nowMs
    record.conflict = conflict
    record.lastMs = nowMs

    const isConfirmed = nowMs - record.sinceMs > MIN_CONFLICT_DURATION_MS
    if (!isConfirmed) return 'noted'
    record.count++

    const wasReportedRecently = nowMs - record.reportedMs < REPORT_INTERVAL_MS
    if (wasReportedRecently) return 'noted'

    record.reportedMs = nowMs
    return 'report'
  }

  /** Yields the conflicts observed within the last minute. */
  *listActive(nowMs: number): Generator<ActiveConflict> {
    for (const { conflict, sinceMs, lastMs, count } of this.#owned.values()) {
      const isConfirmed = lastMs - sinceMs > MIN_CONFLICT_DURATION_MS
      if (conflict && isConfirmed && nowMs - lastMs <= ACTIVE_WINDOW_MS) yield { ...conflict, sinceMs, lastMs, count }
    }
  }

  /** Yields each tracked address with its number of conflicting frames, excluding those of a conflict's first 2 s. */
  *listCounts(): Generator<[ip: string, frames: number]> {
    for (const [ip, { count }] of this.#owned) yield [ip, count]
  }
}
