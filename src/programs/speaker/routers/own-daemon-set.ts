// SPDX-License-Identifier: Apache-2.0
import { type KubeApi, KubeFault } from '../../../kube/api.ts'
import { DAEMON_SETS, PODS, pathOf } from '../../../kube/resource.ts'
import type { Clock } from '../../../lib/clock.ts'
import type { Log } from '../../../lib/log.ts'
import { listAt, textAt } from '../../../lib/unchecked.ts'

export type OwnDaemonSetOptions = Readonly<{
  api: KubeApi
  namespace: string
  /** Name of the speaker's Pod, configured or discovered; '' if unknown. */
  podName: string
  clock: Clock
  log: Log
}>

/** Combined timeout for the Pod and DaemonSet requests. It is short because the speaker is shutting down. */
const PATIENCE_MS = 500

/**
 * Returns whether the DaemonSet of the speaker's Pod is deleted or being deleted, so that no Pod will replace it.
 * Returns false if that cannot be determined, because a restart is far more common. Never throws.
 */
export async function isDaemonSetDeleted(options: OwnDaemonSetOptions): Promise<boolean> {
  return (await successorOf(options)) === 'none'
}

/**
 * Returns whether no replacement Pod will have a container of this name. An uninstall often removes the speaker's RBAC
 * permissions before its Pod is stopped, so a 401 or 403 response yields true. Any other failure yields false. Never
 * throws.
 */
export async function isLastWith(container: string, options: OwnDaemonSetOptions): Promise<boolean> {
  const next = await successorOf(options)
  return typeof next === 'string' ? next !== 'unknown' : !next.includes(container)
}

/** The container names of the Pod that will replace the speaker's, or the reason why they are not available. */
type Successor = readonly string[] | 'none' | 'refused' | 'unknown'

async function successorOf(options: OwnDaemonSetOptions): Promise<Successor> {
  const { clock, log, podName } = options
  if (podName === '') return 'unknown'
  const impatience = new AbortController()
  const timer = clock.after(PATIENCE_MS, () => impatience.abort())
  try {
    return await ask(options, impatience.signal)
  } catch (thrown) {
    if (!(thrown instanceof KubeFault)) throw thrown
    const error = impatience.signal.aborted ? `no answer within ${PATIENCE_MS} ms` : thrown.message
    log.info('whether the DaemonSet is being deleted is not known; this counts as a restart', { error })
    return thrown.kind.code === 'unauthorized' || thrown.kind.code === 'forbidden' ? 'refused' : 'unknown'
  } finally {
    timer.cancel()
  }
}

async function ask({ api, namespace, podName }: OwnDaemonSetOptions, signal: AbortSignal): Promise<Successor> {
  const pod = await api.request({ method: 'GET', path: pathOf(PODS, { namespace, name: podName }), signal })
  const owner = listAt(pod, 'metadata', 'ownerReferences').find((one) => textAt(one, 'kind') === 'DaemonSet')
  const [name, uid] = [textAt(owner, 'name'), textAt(owner, 'uid')]
  if (name === '') return 'unknown'
  try {
    const found = await api.request({ method: 'GET', path: pathOf(DAEMON_SETS, { namespace, name }), signal })
    // A new DaemonSet of the same name may already have replaced it and will create its own Pods.
    const isReplaced = uid !== '' && textAt(found, 'metadata', 'uid') !== uid
    if (!isReplaced && textAt(found, 'metadata', 'deletionTimestamp') !== '') return 'none'
    const containers = ['initContainers', 'containers'].flatMap((kind) =>
      listAt(found, 'spec', 'template', 'spec', kind),
    )
    return containers.map((container) => textAt(container, 'name'))
  } catch (thrown) {
    if (thrown instanceof KubeFault && thrown.kind.code === 'notFound') return 'none'
    throw thrown
  }
}
