// SPDX-License-Identifier: Apache-2.0
/**
 * A balancer can only hope for clusters from which nothing comes back, if ours is cut off and its application fails. It then
 * counts as failing, so that routers prefer the balancers of the other clusters.
 */

import type { FleetOutcome } from '../../fleet/outcome-types.ts'
import type { KubeObject } from '../../lib/object.ts'
import { LEADS_TO } from '../../model/fleet.ts'
import { isVisibleTo } from '../../model/tenancy.ts'

export class DeadEnds {
  /** GlobalServices, `namespace/name`, whose best cluster is one about which nobody knows anything. */
  readonly #unknown = new Set<string>()
  /** The GlobalServices of balancers. */
  readonly #balancers = new Set<string>()

  readonly #namespace: string

  /** `namespace` is ours. Only a balancer in it may depend on GlobalServices of other namespaces, since its status shows their state. */
  constructor(namespace: string) {
    this.#namespace = namespace
  }

  /** Takes what was decided; null: the GlobalService is gone. Returns the balancers about which to decide again. */
  take(key: string, outcome: Pick<FleetOutcome, 'choices' | 'targets'> | null): readonly string[] {
    if (!outcome) this.#balancers.delete(key)
    const isUnknown = outcome?.choices.find(({ name }) => name === outcome.targets[0]?.cluster)?.flaw === 'unknown'
    if (isUnknown === this.#unknown.has(key)) return []
    if (isUnknown) this.#unknown.add(key)
    else this.#unknown.delete(key)
    return [...this.#balancers]
  }

  /** Why the balancer with this GlobalService should get no clients; '': it should, or it is no balancer. */
  whyNot(key: string, { metadata }: KubeObject): string {
    const services = metadata.annotations[LEADS_TO]?.split(',')
    if (services) this.#balancers.add(key)
    const mayRead = (service: string) => metadata.namespace === this.#namespace || isVisibleTo(key, service)
    const lost = services?.find((service) => service !== key && mayRead(service) && this.#unknown.has(service))
    return lost === undefined ? '' : `its balancer reaches no cluster that serves ${lost}`
  }
}
