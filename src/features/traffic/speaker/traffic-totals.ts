// SPDX-License-Identifier: Apache-2.0
/** Adds up the kernel's counters of each port to totals per Service that never decrease. */

import { TimeSlicer } from '../../../lib/time-slicer.ts'
import type { IpFamily } from '../../../net/ip.ts'
import { TRAFFIC_COUNTERS, type TrafficKey, type TrafficReading } from '../../../nftables-agent/traffic-protocol.ts'

/** The totals of the Service `namespace/name` on this node. docs/reference/metrics.md defines what is counted. */
export type ServiceTraffic = Readonly<MutableTraffic>
type MutableTraffic = { service: string } & Record<(typeof TRAFFIC_COUNTERS)[number], number>

export type TrafficTotalsOptions = Readonly<{
  /** Replaces the ports that the kernel counts for an owner. Its name starts with the key of a Service. */
  setEntries(owner: string, keys: readonly TrafficKey[]): void
  /** Called when a port has moved to another Service. Its traffic goes to the former Service until the next read. */
  onPortMoved(): void
}>

/** Ports that a Service no longer has. They stay in the kernel under the name `owner` until their last read. */
type Release = Readonly<{ owner: string; keys: readonly TrafficKey[] }>

/** While the counters cannot be read, the oldest releases beyond this number lose their unread traffic. */
export const MAX_PENDING_RELEASES = 10_000

/**
 * Tracks which Service has which port, and credits it with the increase of the port's counters between two reads. If an
 * increase is in doubt, it is left out, so that no packet is counted twice.
 */
export class TrafficTotals {
  readonly #options: TrafficTotalsOptions
  readonly #keysByService = new Map<string, readonly TrafficKey[]>()
  /**
   * The Services that list each port. A port has several Services only while it moves, and the first one then keeps
   * the port's traffic.
   */
  readonly #servicesByKey = new Map<TrafficKey, readonly string[]>()
  /** The Services that are credited with the next increase of ports that they no longer have. */
  readonly #formerServices = new Map<TrafficKey, string>()
  readonly #releases = new Set<Release>()
  #releaseCount = 0
  readonly #slicer = new TimeSlicer()
  readonly #totals = new Map<string, MutableTraffic>()
  /** The nonzero counters of the last read. */
  #lastValues = new Map<TrafficKey, readonly number[]>()
  #lastTableHandles: Readonly<Record<IpFamily, number>> | null = null

  constructor(options: TrafficTotalsOptions) {
    this.#options = options
  }

  /** Returns the live totals of the Services that have had traffic. */
  list(): IteratorObject<ServiceTraffic> {
    return this.#totals.values()
  }

  /** Replaces the ports of a Service. `keys` has no duplicates. The cost does not depend on the number of Services. */
  setPorts(service: string, keys: readonly TrafficKey[]): void {
    const before = this.#keysByService.get(service) ?? []
    if (before.length === keys.length && before.every((key, index) => key === keys[index])) return

    this.#keysByService.set(service, keys)
    const removed = [...new Set(before).difference(new Set(keys))]
    const added = [...new Set(keys).difference(new Set(before))]

    if (removed.length > 0) this.#release(service, removed)
    for (const key of added) {
      const others = this.#servicesByKey.get(key) ?? []
      this.#servicesByKey.set(key, others.concat(service))
    }
    this.#options.setEntries(service, keys)

    if ([...removed, ...added].some((key) => this.#hasMoved(key))) this.#options.onPortMoved()
  }

  /** Forgets a Service and its totals. */
  deleteService(service: string): void {
    this.setPorts(service, [])
    this.#keysByService.delete(service)
    this.#totals.delete(service)
  }

  /** Call this when a read is requested. Returns the function that must receive its result, if it succeeds. */
  beginRead(): (reading: Extract<TrafficReading, { ok: true }>) => Promise<void> {
    // Only the ports that were released before the read have their final counts in it.
    const releases = [...this.#releases]

    return async ({ ports, tableHandles }) => {
      const lastValues = new Map<TrafficKey, readonly number[]>()
      for (const { key, family, values, isNew } of ports) {
        // On the first read, or if the table has replaced one that had entries, its current values become the baseline.
        // Such a table may come from an earlier speaker or from a saved ruleset, and then holds traffic that was already
        // reported. The handle identifies a table, and is 0 if there are no entries.
        const lastHandle = this.#lastTableHandles?.[family]
        const isSameTable = lastHandle === tableHandles[family]
        const hadNoEntries = lastHandle === 0
        const baseline = isSameTable || hadNoEntries ? this.#lastValues.get(key) : values

        const increases = values.map((value, index) => {
          const startValue = isNew[index] ? 0 : (baseline?.[index] ?? 0)
          return Math.max(0, value - startValue)
        })

        this.#credit(key, increases)
        lastValues.set(key, values)
        if (this.#slicer.isExhausted) await this.#slicer.waitForNextSlice()
      }

      this.#lastValues = lastValues
      this.#lastTableHandles = tableHandles

      for (const release of releases) {
        this.#finishRelease(release)
        if (this.#slicer.isExhausted) await this.#slicer.waitForNextSlice()
      }
    }
  }

  #hasMoved(key: TrafficKey): boolean {
    const former = this.#formerServices.get(key)
    const current = this.#servicesByKey.get(key)?.[0]
    return former !== undefined && current !== undefined && former !== current
  }

  /**
   * Takes ports away from a Service. Their counters may still hold unread traffic of that Service, so they stay in the
   * kernel under a temporary owner until the next read.
   */
  #release(service: string, keys: readonly TrafficKey[]): void {
    // The unread traffic of a port belongs to the Service only if it is the port's first Service, and no earlier
    // release of the port is pending.
    const credited = keys.filter(
      (key) => this.#servicesByKey.get(key)?.[0] === service && !this.#formerServices.has(key),
    )

    for (const key of keys) {
      const others = this.#servicesByKey.get(key)?.filter((other) => other !== service) ?? []
      if (others.length > 0) this.#servicesByKey.set(key, others)
      else this.#servicesByKey.delete(key)
    }

    if (credited.length === 0) return
    for (const key of credited) this.#formerServices.set(key, service)

    this.#releaseCount++
    const release = { owner: `${service} release ${this.#releaseCount}`, keys: credited }
    this.#releases.add(release)
    this.#options.setEntries(release.owner, credited)

    if (this.#releases.size > MAX_PENDING_RELEASES) {
      const [oldest] = this.#releases
      if (oldest) this.#finishRelease(oldest)
    }
  }

  #finishRelease(release: Release): void {
    if (!this.#releases.has(release)) return

    this.#releases.delete(release)

    for (const key of release.keys) this.#formerServices.delete(key)
    this.#options.setEntries(release.owner, [])
  }

  /** Adds the increases of a port's counters to its Service, or to its former Service while a release is pending. */
  #credit(key: TrafficKey, increases: readonly number[]): void {
    const service = this.#formerServices.get(key) ?? this.#servicesByKey.get(key)?.[0]
    if (service === undefined) return

    const isDeleted = !this.#keysByService.has(service)
    if (isDeleted || increases.every((value) => value === 0)) return

    const totals = this.#totals.getOrInsertComputed(service, () => ({
      service,
      packetsIn: 0,
      packetsOut: 0,
      bytesIn: 0,
      bytesOut: 0,
      connections: 0,
    }))

    for (const [index, name] of TRAFFIC_COUNTERS.entries()) totals[name] += increases[index] ?? 0
  }
}
