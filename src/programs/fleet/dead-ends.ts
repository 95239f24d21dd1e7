// SPDX-License-Identifier: Apache-2.0
/**
 * A balancer can only hope for clusters from which nothing comes back, if ours is cut off and its application fails. It then
 * counts as failing, so that routers prefer the balancers of the other clusters. It also fails while a GlobalService behind
 * it is missing in our cluster, because HAProxy then keeps its last backends and follows neither drains nor failures.
 */
import type { FleetOutcome } from '../../fleet/outcome.ts'
import type { KubeObject } from '../../lib/object.ts'
import { LEADS_TO } from '../../model/fleet.ts'
import { isVisibleTo } from '../../model/tenancy.ts'

export class DeadEnds {
  /** GlobalServices, `namespace/name`, whose best cluster is one about which nobody knows anything. */
  readonly #unknown = new Set<string>()
  /** The GlobalServices of balancers. */
  readonly #balancers = new Set<string>()
  /** Our GlobalServices that have been evaluated, so that balancers are evaluated again when one appears or is deleted. */
  readonly #evaluated = new Set<string>()

  readonly #namespace: string
  readonly #existsLocally: (key: string) => boolean

  /** `namespace` is ours. Only a balancer in it may depend on GlobalServices of other namespaces, since its status shows their state. */
  constructor(namespace: string, existsLocally: (key: string) => boolean) {
    this.#existsLocally = existsLocally
    this.#namespace = namespace
  }

  /** Takes what was decided; null: the GlobalService is gone. Returns the balancers about which to decide again. */
  take(key: string, outcome: Pick<FleetOutcome, 'choices' | 'targets'> | null): readonly string[] {
    if (!outcome) this.#balancers.delete(key)
    const isUnknown = outcome?.choices.find(({ name }) => name === outcome.targets[0]?.cluster)?.flaw === 'unknown'
    if (isUnknown === this.#unknown.has(key) && (outcome !== null) === this.#evaluated.has(key)) return []
    if (outcome) this.#evaluated.add(key)
    else this.#evaluated.delete(key)
    if (isUnknown) this.#unknown.add(key)
    else this.#unknown.delete(key)
    return [...this.#balancers]
  }

  /** Why the balancer with this GlobalService should get no clients; '': it should, or it is no balancer. */
  whyNot(key: string, { metadata }: KubeObject): string {
    const services = metadata.annotations[LEADS_TO]?.split(',')
    if (services) this.#balancers.add(key)
    const mayRead = (service: string) => metadata.namespace === this.#namespace || isVisibleTo(key, service)
    const missing = services?.find((service) => service !== '' && mayRead(service) && !this.#existsLocally(service))
    if (missing !== undefined) return `its balancer leads to ${missing}, which does not exist in this cluster`
    const lost = services?.find((service) => service !== key && mayRead(service) && this.#unknown.has(service))
    return lost === undefined ? '' : `its balancer reaches no cluster that serves ${lost}`
  }
}
