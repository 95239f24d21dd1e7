// SPDX-License-Identifier: Apache-2.0
/** Identifies speaker Pods by their labels. */
import { getNestedString } from '../lib/unstructured.ts'

/**
 * Labels that name the component of a Pod. Pods of metallb-ts have both, Pods from MetalLB's manifests have the first,
 * and Pods from MetalLB's chart have the second.
 */
const COMPONENT_LABELS = ['component', 'app.kubernetes.io/component']
const SPEAKER = 'speaker'

/** Label selectors that together match all speaker Pods. Each one matches the Pods of some installation methods. */
export const SPEAKER_POD_LABEL_SELECTORS: readonly string[] = COMPONENT_LABELS.map((label) => `${label}=${SPEAKER}`)

/** Returns whether a Pod is a speaker of metallb-ts or of upstream MetalLB. */
export function isSpeakerPod(pod: unknown): boolean {
  return COMPONENT_LABELS.some((label) => getNestedString(pod, 'metadata', 'labels', label) === SPEAKER)
}

/**
 * Returns the sorted names of the nodes on which one of the given Pods is an upstream MetalLB speaker that has not
 * terminated.
 */
export function listUpstreamSpeakerNodes(pods: readonly unknown[]): readonly string[] {
  const upstreamPods = pods.filter((pod) => {
    const isMetallbTs = COMPONENT_LABELS.every((label) => getNestedString(pod, 'metadata', 'labels', label) === SPEAKER)
    return (
      isSpeakerPod(pod) && !isMetallbTs && !['Succeeded', 'Failed'].includes(getNestedString(pod, 'status', 'phase'))
    )
  })
  return [...new Set(upstreamPods.map((pod) => getNestedString(pod, 'spec', 'nodeName')))]
    .filter((node) => node !== '')
    .toSorted()
}
