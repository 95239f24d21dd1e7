// SPDX-License-Identifier: Apache-2.0
/**
 * Identifies watch events that cannot change an announcement, so that the speaker can batch them and process them a
 * second later.
 */
import type { V1Service } from '@kubernetes/client-node'
import type { WatchedResource } from '../kube/informer-set.ts'
import type { AnyObject, Json } from '../lib/kube-json.ts'

type BatchPredicate = NonNullable<WatchedResource['canBatch']>

/** Returns true for the creation of a Service that has no load balancer address yet. Such an event can be delayed. */
export const canBatchServiceEvent: BatchPredicate = ({ type, object }) => {
  if (type !== 'ADDED') return false

  const service = (object ?? {}) as Json<V1Service>
  return !service.status?.loadBalancer?.ingress?.length
}

/**
 * Returns true for an event about an EndpointSlice whose Service is not a LoadBalancer. These are the most frequent
 * events in a cluster, and they can be delayed.
 */
export const canBatchEndpointSliceEvent: BatchPredicate = ({ object }, isKnown) => {
  const { metadata } = (object ?? {}) as AnyObject
  const name = metadata?.labels?.['kubernetes.io/service-name'] ?? ''
  // Only LoadBalancer Services are watched, so any other Service is unknown.
  return !isKnown({ kind: 'Service', namespace: metadata?.namespace ?? '', name })
}
