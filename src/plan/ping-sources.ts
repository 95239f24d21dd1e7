// SPDX-License-Identifier: Apache-2.0
/**
 * Combines the source ranges of Services that share an address, for ping. An echo request has no port that would tell
 * which Service it is meant for. Within a namespace, a client that any Service admits gets a reply. If several
 * namespaces share the address, each of them must admit the client, so that no tenant can lift another's restriction.
 */
import { isDeepStrictEqual } from 'node:util'
import { getTenantOfKey } from '../lib/tenant-fair-share.ts'
import { formatIp, isSameIp } from '../net/ip.ts'
import { type Cidr, isIpInCidrPrefix } from '../net/prefix.ts'
import type { PingAddress } from './ping.ts'

/**
 * Number of a namespace's ranges on one address with which the ranges of other namespaces are compared. It bounds the
 * CPU time that a tenant can cause. Ignoring the further ranges admits fewer clients, never more.
 */
const MAX_COMPARED_RANGES = 256

/** Tracks the addresses for which each Service wants to answer ping. Services are identified by `namespace/name`. */
export class PingSourceIndex {
  readonly #addresses = new Map<string, readonly PingAddress[]>()
  readonly #servicesByAddress = new Map<string, readonly string[]>()

  keys(): Iterable<string> {
    return this.#addresses.keys()
  }

  /** Replaces the addresses of a Service, and returns the Services for which `resolve` may now return something else. */
  set(service: string, addresses: readonly PingAddress[]): readonly string[] {
    const before = this.#addresses.get(service) ?? []
    if (isDeepStrictEqual(before, addresses)) return []
    if (addresses.length === 0) this.#addresses.delete(service)
    else this.#addresses.set(service, addresses)
    const current = addresses.map(({ ip }) => formatIp(ip))
    const affected = new Set([service])
    for (const address of new Set([...before.map(({ ip }) => formatIp(ip)), ...current])) {
      const others = (this.#servicesByAddress.get(address) ?? []).filter((other) => other !== service)
      for (const other of others) if (getTenantOfKey(other) !== getTenantOfKey(service)) affected.add(other)
      const all = current.includes(address) ? [...others, service] : others
      if (all.length === 0) this.#servicesByAddress.delete(address)
      else this.#servicesByAddress.set(address, all)
    }
    return [...affected]
  }

  /**
   * Returns the addresses of a Service with those of its ranges that every other namespace on the address admits
   * entirely. Two prefixes are either disjoint or nested, so the results of all Services add up to the intersection.
   */
  resolve(service: string): readonly PingAddress[] {
    return (this.#addresses.get(service) ?? []).map(({ ip, sources }) => {
      const byNamespace = Map.groupBy(this.#servicesByAddress.get(formatIp(ip)) ?? [], getTenantOfKey)
      byNamespace.delete(getTenantOfKey(service))
      const restrictions = [...byNamespace.values()].map((services) =>
        services
          .values()
          .flatMap((other) => this.#addresses.get(other)?.find((one) => isSameIp(one.ip, ip))?.sources ?? [])
          .take(MAX_COMPARED_RANGES)
          .toArray(),
      )
      const isAdmitted = (range: Cidr) => restrictions.every((ranges) => ranges.some((outer) => contains(outer, range)))
      return { ip, sources: sources.filter(isAdmitted) }
    })
  }
}

function contains(outer: Cidr, { family, first, prefixBits }: Cidr): boolean {
  return outer.prefixBits <= prefixBits && isIpInCidrPrefix(outer, { family, bits: first })
}
