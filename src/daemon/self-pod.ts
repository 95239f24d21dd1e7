// SPDX-License-Identifier: Apache-2.0
/**
 * Looks up the Pod in which the daemon runs. That Pod is the owner of the objects that the daemon writes. The Pod is
 * also part of the leader election identity, so that a restarted container recognizes the Lease that it held before.
 */
import { randomUUID } from 'node:crypto'
import { hostname } from 'node:os'
import type { V1Pod } from '@kubernetes/client-node'
import { type KubeApi, KubeError, type KubeErrorCode } from '../kube/api.ts'
import { PODS } from '../kube/api-resources.ts'
import type { LeaseCandidate } from '../kube/leader-election-fsm.ts'
import { getRequiredObject, listPage } from '../kube/objects.ts'
import { computeRetryDelayMs } from '../kube/retry-backoff.ts'
import type { OwnerReference } from '../kube/status-writer.ts'
import { type Clock, sleep } from '../lib/clock.ts'
import type { Json } from '../lib/kube-json.ts'
import type { Log } from '../lib/log.ts'
import { isSpeakerPod } from './speaker-pods.ts'

export type SelfPodOptions = Readonly<{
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
const PERMANENT_ERROR_CODES = new Set<KubeErrorCode>(['forbidden', 'notFound', 'invalid'])
/**
 * The failure count at which the retry backoff stops growing. The delay stays below 2 s, because controller startup
 * waits for this lookup.
 */
const MAX_BACKOFF_STEP = 4

/**
 * Returns an owner reference to the Pod in which this daemon runs, retrying until the API server responds or the signal
 * aborts. If the Pod cannot be found, returns null and warns that the objects this daemon writes will not be garbage
 * collected with the Pod.
 */
export async function fetchOwnPodOwnerReference(
  options: SelfPodOptions,
  signal: AbortSignal,
): Promise<OwnerReference | null> {
  const { podName, search, clock, log } = options
  const isNameKnown = podName !== ''
  const canFindPod = isNameKnown || search
  if (!canFindPod) return null

  for (let failures = 1; !signal.aborted; failures++) {
    try {
      const pod = isNameKnown ? await getPod(options, signal) : await searchPod(options, signal)
      const owner = toOwnerReference(pod)
      if (!owner) {
        log.warn(`${POD_NOT_FOUND_MESSAGE}: expected exactly one Pod with these labels`, { details: { ...search } })
      }
      return owner
    } catch (thrown) {
      if (!(thrown instanceof KubeError)) throw thrown
      if (signal.aborted) break

      const { message: error, kind } = thrown
      if (PERMANENT_ERROR_CODES.has(kind.code)) {
        log.warn(POD_NOT_FOUND_MESSAGE, { object: `Pod/${podName}`, error })
        return null
      }

      if (failures === 1) log.warn('the API server is not reachable yet', { error })

      // The backoff retries a first failure at once. Counting one failure more gives every retry a delay.
      const backoffStep = Math.min(failures + 1, MAX_BACKOFF_STEP)
      await sleep(clock, computeRetryDelayMs(backoffStep, kind.retryAfterMs, Math.random()), signal)
    }
  }
  return null
}

/** Returns a function that looks up the daemon's own Pod. Each call repeats the lookup until the Pod has been found. */
export function createOwnPodLookup(options: SelfPodOptions, signal: AbortSignal): () => Promise<OwnerReference | null> {
  let owner: OwnerReference | null = null
  return async () => {
    owner ??= await fetchOwnPodOwnerReference(options, signal)
    return owner
  }
}

const POD_NOT_FOUND_MESSAGE =
  'the Pod of this process was not found, so objects written here will not be deleted with it'

function getPod({ api, namespace, podName: name }: SelfPodOptions, signal: AbortSignal): Promise<Json<V1Pod>> {
  return getRequiredObject(api, PODS, { namespace, name, signal })
}

/**
 * Returns the only matching Pod on the node, if any. Ignores a terminating Pod, which is this Pod's predecessor, and
 * evicted Pods, which remain for some time.
 */
async function searchPod(
  { api, namespace, search }: SelfPodOptions,
  signal: AbortSignal,
): Promise<Json<V1Pod> | undefined> {
  const labelSelector = search?.labels ?? ''
  const query = { fieldSelector: `spec.nodeName=${search?.node}`, ...(labelSelector !== '' && { labelSelector }) }
  const { items } = await listPage(api, PODS, { namespace, query, signal })

  const running = items.filter((pod) => {
    const hasEnded = pod.status?.phase === 'Failed' || pod.status?.phase === 'Succeeded'
    const isMatch = labelSelector !== '' || isSpeakerPod(pod)
    return isMatch && !hasEnded && !pod.metadata?.deletionTimestamp
  })
  return running.length === 1 ? running[0] : undefined
}

function toOwnerReference(pod: Json<V1Pod> | undefined): OwnerReference | null {
  const name = pod?.metadata?.name ?? ''
  const uid = pod?.metadata?.uid ?? ''
  return name === '' || uid === '' ? null : { apiVersion: 'v1', kind: 'Pod', name, uid }
}

/**
 * Builds the leader election identity of this process. The identity is unique per process, and starts with the name and
 * uid of the Pod if the Pod is known.
 */
export function buildElectionCandidate(podName: string, pod: OwnerReference | null): LeaseCandidate {
  if (!pod) return { identity: `${podName || hostname()}_${randomUUID()}`, pod: '' }

  const podPrefix = `${pod.name}_${pod.uid}_`
  return { identity: `${podPrefix}${randomUUID()}`, pod: podPrefix }
}

/** Extracts the Pod name from a leader election identity. Returns null if there is no leader. */
export function getLeaderPodName(leader: string | null): string | null {
  return leader?.split('_', 1)[0] || null
}
