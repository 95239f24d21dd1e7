// SPDX-License-Identifier: Apache-2.0
/**
 * Looks up the Pod in which the daemon runs. That Pod is the owner of the objects that the daemon writes, and after a
 * container restart the daemon keeps what the same Pod held before.
 */
import { randomUUID } from 'node:crypto'
import { hostname } from 'node:os'
import { type KubeApi, KubeFault } from '../../kube/api.ts'
import { pauseMs } from '../../kube/backoff.ts'
import type { Candidate } from '../../kube/lease-state.ts'
import { PODS, pathOf } from '../../kube/resource.ts'
import type { Owner } from '../../kube/sink.ts'
import { type Clock, sleep } from '../../lib/clock.ts'
import type { Log } from '../../lib/log.ts'
import { listAt, textAt } from '../../lib/unchecked.ts'
import { isSpeakerPod } from './speaker-pods.ts'

export type OwnPodOptions = Readonly<{
  api: KubeApi
  namespace: string
  /**
   * The name of the Pod, or '' if it is not configured. With hostNetwork, HOSTNAME is the name of the node and not of
   * the Pod.
   */
  podName: string
  /**
   * Used if the name is unknown: finds the only Pod on `node` that matches the label selector, or the only speaker Pod
   * if `labels` is ''.
   */
  search?: Readonly<{ node: string; labels: string }>
  clock: Clock
  log: Log
}>

/** API error codes for which a retry would fail in the same way. */
const REFUSALS: ReadonlySet<string> = new Set(['forbidden', 'notFound', 'invalid'])
/**
 * The failure count at which the retry backoff stops growing. It stays below 2 s, because controller startup waits for
 * this lookup.
 */
const LONGEST_AFTER = 4

/**
 * Returns an owner reference to the Pod in which this daemon runs, retrying until the API server responds or the signal
 * aborts. If the Pod cannot be found, returns null and warns that the objects this daemon writes will not be garbage
 * collected with the Pod.
 */
export async function findOwnPod(options: OwnPodOptions, signal: AbortSignal): Promise<Owner | null> {
  const { podName, search, clock, log } = options
  if (podName === '' && !search) return null
  for (let failures = 1; !signal.aborted; failures++) {
    try {
      const pod = ownerOf(podName === '' ? await searchPod(options, signal) : await getPod(options, signal))
      if (!pod) log.warn(`${UNKNOWN}: none, or more than one, has the labels`, { details: { ...search } })
      return pod
    } catch (thrown) {
      if (!(thrown instanceof KubeFault)) throw thrown
      if (signal.aborted) break
      const { message: error, kind } = thrown
      if (REFUSALS.has(kind.code)) {
        log.warn(UNKNOWN, { object: `Pod/${podName}`, error })
        return null
      }
      if (failures === 1) log.warn('the API server does not answer yet', { error })
      await sleep(clock, pauseMs(Math.min(failures + 1, LONGEST_AFTER), kind.retryAfterMs, Math.random()), signal)
    }
  }
  return null
}

const UNKNOWN = 'the Pod of this process was not found, so objects written here will not be deleted with it'

function getPod({ api, namespace, podName: name }: OwnPodOptions, signal: AbortSignal): Promise<unknown> {
  return api.request({ method: 'GET', path: pathOf(PODS, { namespace, name }), signal })
}

/**
 * Returns the only matching Pod on the node, or null. Ignores a terminating Pod, which is this Pod's predecessor, and
 * evicted Pods, which remain for some time.
 */
async function searchPod({ api, namespace, search }: OwnPodOptions, signal: AbortSignal): Promise<unknown> {
  const labelSelector = search?.labels ?? ''
  const query = { fieldSelector: `spec.nodeName=${search?.node}`, ...(labelSelector !== '' && { labelSelector }) }
  const answer = await api.request({ method: 'GET', path: pathOf(PODS, { namespace }), query, signal })
  const running = listAt(answer, 'items').filter((pod) => {
    const hasEnded = ['Failed', 'Succeeded'].includes(textAt(pod, 'status', 'phase'))
    const isWanted = labelSelector !== '' || isSpeakerPod(pod)
    return isWanted && !hasEnded && textAt(pod, 'metadata', 'deletionTimestamp') === ''
  })
  return running.length === 1 ? running[0] : null
}

function ownerOf(pod: unknown): Owner | null {
  const [name, uid] = [textAt(pod, 'metadata', 'name'), textAt(pod, 'metadata', 'uid')]
  return name === '' || uid === '' ? null : { apiVersion: 'v1', kind: 'Pod', name, uid }
}

/**
 * Builds the leader election identity of this process. The identity is unique per process, and starts with the name and
 * uid of the Pod if the Pod is known.
 */
export function candidateOf(podName: string, pod: Owner | null): Candidate {
  const kin = pod ? `${pod.name}_${pod.uid}_` : ''
  return { identity: `${kin || `${podName || hostname()}_`}${randomUUID()}`, pod: kin }
}

/** Extracts the Pod name from a leader election identity. Returns null if there is no leader. */
export function podOf(leader: string | null): string | null {
  return leader?.split('_', 1)[0] || null
}
