// SPDX-License-Identifier: Apache-2.0
/**
 * Implements a bidirectional index between Services and their IP addresses. Addresses are strings in canonical form.
 */
import { formatIp, parseIp } from '../net/ip.ts'

/**
 * Effect of an index update: `added` lists addresses that no Service had before, and `removed` those that no Service
 * has any more.
 */
type AddressIndexChange = Readonly<{ added: readonly string[]; removed: readonly string[] }>

const NO_CHANGE: AddressIndexChange = { added: [], removed: [] }

/** Maps each Service key to a list of addresses, and each address back to the Services that have it. */
export class ServiceAddressIndex {
  readonly #byService = new Map<string, readonly string[]>()
  readonly #byAddress = new Map<string, Set<string>>()

  /** Returns all indexed addresses without duplicates. */
  listAddresses(): Iterable<string> {
    return this.#byAddress.keys()
  }

  /** Returns the key of the Service that has had the address longest, ignoring the Service `except`. */
  findFirstService(address: string, except: string): string | undefined {
    return this.#byAddress
      .get(address)
      ?.values()
      .find((service) => service !== except)
  }

  /** Returns the keys of all Services that have the address. */
  listServices(address: string): readonly string[] {
    return [...(this.#byAddress.get(address) ?? [])]
  }

  /** Returns the addresses of a Service, or an empty list if the Service is not indexed. */
  get(service: string): readonly string[] {
    return this.#byService.get(service) ?? []
  }

  has(service: string, address: string): boolean {
    return this.#byAddress.get(address)?.has(service) ?? false
  }

  /** Replaces the addresses of a Service. Returns the addresses that entered or left the index as a result. */
  set(service: string, addresses: readonly string[]): AddressIndexChange {
    const before = this.#byService.get(service) ?? []
    if (before.length === 0 && addresses.length === 0) return NO_CHANGE

    if (addresses.length === 0) this.#byService.delete(service)
    else this.#byService.set(service, addresses)

    const added = addresses.filter((address) => !this.#byAddress.has(address))
    for (const address of addresses) {
      const services = this.#byAddress.get(address) ?? new Set<string>()
      services.add(service)
      this.#byAddress.set(address, services)
    }

    const dropped = before.filter((address) => !addresses.includes(address))
    for (const address of dropped) this.#byAddress.get(address)?.delete(service)
    const removed = dropped.filter((address) => this.#byAddress.get(address)?.size === 0)
    for (const address of removed) this.#byAddress.delete(address)

    return { added, removed }
  }
}

/** Returns the valid IP addresses among `texts`, in canonical form and without duplicates. */
export function canonicalizeAddresses(texts: readonly string[]): readonly string[] {
  return [...new Set(texts.flatMap((text) => parseIp(text) ?? []).map(formatIp))]
}

/**
 * Returns the valid IP addresses in a Service's status.loadBalancer.ingress, in canonical form and without duplicates.
 */
export function getStatusAddresses({
  ingress,
}: Readonly<{ ingress: readonly Readonly<{ ip: string }>[] }>): readonly string[] {
  return canonicalizeAddresses(ingress.map(({ ip }) => ip))
}
