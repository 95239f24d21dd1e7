// SPDX-License-Identifier: Apache-2.0
/** The feature's API requests. Each function throws KubeError, unless it says otherwise. */
import type { ReplicaContext } from '../../../controller/feature.ts'
import { OWN_SPEAKER_LABEL_SELECTOR } from '../../../daemon/speaker-pods.ts'
import { hasKubeErrorCode, MIN_WRITE_TIMEOUT_MS, STRATEGIC_MERGE_PATCH_CONTENT_TYPE } from '../../../kube/api.ts'
import { ENDPOINT_SLICES, PODS, SERVICES } from '../../../kube/api-resources.ts'
import { getThroughProxy, listObjects, patchObject } from '../../../kube/objects.ts'
import { awaitWithTimeout } from '../../../lib/clock.ts'
import { formatApiTime } from '../../../lib/time-format.ts'
import { type Backends, hasCondition, MARK_REASON, type Pod } from '../plan.ts'

export type RequestContext = Pick<ReplicaContext, 'api' | 'namespace' | 'httpsPort' | 'clock'>

/** The timeout is short, because a request may have gone to an API server on the dead node. */
const READ = { timeoutMs: 2000 }
/** The shortest time for which the API server must get no answer from a suspect, after it got one from a witness. */
const MIN_SILENCE_MS = 400

/** Lists the speaker Pods that have an address. During a handover, a node has two. */
export async function listSpeakers({ api, namespace }: RequestContext): Promise<readonly Pod[]> {
  const pods = await listObjects(api, PODS, { ...READ, namespace, labelSelector: OWN_SPEAKER_LABEL_SELECTOR })
  return pods.filter(({ status }) => status?.podIP)
}

/** Lists the Pods of a node in all namespaces. That takes longer if the API server must search all Pods in etcd. */
export function listPods(node: string, { api }: RequestContext): Promise<readonly Pod[]> {
  return listObjects(api, PODS, { timeoutMs: 5 * READ.timeoutMs, fieldSelector: `spec.nodeName=${node}` })
}

/** Lists the Services and EndpointSlices of a namespace. */
export async function listBackends(namespace: string | undefined, { api }: RequestContext): Promise<Backends> {
  const options = { ...READ, namespace }
  const [services, slices] = await Promise.all([
    listObjects(api, SERVICES, options),
    listObjects(api, ENDPOINT_SLICES, options),
  ])
  return { services, slices }
}

/** Reports whether the API server gets an answer from a speaker, which is a 401 without a token. Never throws. */
export function reachSpeaker(
  pod: Pod,
  { api, namespace, httpsPort }: RequestContext,
  options = READ,
): Promise<boolean> {
  const name = `https:${pod.metadata?.name}:${httpsPort}`
  return getThroughProxy(api, PODS, { namespace, name }, { ...options, path: '/healthz' }).then(
    () => true,
    (thrown: unknown) => hasKubeErrorCode(thrown, 'unauthorized'),
  )
}

/**
 * Asks for a second opinion. The API server must reach the witness, which is another node's speaker. The suspect must
 * then stay silent for twice as long as that took. An error is not silence, because the suspect's kernel may have
 * refused the connection. Never throws.
 */
export async function confirmSilence(suspect: Pod, witness: Pod, context: RequestContext): Promise<boolean> {
  const { clock } = context
  const startMs = clock.monotonicMs()
  const reply = reachSpeaker(suspect, context, { timeoutMs: 4 * READ.timeoutMs })
  if (!(await reachSpeaker(witness, context))) return false

  const waitMs = Math.max(MIN_SILENCE_MS, 2 * (clock.monotonicMs() - startMs))
  return (await awaitWithTimeout(clock, waitMs, reply)) === undefined
}

/**
 * Marks a ready Pod, or removes the mark of another one. Returns false if the Pod has changed since it was listed, which
 * means that its kubelet or another replica has written.
 */
export async function toggleMark(pod: Pod, { api, clock }: RequestContext): Promise<boolean> {
  const { namespace, name = '', resourceVersion } = pod.metadata ?? {}
  const state = hasCondition(pod, 'Ready') ? { status: 'False', reason: MARK_REASON } : { status: 'True', reason: null }
  const condition = { type: 'Ready', ...state, lastTransitionTime: formatApiTime(clock.wallMs()) }

  try {
    await patchObject(api, PODS, {
      namespace,
      name,
      subresource: 'status',
      contentType: STRATEGIC_MERGE_PATCH_CONTENT_TYPE,
      patch: { metadata: { resourceVersion }, status: { conditions: [condition] } },
      timeoutMs: MIN_WRITE_TIMEOUT_MS,
    })
    return true
  } catch (thrown) {
    if (hasKubeErrorCode(thrown, 'conflict', 'notFound')) return false
    throw thrown
  }
}
