// SPDX-License-Identifier: Apache-2.0
/** Reads the annotation with which an administrator acknowledges warnings about an object. */

import { ACKNOWLEDGED_WARNINGS_ANNOTATION, type KubeObject } from '../../lib/kube-object.ts'

type Annotations = KubeObject['metadata']['annotations']

/** A kubelet can annotate its Node, so the value is bounded. */
const MAX_VALUE_LENGTH = 1000

/** Returns the codes that an object's annotation lists. */
export function listAcknowledgedCodes({
  metadata,
}: Readonly<{ metadata: Readonly<{ annotations: Annotations }> }>): readonly string[] {
  const value = metadata.annotations[ACKNOWLEDGED_WARNINGS_ANNOTATION]
  return value?.slice(0, MAX_VALUE_LENGTH).match(/[^\s,]+/g) ?? []
}

/**
 * Reports whether a pool declares that another program advertises the pool. This is the only acknowledgement that
 * affects the daemons.
 */
export function acknowledgesUnadvertisedPool(annotations: Annotations): boolean {
  return listAcknowledgedCodes({ metadata: { annotations } }).includes('unadvertisedPool')
}
