// SPDX-License-Identifier: Apache-2.0
import { isDaemonSetPod, isSpeakerPod } from '../../daemon/speaker-pods.ts'
import { type KubeApi, KubeError } from '../../kube/api.ts'
import { CONFIGURATION_STATES, PODS } from '../../kube/api-resources.ts'
import { listObjects } from '../../kube/objects.ts'
import { assessRollout, type RolloutState } from './rollout.ts'

const TIMEOUT_MS = 3000

/** Reads the state of the rollout as the Pod `podName` sees it. Returns null if the Pods cannot be listed. */
export async function readRollout(api: KubeApi, namespace: string, podName: string): Promise<RolloutState | null> {
  const options = { namespace, timeoutMs: TIMEOUT_MS }
  let state: RolloutState | null = null

  try {
    const pods = (await listObjects(api, PODS, options)).filter((pod) => isSpeakerPod(pod) && isDaemonSetPod(pod))
    state = assessRollout(podName, pods, new Set())
    if (state !== 'unverified') return state

    const valid = (await listObjects(api, CONFIGURATION_STATES, options)).filter(
      ({ status }) => status?.result === 'Valid',
    )
    return assessRollout(podName, pods, new Set(valid.map(({ metadata }) => metadata?.ownerReferences?.[0]?.uid)))
  } catch (thrown) {
    if (!(thrown instanceof KubeError)) throw thrown
    return state
  }
}
