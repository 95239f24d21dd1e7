// SPDX-License-Identifier: Apache-2.0
/**
 * Detects balancers whose only remaining backends are unresponsive clusters, as happens when the local cluster is
 * isolated and its application fails. The balancer is then treated as failing, so that routers prefer the balancers of
 * other clusters.
 */

import type { FleetOutcome } from '../../fleet/outcome-types.ts'
import type { KubeObject } from '../../lib/object.ts'
import { LEADS_TO } from '../../model/fleet.ts'
import { isVisibleTo } from '../../model/tenancy.ts'

export class DeadEnds {
  /** `namespace/name` of the GlobalServices whose best target is a cluster of unknown health. */
  readonly #unknown = new Set<string>()
  /** `namespace/name` of the GlobalServices that expose a balancer. */
  readonly #balancers = new Set<string>()

  readonly #namespace: string

  /**
   * `namespace` is the fleet controller's namespace. Only a balancer in it may depend on GlobalServices of other
   * namespaces, because its status reveals their state.
   */
  constructor(namespace: string) {
    this.#namespace = namespace
  }

  /**
   * Records the evaluation of a GlobalService, or its deletion if null. Returns the balancers that must be reconciled
   * again.
   */
  take(key: string, outcome: Pick<FleetOutcome, 'choices' | 'targets'> | null): readonly string[] {
    if (!outcome) this.#balancers.delete(key)
    const isUnknown = outcome?.choices.find(({ name }) => name === outcome.targets[0]?.cluster)?.flaw === 'unknown'
    if (isUnknown === this.#unknown.has(key)) return []
    if (isUnknown) this.#unknown.add(key)
    else this.#unknown.delete(key)
    return [...this.#balancers]
  }

  /**
   * Returns why the balancer exposed by this GlobalService should receive no clients, or '' if it is healthy or the
   * GlobalService does not expose a balancer.
   */
  whyNot(key: string, { metadata }: KubeObject): string {
    const services = metadata.annotations[LEADS_TO]?.split(',')
    if (services) this.#balancers.add(key)
    const mayRead = (service: string) => metadata.namespace === this.#namespace || isVisibleTo(key, service)
    const lost = services?.find((service) => service !== key && mayRead(service) && this.#unknown.has(service))
    return lost === undefined ? '' : `its balancer reaches no cluster that serves ${lost}`
  }
}
