// SPDX-License-Identifier: Apache-2.0
/** Identifies speaker Pods by their labels. */
import { textAt } from '../../lib/unchecked.ts'

/**
 * Labels that name the component of a Pod. Pods of metallb-ts have both, Pods from MetalLB's manifests have the first,
 * and Pods from MetalLB's chart have the second.
 */
const LABELS = ['component', 'app.kubernetes.io/component']
const SPEAKER = 'speaker'

/** Label selectors that together match all speaker Pods. Each one matches the Pods of some installation methods. */
export const SPEAKER_SELECTORS: readonly string[] = LABELS.map((label) => `${label}=${SPEAKER}`)

/** Returns whether a Pod is a speaker of metallb-ts or of upstream MetalLB. */
export function isSpeakerPod(pod: unknown): boolean {
  return LABELS.some((label) => textAt(pod, 'metadata', 'labels', label) === SPEAKER)
}

/**
 * Returns the sorted names of the nodes on which one of the given Pods is an upstream MetalLB speaker that has not
 * terminated.
 */
export function metallbSpeakerNodes(pods: readonly unknown[]): readonly string[] {
  const theirs = pods.filter((pod) => {
    const isOurs = LABELS.every((label) => textAt(pod, 'metadata', 'labels', label) === SPEAKER)
    return isSpeakerPod(pod) && !isOurs && !['Succeeded', 'Failed'].includes(textAt(pod, 'status', 'phase'))
  })
  return [...new Set(theirs.map((pod) => textAt(pod, 'spec', 'nodeName')))].filter((node) => node !== '').toSorted()
}
