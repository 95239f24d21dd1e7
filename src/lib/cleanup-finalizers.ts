// SPDX-License-Identifier: Apache-2.0
/** The finalizers that other load balancers put on Services. metallb-ts neither sets nor removes any. */

const CLEANUP_FINALIZERS: readonly string[] = [
  // The service controller of every cloud provider sets this one, including those of kube-vip, k3s and RKE2.
  'service.kubernetes.io/load-balancer-cleanup',
  // ServiceLB set this one before it became a cloud provider. Only an enabled ServiceLB removes the finalizer.
  'svccontroller.k3s.cattle.io/daemonset',
]

/** The cached Services share one list for each combination of finalizers, so each Service stores only a reference. */
const SHARED_LISTS = new Map<string, readonly string[]>()

/**
 * Returns the load balancers' finalizers among a Service's `metadata.finalizers`, or undefined if there are none. The
 * result contains no text that a tenant has chosen.
 */
export function selectCleanupFinalizers(finalizers: unknown): readonly string[] | undefined {
  if (!Array.isArray(finalizers)) return undefined
  const found = CLEANUP_FINALIZERS.filter((name) => finalizers.includes(name))
  if (found.length === 0) return undefined

  const key = found.join()
  if (!SHARED_LISTS.has(key)) SHARED_LISTS.set(key, Object.freeze(found))
  return SHARED_LISTS.get(key)
}
