// SPDX-License-Identifier: Apache-2.0
/**
 * Combines the source ranges of Services that share an address, for ping. An echo request has no port that would tell
 * which Service it is meant for. Within a namespace, a client that any Service admits gets a reply. If several
 * namespaces share the address, each of them must admit the client, so that no tenant can lift another's restriction.
 */
import { isDeepStrictEqual } from 'node:util'
import { getTenantOfKey } from '../../lib/tenant-fair-share.ts'
import { formatIp, type Ip, isSameIp } from '../../net/ip.ts'
import { type Cidr, isIpInCidrPrefix } from '../../net/prefix.ts'
import type { PingAddress } from './plan.ts'

/**
 * Number of a namespace's ranges on one address that are compared with those of other namespaces. It bounds the
 * CPU time that a tenant can cause. Ignoring the further ranges admits fewer clients, never more.
 */
const MAX_COMPARED_RANGES = 256

/** Tracks the addresses for which each Service wants to answer ping. Services are identified by `namespace/name`. */
export class PingSourceIndex {
  readonly #addresses = new Map<string, readonly PingAddress[]>()
  readonly #servicesByAddress = new Map<string, readonly string[]>()
  /** The ranges that all namespaces admit, for each address that several namespaces share. */
  readonly #commonRanges = new Map<string, readonly Cidr[]>()

  keys(): Iterable<string> {
    return this.#addresses.keys()
  }

  /** Replaces the addresses of a Service, and returns the Services for which `resolve` may now return something else. */
  set(service: string, addresses: readonly PingAddress[]): readonly string[] {
    const before = this.#addresses.get(service) ?? []
    if (isDeepStrictEqual(before, addresses)) return []

    if (addresses.length === 0) this.#addresses.delete(service)
    else this.#addresses.set(service, addresses)

    const current = new Set(addresses.map(({ ip }) => formatIp(ip)))
    const affected = new Set([service])
    for (const { ip } of [...before, ...addresses]) {
      const address = formatIp(ip)
      const others = (this.#servicesByAddress.get(address) ?? []).filter((other) => other !== service)
      const all = current.has(address) ? [...others, service] : others
      if (all.length === 0) this.#servicesByAddress.delete(address)
      else this.#servicesByAddress.set(address, all)

      const common = this.#findCommonRanges(ip, all)
      if (isDeepStrictEqual(common, this.#commonRanges.get(address))) continue

      if (common) this.#commonRanges.set(address, common)
      else this.#commonRanges.delete(address)
      for (const other of others) affected.add(other)
    }

    return [...affected]
  }

  /**
   * Returns the addresses of a Service. Each keeps only the ranges that every namespace on that address admits entirely.
   * Two prefixes are either disjoint or nested, so the results of all Services add up to the intersection.
   */
  resolve(service: string): readonly PingAddress[] {
    return (this.#addresses.get(service) ?? []).map(({ ip, sources }) => {
      const common = this.#commonRanges.get(formatIp(ip))
      return { ip, sources: sources.filter((range) => !common || common.some((outer) => contains(outer, range))) }
    })
  }

  /** Returns the ranges that all namespaces of these Services admit, or undefined unless there are several namespaces. */
  #findCommonRanges(ip: Ip, services: readonly string[]): readonly Cidr[] | undefined {
    const byNamespace = Map.groupBy(services, getTenantOfKey)
    if (byNamespace.size < 2) return undefined

    const listRanges = (service: string) =>
      this.#addresses.get(service)?.find((address) => isSameIp(address.ip, ip))?.sources ?? []
    const unions = byNamespace.values().map((keys) => {
      const ranges = keys.values().flatMap(listRanges).take(MAX_COMPARED_RANGES).toArray()
      return partitionRanges(ranges).outermost
    })

    // Intersect the namespaces' lists of ranges, two at a time. The ranges within one list do not overlap. So if a
    // range is nested after two lists are concatenated, both lists cover it.
    return unions.reduce((common, union) => partitionRanges([...common, ...union]).nested)
  }
}

/** Separates the ranges that lie within another one from the rest. Of equal ranges, all but one count as nested. */
function partitionRanges(ranges: readonly Cidr[]): Readonly<Record<'outermost' | 'nested', Cidr[]>> {
  const outermost: Cidr[] = []
  const nested: Cidr[] = []

  // Sort by first address, with the wider range first on a tie. Each nested range then follows the outermost range that
  // contains it.
  const sorted = ranges.toSorted((a, b) => Number(a.first - b.first) || a.prefixBits - b.prefixBits)
  for (const range of sorted) {
    const outer = outermost.at(-1)
    if (outer && contains(outer, range)) nested.push(range)
    else outermost.push(range)
  }
  return { outermost, nested }
}

function contains(outer: Cidr, { family, first, prefixBits }: Cidr): boolean {
  return outer.prefixBits <= prefixBits && isIpInCidrPrefix(outer, { family, bits: first })
}
