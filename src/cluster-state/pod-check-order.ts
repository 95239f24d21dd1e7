// SPDX-License-Identifier: Apache-2.0
/** Selects the Services whose Pods the controller checks for its report. */
import type { KubeObject } from '../lib/kube-object.ts'
import type { ClusterView } from './cluster-view.ts'
import type { CachedService } from './service-cache.ts'

/** Returns whether the Service has both an address and a Pod selector, so that clients can reach Pods through it. */
export function hasAddressAndPodSelector({ service, current }: CachedService): boolean {
  return current.ips.length > 0 && Object.keys(service.podSelector).length > 0
}

/**
 * Returns the Services whose Pods the diagnostics can check, in priority order: the Service named by `focus`, then
 * unannounced Services, then the most recently changed.
 */
export function prioritizeForPodCheck(
  { services }: Pick<ClusterView, 'services'>,
  focus: string | undefined,
): readonly KubeObject[] {
  const rank = ({ service, current }: CachedService) => {
    if (service.key === focus) return 2
    return current.announced?.status === 'False' ? 1 : 0
  }

  return [...services.values()]
    .filter(hasAddressAndPodSelector)
    .toSorted((a, b) => rank(b) - rank(a) || getResourceVersion(b) - getResourceVersion(a))
    .map(({ object }) => object)
}

function getResourceVersion({ object }: CachedService): number {
  return Number(object.metadata.resourceVersion) || 0
}
