// SPDX-License-Identifier: Apache-2.0
/**
 * Detects HAProxy load balancers whose only remaining backends are unresponsive clusters, as happens when the local
 * cluster is isolated and its application fails. The balancer is then treated as failing, so that routers prefer the
 * balancers of other clusters.
 *
 * A balancer also fails while a GlobalService behind it is missing in the local cluster, because HAProxy then keeps its
 * last backends and follows neither drains nor failures.
 */

import type { KubeObject } from '../../../lib/kube-object.ts'
import { BACKEND_GLOBAL_SERVICES_ANNOTATION } from '../../../model/fleet/fleet-annotations.ts'
import { isInSameNamespace } from '../../../model/service/tenant-redaction.ts'
import type { GlobalServiceEvaluation } from './global-service-evaluation-types.ts'

export class UnreachableHaproxyBackendTracker {
  /** `namespace/name` of the GlobalServices whose best target is a cluster of unknown health. */
  readonly #withUnknownTarget = new Set<string>()
  /** `namespace/name` of the GlobalServices that expose a balancer. */
  readonly #balancers = new Set<string>()
  /** Keys of the evaluated GlobalServices, so that balancers are reconciled again when one appears or is deleted. */
  readonly #evaluated = new Set<string>()

  readonly #namespace: string
  readonly #existsLocally: (key: string) => boolean

  /**
   * Creates the tracker. `namespace` is the fleet controller's namespace. Only a balancer in that namespace may depend
   * on GlobalServices of other namespaces, because the status of a balancer reveals the state of those GlobalServices.
   */
  constructor(namespace: string, existsLocally: (key: string) => boolean) {
    this.#existsLocally = existsLocally
    this.#namespace = namespace
  }

  /**
   * Records the evaluation of a GlobalService, or its deletion if null. Returns the balancers that must be reconciled
   * again.
   */
  update(key: string, evaluation: Pick<GlobalServiceEvaluation, 'candidates' | 'targets'> | null): readonly string[] {
    if (!evaluation) this.#balancers.delete(key)

    // Balancers depend on two facts about a GlobalService: whether it exists, and whether the health of its best target
    // is unknown. Any balancer may depend on this GlobalService, so all are returned if either fact changes.
    const bestTarget = evaluation?.candidates.find(({ name }) => name === evaluation.targets[0]?.cluster)
    const isHealthUnknown = bestTarget?.impairment === 'unknown'
    const isEvaluated = evaluation !== null
    const isUnchanged = isHealthUnknown === this.#withUnknownTarget.has(key) && isEvaluated === this.#evaluated.has(key)
    if (isUnchanged) return []

    if (evaluation) this.#evaluated.add(key)
    else this.#evaluated.delete(key)
    if (isHealthUnknown) this.#withUnknownTarget.add(key)
    else this.#withUnknownTarget.delete(key)
    return [...this.#balancers]
  }

  /**
   * Returns why the balancer exposed by this GlobalService should receive no clients, or '' if it is healthy or the
   * GlobalService does not expose a balancer. Also registers the balancer, so that `update` returns it from now on.
   */
  registerAndCheckBalancer(key: string, { metadata }: KubeObject): string {
    const services = metadata.annotations[BACKEND_GLOBAL_SERVICES_ANNOTATION]?.split(',')
    if (services) this.#balancers.add(key)

    const mayRead = (service: string) => metadata.namespace === this.#namespace || isInSameNamespace(key, service)
    // An empty annotation splits into one empty string, which names no GlobalService.
    const missing = services?.find((service) => service !== '' && mayRead(service) && !this.#existsLocally(service))
    if (missing !== undefined) return `its balancer leads to ${missing}, which does not exist in this cluster`

    const unreachable = services?.find(
      (service) => service !== key && mayRead(service) && this.#withUnknownTarget.has(service),
    )
    return unreachable === undefined ? '' : `its balancer reaches no cluster that serves ${unreachable}`
  }
}
