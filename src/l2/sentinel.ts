// SPDX-License-Identifier: Apache-2.0
/**
 * Address conflict detection (RFC 5227 §2.4): detects that another host uses an address that this node announces. It
 * never triggers any frames, because two hosts that both defend an address flood the network.
 *
 * A conflict must persist for more than 2 s while this node owns the address, because the previous owner may briefly
 * keep sending after a failover. Frames from memberlist members, which are such previous owners, are always ignored.
 * All other hosts are treated as one, because an attacker can use a different MAC address in each frame.
 */
import type { Conflict } from './responder.ts'

/**
 * Result of observing a conflicting frame. `ignored`: this node does not own the address, or the sender is a memberlist
 * member. `noted`: the conflict is too recent or was reported recently. `report`: the caller should report it.
 */
export type ConflictVerdict = 'ignored' | 'noted' | 'report'

/**
 * An ongoing address conflict. The MAC address is that of the last conflicting frame, and the times are those passed to
 * `seen`.
 */
export type ActiveConflict = Conflict & Readonly<{ sinceMs: number; lastMs: number; count: number }>

/** Conflict state of one owned address. `conflict` is null if no other host has used the address. */
type Claimed = { conflict: Conflict | null; sinceMs: number; lastMs: number; count: number; reportedMs: number }

const LASTS_MS = 2000
const REPORT_EVERY_MS = 60_000
const ACTIVE_MS = 60_000
/** Time after which an earlier conflicting frame is forgotten. Two frames within this time make a conflict. */
const FORGOTTEN_MS = 3_600_000

export class Sentinel {
  readonly #isMember: (mac: string) => boolean
  /** The addresses that this node owns, in canonical form. */
  readonly #owned = new Map<string, Claimed>()

  constructor(options: Readonly<{ isMember(mac: string): boolean }>) {
    this.#isMember = (mac) => options.isMember(mac)
  }

  /** Starts conflict detection for an address in canonical form. Does nothing if the address is already tracked. */
  owned(ip: string): void {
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
  released(ip: string): void {
    this.#owned.delete(ip)
  }

  /** Records a frame in which another host uses an address. Returns `report` at most once a minute per address. */
  seen(conflict: Conflict, nowMs: number): ConflictVerdict {
    const claimed = this.#owned.get(conflict.ip)
    if (!claimed || this.#isMember(conflict.mac)) return 'ignored'
    if (nowMs - claimed.lastMs > FORGOTTEN_MS) claimed.sinceMs = nowMs
    Object.assign(claimed, { conflict, lastMs: nowMs })
    if (nowMs - claimed.sinceMs <= LASTS_MS) return 'noted'
    claimed.count++
    if (nowMs - claimed.reportedMs < REPORT_EVERY_MS) return 'noted'
    claimed.reportedMs = nowMs
    return 'report'
  }

  /** Yields the conflicts observed within the last minute. */
  *active(nowMs: number): Generator<ActiveConflict> {
    for (const { conflict, sinceMs, lastMs, count } of this.#owned.values()) {
      if (conflict && count > 0 && nowMs - lastMs <= ACTIVE_MS) yield { ...conflict, sinceMs, lastMs, count }
    }
  }

  /** Yields each tracked address with its number of conflicting frames, excluding those of a conflict's first 2 s. */
  *counts(): Generator<[ip: string, frames: number]> {
    for (const [ip, { count }] of this.#owned) yield [ip, count]
  }
}
