// SPDX-License-Identifier: Apache-2.0
import {
  countSortedMapEntries,
  getSortedMapEntryAt,
  insertSortedMapEntry,
  removeSortedMapEntry,
  type SortedMap,
} from '../../lib/sorted-map.ts'
import type { HealthCheckKey } from '../../plan/health-check.ts'
import { toHealthCheckId } from '../../plan/members/health-check-codec.ts'

/** Records which Services request which health checks, and orders the checks fairly across namespaces. */
export class HealthCheckNamespaceQuota {
  /** Keys of the requesting Services, by health check and then by namespace. */
  readonly #servicesByCheck = new Map<HealthCheckKey, Map<string, Set<string>>>()
  /** The health checks of each namespace, ordered by their numeric ID. */
  readonly #checksByNamespace = new Map<string, SortedMap<HealthCheckKey>>()

  /** Number of distinct health checks that Services request. */
  get size(): number {
    return this.#servicesByCheck.size
  }

  has(check: HealthCheckKey): boolean {
    return this.#servicesByCheck.has(check)
  }

  listNamespaces(check: HealthCheckKey): readonly string[] {
    return [...(this.#servicesByCheck.get(check)?.keys() ?? [])]
  }

  *listServices(check: HealthCheckKey): Generator<string> {
    for (const services of this.#servicesByCheck.get(check)?.values() ?? []) yield* services
  }

  /** Records that a Service, given as `namespace/name`, requests a health check. */
  add(check: HealthCheckKey, service: string): void {
    const namespace = parseNamespace(service)
    const byNamespace = this.#servicesByCheck.getOrInsertComputed(check, () => new Map<string, Set<string>>())

    const services = byNamespace.get(namespace) ?? new Set<string>()
    services.add(service)
    byNamespace.set(namespace, services)

    const checks = this.#checksByNamespace.get(namespace) ?? null
    this.#checksByNamespace.set(namespace, insertSortedMapEntry(checks, BigInt(toHealthCheckId(check)), check))
  }

  remove(check: HealthCheckKey, service: string): void {
    const namespace = parseNamespace(service)
    const byNamespace = this.#servicesByCheck.get(check)
    const services = byNamespace?.get(namespace)
    if (!byNamespace || !services) return

    services.delete(service)
    if (services.size > 0) return

    // The namespace no longer requests this check.
    byNamespace.delete(namespace)
    if (byNamespace.size === 0) this.#servicesByCheck.delete(check)

    const checks = this.#checksByNamespace.get(namespace) ?? null
    const rest = removeSortedMapEntry(checks, BigInt(toHealthCheckId(check)))
    if (rest) this.#checksByNamespace.set(namespace, rest)
    else this.#checksByNamespace.delete(namespace)
  }

  /**
   * Yields each health check once, round-robin across namespaces: the first check of each namespace, then the second,
   * and so on. If only a prefix of the list can be used, no namespace loses its share because another requests more.
   * The order depends only on the requests, so it is identical on all nodes.
   */
  *listRoundRobin(): Generator<HealthCheckKey> {
    const sortedByNamespace = [...this.#checksByNamespace].toSorted(([a], [b]) => (a < b ? -1 : 1))
    const shares = sortedByNamespace.map(([, checks]) => checks)
    const longest = Math.max(0, ...shares.map(countSortedMapEntries))

    const yielded = new Set<HealthCheckKey>()
    for (let round = 0; round < longest; round++) {
      for (const share of shares) {
        const check = getSortedMapEntryAt(share, round)?.value
        if (check === undefined || yielded.has(check)) continue
        yielded.add(check)
        yield check
      }
    }
  }
}

function parseNamespace(service: string): string {
  return service.split('/', 1)[0] ?? ''
}
