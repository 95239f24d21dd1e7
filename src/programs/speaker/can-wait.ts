// SPDX-License-Identifier: Apache-2.0
/** Decides which events of the API server change no announcement, so that the speaker may read them a second later. */
import type { WatchedResource } from '../../kube/source.ts'
import { listAt, textAt } from '../../lib/unchecked.ts'

type CanWait = NonNullable<WatchedResource['canWait']>

/** A new Service without an address. */
export const serviceCanWait: CanWait = ({ type, object }) =>
  type === 'ADDED' && listAt(object, 'status', 'loadBalancer', 'ingress').length === 0

/** An EndpointSlice whose Service is no LoadBalancer: the most frequent event of a cluster. */
export const sliceCanWait: CanWait = ({ object }, isKnown) => {
  const name = textAt(object, 'metadata', 'labels', 'kubernetes.io/service-name')
  return !isKnown({ kind: 'Service', namespace: textAt(object, 'metadata', 'namespace'), name })
}
