// SPDX-License-Identifier: Apache-2.0
/**
 * Orders the Service addresses that a speaker verifies with ARP/NDP probes: new and moved addresses first, then
 * alternately failed and healthy ones.
 */

/**
 * Interval between two ARP/NDP probes of an announced address, depending on the result of the last probe. The rate
 * limit may lengthen it. In a small cluster, a new fault must be confirmed and reported within 30 s.
 */
const REPROBE_INTERVAL_MS = { failed: 10_000, healthy: 20_000 } as const
/**
 * Maximum number of consecutive ARP/NDP probes of new Service addresses before a periodic probe runs, so that frequent
 * changes cannot starve the periodic probes.
 */
export const MAX_CONSECUTIVE_NEW_TARGETS = 9

type Lane = keyof typeof REPROBE_INTERVAL_MS

/** Decides which announced Layer 2 address the speaker verifies next with an ARP/NDP probe. */
export class NextProbeTargetSelector {
  /** Due time by address. All addresses of a lane have the same interval, so insertion order is due order. */
  readonly #lanes = { failed: new Map<string, number>(), healthy: new Map<string, number>() }
  /**
   * Service addresses that are new or have moved to another node, and are therefore due for an ARP/NDP probe
   * immediately.
   */
  readonly #newTargets = new Set<string>()
  #consecutiveNew = 0
  #lastWasFailed = false

  /** Appends a Service address that is new or has moved to another node to the ARP/NDP probe queue. */
  addNew(ip: string): void {
    this.delete(ip)
    this.#newTargets.add(ip)
  }

  /** Schedules the next periodic probe of an address in the given lane. */
  add(ip: string, lane: Lane, nowMs: number): void {
    this.delete(ip)
    this.#lanes[lane].set(ip, nowMs + REPROBE_INTERVAL_MS[lane])
  }

  delete(ip: string): void {
    for (const lane of Object.values(this.#lanes)) lane.delete(ip)
    this.#newTargets.delete(ip)
  }

  /**
   * Removes and returns the next address that is due for a probe, or null if there is none. Skips healthy addresses
   * unless `includeHealthy` is set.
   */
  take(nowMs: number, includeHealthy: boolean): string | null {
    // New addresses go first, until too many in a row have delayed the periodic probes.
    const isPeriodicTurn = this.#newTargets.size === 0 || this.#consecutiveNew >= MAX_CONSECUTIVE_NEW_TARGETS
    const periodic = isPeriodicTurn ? this.#takeDue(nowMs, includeHealthy) : null
    if (periodic !== null) {
      this.#consecutiveNew = 0
      return periodic
    }

    const [firstNew] = this.#newTargets
    if (firstNew === undefined) {
      this.#consecutiveNew = 0
      return null
    }

    this.#consecutiveNew++
    this.#newTargets.delete(firstNew)
    return firstNew
  }

  /** Takes an address whose periodic probe is due. The two lanes take turns, so that neither can starve the other. */
  #takeDue(nowMs: number, includeHealthy: boolean): string | null {
    const lanes: readonly Lane[] = this.#lastWasFailed ? ['healthy', 'failed'] : ['failed', 'healthy']
    for (const lane of lanes) {
      if (lane === 'healthy' && !includeHealthy) continue

      const [first] = this.#lanes[lane].keys()
      if (first === undefined || this.#getDueMs(lane) > nowMs) continue

      this.#lanes[lane].delete(first)
      this.#lastWasFailed = lane === 'failed'
      return first
    }

    return null
  }

  /** The time at which the next address is due for a probe; infinity if the queue is empty. */
  get dueMs(): number {
    return this.#newTargets.size === 0 ? Math.min(this.#getDueMs('failed'), this.#getDueMs('healthy')) : 0
  }

  #getDueMs(lane: Lane): number {
    const [dueMs = Number.POSITIVE_INFINITY] = this.#lanes[lane].values()
    return dueMs
  }
}
