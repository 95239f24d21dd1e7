// SPDX-License-Identifier: Apache-2.0
/** Finds the daemons that cannot report in their ConfigurationStates, from their Events, Pods and ServiceAccounts. */

import type { V1Pod } from '@kubernetes/client-node'
import { isDaemonSetPod, isSpeakerPod, isStandby, listUpstreamSpeakerNodes } from '../../daemon/speaker-pods.ts'
import { MAX_SPEAKER_WRITES_PER_SECOND } from '../../daemon/write-rate-limits.ts'
import { parseComponentPod } from '../../diagnostics/rollout.ts'
import { type AccessReport, parseAccessEvents } from '../../findings/access-problems.ts'
import type { ConfigurationStateObject } from '../../kube/api-resources.ts'
import { findPodCondition, type Json } from '../../lib/kube-json.ts'
import type { ClusterObjects } from './list-cluster-objects.ts'

/** Time that a new speaker has for its first report, in addition to the rounds of the cluster-wide write rate limit. */
const FIRST_REPORT_GRACE_MS = 30_000
const FIRST_REPORT_WRITE_ROUNDS = 5
const MAX_LISTED_NODES = 6

/**
 * Returns the problems in the Events of Pods that still exist, and the running daemons whose ServiceAccount is gone.
 */
export function listAccessReports(
  { pods, accessEvents, serviceAccounts }: Pick<ClusterObjects, 'pods' | 'accessEvents' | 'serviceAccounts'>,
  nowMs: number,
): readonly AccessReport[] {
  // A list that could not be read is null. Nothing is then assumed to be gone.
  const podNames = pods && new Set(pods.map((pod) => pod.metadata?.name ?? ''))
  const accountNames = serviceAccounts && new Set(serviceAccounts.map((account) => account.metadata?.name ?? ''))

  const currentEvents = (accessEvents ?? []).filter(({ involvedObject }) => {
    if (involvedObject?.kind !== 'Pod' || !podNames) return true
    return podNames.has(involvedObject.name ?? '')
  })

  const withoutAccount = (pods ?? []).filter(isRunning).flatMap((pod): AccessReport[] => {
    const component = parseComponentPod(pod)?.component
    const isDaemon = component !== undefined
    const account = pod.spec?.serviceAccountName ?? ''
    const isAccountGone = account !== '' && accountNames && !accountNames.has(account)
    if (!isDaemon || !isAccountGone) return []
    return [{ component, node: '', problems: [{ code: 'serviceAccountMissing', subject: account }] }]
  })

  return [...parseAccessEvents(currentEvents, nowMs), ...withoutAccount]
}

/**
 * Names the speakers that have been running for some time without a ConfigurationState of their own, or returns null if
 * there are none. The state of a previous Pod on the node does not count.
 */
export function describeUnreportedSpeakers(
  { pods, configurationStates }: Pick<ClusterObjects, 'pods' | 'configurationStates'>,
  nowMs: number,
): string | null {
  if (!pods || !configurationStates) return null

  const states = new Map(configurationStates.map((state) => [state.metadata?.name ?? '', state]))
  const speakers = pods
    .filter((pod) => isSpeakerPod(pod) && isDaemonSetPod(pod) && isRunning(pod))
    .filter((pod) => !isUpstreamSpeaker(pod) && !isStandby(pod, pods))

  // A larger cluster gets more time, because the speakers share one write rate limit. A round is the time in which each
  // speaker can write once.
  const roundMs = (speakers.length * 1000) / MAX_SPEAKER_WRITES_PER_SECOND
  const graceMs = FIRST_REPORT_GRACE_MS + FIRST_REPORT_WRITE_ROUNDS * roundMs

  const nodes = speakers.flatMap((pod) => {
    const node = pod.spec?.nodeName ?? ''
    const sinceMs = Date.parse(findPodCondition(pod, 'Ready')?.lastTransitionTime ?? '')
    const isOverdue = nowMs - sinceMs > graceMs
    return isOverdue && !isStateOfPod(states.get(`speaker-${node}`), pod) ? node : []
  })
  if (nodes.length === 0) return null

  const omitted = nodes.length - MAX_LISTED_NODES
  const listed = nodes.toSorted().slice(0, MAX_LISTED_NODES).join(', ')
  const more = omitted > 0 ? ` and ${omitted} more` : ''
  return `a speaker runs on ${listed}${more} but has not written its ConfigurationState. Read its log.`
}

/** Reports whether a Pod is a speaker of MetalLB itself. */
function isUpstreamSpeaker(pod: Json<V1Pod>): boolean {
  return listUpstreamSpeakerNodes([pod]).length > 0
}

function isRunning(pod: Json<V1Pod>): boolean {
  return pod.status?.phase === 'Running' && !pod.metadata?.deletionTimestamp
}

function isStateOfPod(state: ConfigurationStateObject | undefined, pod: Json<V1Pod>): boolean {
  const owners = state?.metadata?.ownerReferences ?? []
  const isOwnedByPod = owners.every((owner) => owner.uid === pod.metadata?.uid)
  return isOwnedByPod && Boolean(state?.status?.result)
}
