// SPDX-License-Identifier: Apache-2.0
/** The addresses that this speaker asks for, with their Services and the last verdict. */
import type { Duty } from '../../../plan/asker.ts'
import type { LookVerdict } from './verdict.ts'

/** An address that moves, or gets other interfaces, becomes a new object. */
export type AskedAddress = Duty & {
  /** The uid of each Service that has the address, by its key. */
  readonly services: Map<string, string>
  verdict: LookVerdict
  /** When an event last said what is wrong. */
  saidMs: number
}

export class AskedAddresses {
  readonly #addresses = new Map<string, AskedAddress>()
  /** By the key of a Service. */
  readonly #ips = new Map<string, readonly string[]>()

  get(ip: string): AskedAddress | undefined {
    return this.#addresses.get(ip)
  }

  values(): Iterable<AskedAddress> {
    return this.#addresses.values()
  }

  /** Replaces the duties for a Service. Returns the addresses that are new, have moved or are gone. */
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
