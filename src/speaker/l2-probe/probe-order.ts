// SPDX-License-Identifier: Apache-2.0
/** Orders the addresses to probe: new and moved addresses first, then alternately failed and healthy ones. */
import { FairQueue } from '../../lib/fair-share.ts'

/** Interval between two probes of an address, by its last result. The rate limit may lengthen it. */
const REPROBE_INTERVAL_MS = { failed: 10_000, healthy: 30_000 } as const
/**
 * Maximum number of consecutive probes of new addresses before a periodic probe runs, so that one tenant's churn cannot
 * starve the periodic probes.
 */
export const MAX_CONSECUTIVE_NEW_TARGETS = 9

type Lane = keyof typeof REPROBE_INTERVAL_MS

/** Decides which address the L2 prober probes next. */
export class ProbeOrder {
  /** Due time by address. All addresses of a lane have the same interval, so insertion order is due order. */
  readonly #lanes = { failed: new Map<string, number>(), healthy: new Map<string, number>() }
  /** New and moved addresses, which are due immediately. Their namespaces are served round-robin. */
  readonly #newTargets = new FairQueue<string>()
  /** Namespace of each address in `#newTargets`. */
  readonly #namespaces = new Map<string, string>()
  #consecutiveNew = 0
  #lastWasFailed = false

  /** Appends a new or moved address to the probe queue of its namespace. */
  addNew(ip: string, namespace: string): void {
    this.delete(ip)
    this.#namespaces.set(ip, namespace)
    this.#newTargets.add(namespace, ip)
  }

  /** Schedules the next periodic probe of an address in the given lane. */
  add(ip: string, lane: Lane, nowMs: number): void {
    this.delete(ip)
    this.#lanes[lane].set(ip, nowMs + REPROBE_INTERVAL_MS[lane])
  }

  delete(ip: string): void {
    for (const lane of Object.values(this.#lanes)) lane.delete(ip)
    this.#newTargets.delete(this.#namespaces.get(ip) ?? '', ip)
    this.#namespaces.delete(ip)
  }

  /**
   * Removes and returns the next address that is due for a probe, or null if there is none. Skips healthy addresses
   * unless `includeHealthy` is set.
   */
  take(nowMs: number, includeHealthy: boolean): string | null {
    const mayRepeat = this.#newTargets.isEmpty || this.#consecutiveNew >= MAX_CONSECUTIVE_NEW_TARGETS
    const repeated = mayRepeat ? this.#takeDue(nowMs, includeHealthy) : null
    const ip = repeated ?? this.#newTargets.take() ?? null
    this.#consecutiveNew = ip === repeated ? 0 : this.#consecutiveNew + 1
    if (ip !== null) this.#namespaces.delete(ip)
    return ip
  }

  #takeDue(nowMs: number, includeHealthy: boolean): string | null {
    for (const lane of this.#lastWasFailed ? (['healthy', 'failed'] as const) : (['failed', 'healthy'] as const)) {
      const [first] = this.#lanes[lane].keys()
      if (first === undefined || this.#getDueMs(lane) > nowMs || (lane === 'healthy' && !includeHealthy)) continue
      this.#lanes[lane].delete(first)
      this.#lastWasFailed = lane === 'failed'
      return first
    }
    return null
  }

  /** The time at which the next address is due for a probe; infinity if the queue is empty. */
  get dueMs(): number {
    return this.#newTargets.isEmpty ? Math.min(this.#getDueMs('failed'), this.#getDueMs('healthy')) : 0
  }

  #getDueMs(lane: Lane): number {
    const [dueMs = Number.POSITIVE_INFINITY] = this.#lanes[lane].values()
    return dueMs
  }
}
