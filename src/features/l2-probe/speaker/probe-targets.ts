// SPDX-License-Identifier: Apache-2.0
/** Tracks the addresses that this speaker probes with ARP/NDP, with their Services and latest probe results. */
import type { L2ProbeTarget } from '../plan.ts'
import type { L2ProbeOutcome } from './classify-replies.ts'

/**
 * An address that is verified with ARP/NDP probes, with its Services and its latest result. The object is replaced when
 * the address's announcing node or interfaces change.
 */
export type ProbeTargetState = L2ProbeTarget & {
  /** UID of each Service that has the address, by Service key. */
  readonly services: Map<string, string>
  result: L2ProbeOutcome
  /** Whether a probe has failed, and further ones are being sent to confirm that. */
  isSuspected: boolean
  /** Monotonic time of the last Event about a failed probe of this address. */
  lastEventMs: number
}

/** Holds the state of each Service address that this speaker verifies with ARP/NDP probes. */
export class ProbeTargetTable {
  readonly #addresses = new Map<string, ProbeTargetState>()
  /** Probed addresses by Service key. */
  readonly #ips = new Map<string, readonly string[]>()

  get(ip: string): ProbeTargetState | undefined {
    return this.#addresses.get(ip)
  }

  values(): Iterable<ProbeTargetState> {
    return this.#addresses.values()
  }

  /** Replaces the probe targets of a Service. Returns the addresses that were added, moved or removed. */
  set(key: string, uid: string, targets: readonly L2ProbeTarget[]): readonly string[] {
    const ips = targets.map(({ ip }) => ip)
    const changed: string[] = []

    // An address that the Service has lost is removed, unless other Services share it.
    for (const ip of this.#ips.get(key) ?? []) {
      const services = this.#addresses.get(ip)?.services
      if (ips.includes(ip) || !services?.has(key)) continue

      services.delete(key)
      if (services.size === 0) {
        this.#addresses.delete(ip)
        changed.push(ip)
      }
    }

    for (const target of targets) {
      const existing = this.#addresses.get(target.ip)
      const services = existing?.services ?? new Map<string, string>()
      services.set(key, uid)

      // An address keeps its result while the same node announces it on the same interfaces ('all' or a list of names).
      const isUnchanged = existing?.owner === target.owner && String(existing.interfaces) === String(target.interfaces)
      if (isUnchanged) continue

      this.#addresses.set(target.ip, {
        ...target,
        services,
        result: 'pending',
        isSuspected: false,
        lastEventMs: Number.NEGATIVE_INFINITY,
      })
      changed.push(target.ip)
    }

    if (ips.length > 0) this.#ips.set(key, ips)
    else this.#ips.delete(key)
    return changed
  }
}
