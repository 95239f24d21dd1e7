// SPDX-License-Identifier: Apache-2.0
/** Tracks the addresses that this speaker probes with ARP/NDP, with their Services and latest probe results. */
import type { Duty } from '../../../plan/asker.ts'
import type { LookVerdict } from './verdict.ts'

/**
 * A probed address with its Services and latest result. The object is replaced when the address's owner or interfaces
 * change.
 */
export type AskedAddress = Duty & {
  /** UID of each Service that has the address, by Service key. */
  readonly services: Map<string, string>
  verdict: LookVerdict
  /** Monotonic time of the last Event about a failed probe of this address. */
  saidMs: number
}

/** Holds the state of each address that this speaker probes. */
export class AskedAddresses {
  readonly #addresses = new Map<string, AskedAddress>()
  /** Probed addresses by Service key. */
  readonly #ips = new Map<string, readonly string[]>()

  get(ip: string): AskedAddress | undefined {
    return this.#addresses.get(ip)
  }

  values(): Iterable<AskedAddress> {
    return this.#addresses.values()
  }

  /** Replaces the probe targets of a Service. Returns the addresses that were added, moved or removed. */
  set(key: string, uid: string, duties: readonly Duty[]): readonly string[] {
    const ips = duties.map(({ ip }) => ip)
    const changed: string[] = []
    for (const ip of this.#ips.get(key) ?? []) {
      const services = ips.includes(ip) ? undefined : this.#addresses.get(ip)?.services
      if (services?.delete(key) && services.size === 0 && this.#addresses.delete(ip)) changed.push(ip)
    }
    for (const duty of duties) {
      const known = this.#addresses.get(duty.ip)
      const services = (known?.services ?? new Map<string, string>()).set(key, uid)
      if (known?.owner === duty.owner && String(known.interfaces) === String(duty.interfaces)) continue
      this.#addresses.set(duty.ip, { ...duty, services, verdict: 'unchecked', saidMs: Number.NEGATIVE_INFINITY })
      changed.push(duty.ip)
    }
    if (ips.length > 0) this.#ips.set(key, ips)
    else this.#ips.delete(key)
    return changed
  }
}
