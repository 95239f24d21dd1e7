// SPDX-License-Identifier: Apache-2.0
/**
 * Identifies watch events that cannot change an announcement, so that the speaker can batch them and process them a
 * second later.
 */
import type { WatchedResource } from '../../kube/source.ts'
import { listAt, textAt } from '../../lib/unchecked.ts'

type CanWait = NonNullable<WatchedResource['canWait']>

/** Returns true for the creation of a Service that has no load balancer address yet. Such an event can be delayed. */
export const serviceCanWait: CanWait = ({ type, object }) =>
  type === 'ADDED' && listAt(object, 'status', 'loadBalancer', 'ingress').length === 0

/**
 * Returns true for an event about an EndpointSlice whose Service is not a LoadBalancer. These are the most frequent
 * events in a cluster, and they can be delayed.
 */
export const sliceCanWait: CanWait = ({ object }, isKnown) => {
  const name = textAt(object, 'metadata', 'labels', 'kubernetes.io/service-name')
  return !isKnown({ kind: 'Service', namespace: textAt(object, 'metadata', 'namespace'), name })
}
