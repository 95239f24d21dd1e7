// SPDX-License-Identifier: Apache-2.0
import { entryAt, insert, remove, sizeOf, type Tree } from '../../../ipam/sorted-tree.ts'
import type { GateKey } from '../../../plan/gate.ts'
import { numberOf } from './gate-states.ts'

/** Records which Services request which health checks, and orders the checks fairly across namespaces. */
export class GateShares {
  /** Keys of the requesting Services, by health check and then by namespace. */
  readonly #askers = new Map<GateKey, Map<string, Set<string>>>()
  /** The health checks of each namespace, ordered by their numeric ID. */
  readonly #gates = new Map<string, Tree<GateKey>>()

  /** Number of distinct health checks that Services request. */
  get size(): number {
    return this.#askers.size
  }

  has(gate: GateKey): boolean {
    return this.#askers.has(gate)
  }

  namespacesOf(gate: GateKey): readonly string[] {
    return [...(this.#askers.get(gate)?.keys() ?? [])]
  }

  *servicesOf(gate: GateKey): Generator<string> {
    for (const services of this.#askers.get(gate)?.values() ?? []) yield* services
  }

  /** Records that a Service, given as `namespace/name`, requests a health check. */
  add(gate: GateKey, service: string): void {
    const namespace = namespaceOf(service)
    const askers = this.#askers.get(gate) ?? new Map<string, Set<string>>()
    this.#askers.set(gate, askers)
    askers.set(namespace, (askers.get(namespace) ?? new Set()).add(service))
    this.#gates.set(namespace, insert(this.#gates.get(namespace) ?? null, BigInt(numberOf(gate)), gate))
  }

  remove(gate: GateKey, service: string): void {
    const namespace = namespaceOf(service)
    const askers = this.#askers.get(gate)
    const services = askers?.get(namespace)
    if (!askers || !services?.delete(service) || services.size > 0) return
    askers.delete(namespace)
    if (askers.size === 0) this.#askers.delete(gate)
    const rest = remove(this.#gates.get(namespace) ?? null, BigInt(numberOf(gate)))
    if (rest) this.#gates.set(namespace, rest)
    else this.#gates.delete(namespace)
  }

  /**
   * Yields each health check once, round-robin across namespaces: the first check of each namespace, then the second,
   * and so on. If only a prefix of the list can be used, no namespace loses its share because another requests more.
   * The order depends only on the requests, so it is identical on all nodes.
   */
  *inTurns(): Generator<GateKey> {
    const taken = new Set<GateKey>()
    const shares = [...this.#gates].toSorted(([a], [b]) => (a < b ? -1 : 1)).map(([, gates]) => gates)
    const longest = Math.max(0, ...shares.map(sizeOf))
    for (let turn = 0; turn < longest; turn++) {
      for (const share of shares) {
        const gate = entryAt(share, turn)?.value
        if (gate === undefined || taken.has(gate)) continue
        taken.add(gate)
        yield gate
      }
    }
  }
}

function namespaceOf(service: string): string {
  return service.split('/', 1)[0] ?? ''
}
