// SPDX-License-Identifier: Apache-2.0
/** Which Pods are speakers. */
import { textAt } from '../../lib/unchecked.ts'

/** Our Pods have both labels, those of MetalLB's manifests the first one, and those of MetalLB's chart the second one. */
const LABELS = ['component', 'app.kubernetes.io/component']
const SPEAKER = 'speaker'

/** Each of these label selectors finds some speakers. */
export const SPEAKER_SELECTORS: readonly string[] = LABELS.map((label) => `${label}=${SPEAKER}`)

/** Whether this Pod is a speaker, ours or MetalLB's. */
export function isSpeakerPod(pod: unknown): boolean {
  return LABELS.some((label) => textAt(pod, 'metadata', 'labels', label) === SPEAKER)
}

/** The nodes on which one of these Pods is a speaker of MetalLB that has not ended, sorted. */
export function metallbSpeakerNodes(pods: readonly unknown[]): readonly string[] {
  const theirs = pods.filter((pod) => {
    const isOurs = LABELS.every((label) => textAt(pod, 'metadata', 'labels', label) === SPEAKER)
    return isSpeakerPod(pod) && !isOurs && !['Succeeded', 'Failed'].includes(textAt(pod, 'status', 'phase'))
  })
  return [...new Set(theirs.map((pod) => textAt(pod, 'spec', 'nodeName')))].filter((node) => node !== '').toSorted()
}
