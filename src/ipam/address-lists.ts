// SPDX-License-Identifier: Apache-2.0
/** A list of addresses for each Service, which can be searched by address, too. Addresses are canonical text. */
import { formatIp, parseIp } from '../lib/ip.ts'

/** `added`: addresses that no Service had before; `removed`: those that no Service has any more. */
type ListChange = Readonly<{ added: readonly string[]; removed: readonly string[] }>

const NO_CHANGE: ListChange = { added: [], removed: [] }

export class AddressLists {
  readonly #byService = new Map<string, readonly string[]>()
  readonly #byAddress = new Map<string, Set<string>>()

  /** All addresses, each once. */
  addresses(): Iterable<string> {
    return this.#byAddress.keys()
  }

  /** The Service that has had the address for the longest time, apart from `except`. */
  first(address: string, except: string): string | undefined {
    return this.#byAddress
      .get(address)
      ?.values()
      .find((service) => service !== except)
  }

  /** All Services that have the address. */
  all(address: string): readonly string[] {
    return [...(this.#byAddress.get(address) ?? [])]
  }

  /** The list of a Service. */
  get(service: string): readonly string[] {
    return this.#byService.get(service) ?? []
  }

  has(service: string, address: string): boolean {
    return this.#byAddress.get(address)?.has(service) ?? false
  }

  /** Replaces the list of a Service. */
  set(service: string, addresses: readonly string[]): ListChange {
    const before = this.#byService.get(service) ?? []
    if (before.length + addresses.length === 0) return NO_CHANGE
    if (addresses.length === 0) this.#byService.delete(service)
    else this.#byService.set(service, addresses)
    const added = addresses.filter((address) => !this.#byAddress.has(address))
    for (const address of addresses) {
      this.#byAddress.set(address, (this.#byAddress.get(address) ?? new Set<string>()).add(service))
    }
    const left = before.filter((address) => !addresses.includes(address))
    for (const address of left) this.#byAddress.get(address)?.delete(service)
    const removed = left.filter((address) => this.#byAddress.get(address)?.size === 0)
    for (const address of removed) this.#byAddress.delete(address)
    return { added, removed }
  }
}

/** The valid addresses among these texts, in canonical form and each once. */
export function addressesIn(texts: readonly string[]): readonly string[] {
  return [...new Set(texts.flatMap((text) => parseIp(text) ?? []).map(formatIp))]
}

/** The same for the addresses in the status of a Service. */
export function addressesOf({
  ingress,
}: Readonly<{ ingress: readonly Readonly<{ ip: string }>[] }>): readonly string[] {
  return addressesIn(ingress.map(({ ip }) => ip))
}
