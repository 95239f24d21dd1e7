// SPDX-License-Identifier: Apache-2.0
/** Lists the nodes that run a speaker. */

import type { V1Pod } from '@kubernetes/client-node'
import { isSpeakerContainerRunning, isSpeakerPod, isStandby, listUpstreamSpeakerNodes } from '../daemon/speaker-pods.ts'
import type { RunningSpeakers, SpeakerPod } from '../diagnostics/cluster-facts.ts'
import type { Json } from '../lib/kube-json.ts'

const SPEAKER = 'speaker'
const RUNNING = 'Running'

type SpeakerInventory = Readonly<{
  running: RunningSpeakers
  /** The Pod state for each node that has a speaker Pod, but no running one. */
  notRunning: ReadonlyMap<string, string>
}>

/** Derives the running and the stalled speakers from the Pods of MetalLB's namespace. */
export function buildSpeakerInventory(pods: readonly Json<V1Pod>[]): SpeakerInventory {
  const running = new Map<string, SpeakerPod>()
  const notRunning = new Map<string, string>()

  for (const pod of pods.filter(isSpeakerPod)) {
    const node = pod.spec?.nodeName
    if (!node || isStandby(pod, pods)) continue

    const state = getPodState(pod)
    if (state === RUNNING) running.set(node, parseSpeakerPod(pod))
    else notRunning.set(node, state)
  }

  // During a rolling update, a node can have both a running Pod and one that is not running.
  for (const node of running.keys()) notRunning.delete(node)
  return { running, notRunning }
}

/**
 * Returns the state of a speaker Pod as one word, as kubectl shows it. The word is validated, because a compromised
 * node can write any text there.
 */
function getPodState(pod: Json<V1Pod>): string {
  if (isSpeakerContainerRunning(pod)) return RUNNING

  const container = pod.status?.containerStatuses?.find(({ name }) => name === SPEAKER)
  const phase = pod.status?.phase ?? ''
  const candidates = [container?.state?.waiting?.reason ?? '', container?.state?.terminated?.reason ?? '', phase]
  return candidates.find((candidate) => candidate !== RUNNING && /^[A-Za-z]{1,40}$/.test(candidate)) ?? 'Pending'
}

function parseSpeakerPod(pod: Json<V1Pod>): SpeakerPod {
  const speaker = pod.spec?.containers?.find(({ name }) => name === SPEAKER)
  const isUpstream = listUpstreamSpeakerNodes([pod]).length > 0
  const hasHandover = speaker?.env?.some(({ name }) => name === 'METALLB_HANDOVER')

  return { ...(isUpstream && { isUpstream }), ...(hasHandover && { hasHandover }) }
}
