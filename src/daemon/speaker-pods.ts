// SPDX-License-Identifier: Apache-2.0
/** Identifies speaker Pods by their labels. */
import type { V1Pod } from '@kubernetes/client-node'
import { isPodReady, type Json } from '../lib/kube-json.ts'

/**
 * Labels that name the component of a Pod. Pods of metallb-ts have both, Pods from MetalLB's manifests have the first,
 * and Pods from MetalLB's chart have the second.
 */
const COMPONENT_LABELS = ['component', 'app.kubernetes.io/component']
const SPEAKER = 'speaker'

/** Label selectors that together match all speaker Pods. Each one matches the Pods of some installation methods. */
export const SPEAKER_POD_LABEL_SELECTORS: readonly string[] = COMPONENT_LABELS.map((label) => `${label}=${SPEAKER}`)

/** Returns whether a Pod is a speaker of metallb-ts or of upstream MetalLB. */
export function isSpeakerPod(pod: Json<V1Pod>): boolean {
  return COMPONENT_LABELS.some((label) => pod.metadata?.labels?.[label] === SPEAKER)
}

/** Returns whether a Pod of the installation runs metallb-ts, and not upstream MetalLB. */
export function isMetallbTsPod(pod: Json<V1Pod>): boolean {
  const [first, second] = COMPONENT_LABELS.map((label) => pod.metadata?.labels?.[label] ?? '')
  return first !== '' && first === second
}

/** The label selector for the speakers of metallb-ts. Pod labels can be trusted only in its own namespace. */
export const OWN_SPEAKER_LABEL_SELECTOR = `component=${SPEAKER}`

/**
 * Returns whether the speaker container of a Pod is running. The Pod's phase does not tell: it stays Pending while a
 * sidecar cannot start, although the speaker announces.
 */
export function isSpeakerContainerRunning(pod: Json<V1Pod>): boolean {
  const phase = pod.status?.phase ?? ''
  const container = pod.status?.containerStatuses?.find(({ name }) => name === SPEAKER)
  if (container === undefined) return phase === 'Running'
  return ['Running', 'Pending'].includes(phase) && container.state?.running !== undefined
}

/** Returns whether a DaemonSet owns the Pod, which is not true of a copy made by `kubectl debug`. */
export function isDaemonSetPod(pod: Json<V1Pod>): boolean {
  return (pod.metadata?.ownerReferences ?? []).some((owner) => owner.kind === 'DaemonSet')
}

/**
 * Returns the sorted names of the nodes on which one of the given Pods is an upstream MetalLB speaker that has not
 * terminated.
 */
export function listUpstreamSpeakerNodes(pods: readonly Json<V1Pod>[]): readonly string[] {
  const upstreamPods = pods.filter(
    (pod) => isSpeakerPod(pod) && !isMetallbTsPod(pod) && !['Succeeded', 'Failed'].includes(pod.status?.phase ?? ''),
  )
  return [...new Set(upstreamPods.map((pod) => pod.spec?.nodeName ?? ''))].filter((node) => node !== '').toSorted()
}

/** Returns the older Pod of the same DaemonSet that still runs a speaker on the node of `pod`, as during a handover. */
export function findPredecessor(pod: Json<V1Pod>, pods: readonly Json<V1Pod>[]): Json<V1Pod> | undefined {
  if (!isSpeakerPod(pod) || !isDaemonSetPod(pod)) return undefined

  return pods.find(
    (other) =>
      other.spec?.nodeName === pod.spec?.nodeName &&
      other.metadata?.ownerReferences?.[0]?.name === pod.metadata?.ownerReferences?.[0]?.name &&
      isOlder(other, pod) &&
      isSpeakerContainerRunning(other),
  )
}

/** Returns whether a Pod waits beside a working speaker that Kubernetes has not begun to stop. */
export function isStandby(pod: Json<V1Pod>, pods: readonly Json<V1Pod>[]): boolean {
  const predecessor = findPredecessor(pod, pods)
  return predecessor !== undefined && !predecessor.metadata?.deletionTimestamp
}

/** Returns the other Pods of the revision of `pod` that have taken over their nodes, or have no predecessor. */
export function listActivePodsOfRevision(pod: Json<V1Pod>, pods: readonly Json<V1Pod>[]): readonly Json<V1Pod>[] {
  const peers = pods.filter((other) => other !== pod && getRevision(other) === getRevision(pod))
  return peers.filter((other) => !isStandby(other, pods))
}

/** Returns whether a Pod is a standby that holds back because its revision has failed on another node. */
export function isHeldStandby(pod: Json<V1Pod>, pods: readonly Json<V1Pod>[]): boolean {
  return isStandby(pod, pods) && !listActivePodsOfRevision(pod, pods).every(isPodReady)
}

/** Returns whether a Pod of another revision was created after `pod`, and is not ready. */
export function isNewerRevisionUnready(pod: Json<V1Pod>, pods: readonly Json<V1Pod>[]): boolean {
  return pods.some((other) => getRevision(other) !== getRevision(pod) && isOlder(pod, other) && !isPodReady(other))
}

function isOlder(pod: Json<V1Pod>, other: Json<V1Pod>): boolean {
  return (pod.metadata?.creationTimestamp ?? '') < (other.metadata?.creationTimestamp ?? '')
}

function getRevision(pod: Json<V1Pod>): string | undefined {
  return pod.metadata?.labels?.['controller-revision-hash']
}
