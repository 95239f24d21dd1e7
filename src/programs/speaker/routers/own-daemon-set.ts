// SPDX-License-Identifier: Apache-2.0
import { type KubeApi, KubeFault } from '../../../kube/api.ts'
import { DAEMON_SETS, PODS, pathOf } from '../../../kube/resource.ts'
import type { Clock } from '../../../lib/clock.ts'
import type { Log } from '../../../lib/log.ts'
import { listAt, textAt } from '../../../lib/unchecked.ts'

export type OwnDaemonSetOptions = Readonly<{
  api: KubeApi
  namespace: string
  /** Name of the own Pod, configured or found; '' if it is not known. */
  podName: string
  clock: Clock
  log: Log
}>

/** Time limit for both requests together. The caller is stopping, and has more to do. */
const PATIENCE_MS = 500

/**
 * Whether the DaemonSet of our Pod is deleted or being deleted, so that no other Pod follows ours. If this cannot be
 * found out, the answer is no: restarts happen every day. Never throws.
 */
export async function isDaemonSetDeleted(options: OwnDaemonSetOptions): Promise<boolean> {
  return (await successorOf(options)) === 'none'
}

/**
 * Whether no Pod with a container of this name follows ours. An uninstallation takes our rights away, often before the
 * Pod is told to stop, so a refusal counts as yes. Any other failure counts as no. Never throws.
 */
export async function isLastWith(container: string, options: OwnDaemonSetOptions): Promise<boolean> {
  const next = await successorOf(options)
  return typeof next === 'string' ? next !== 'unknown' : !next.includes(container)
}

/** The names of the containers of the next Pod, or why there are none. */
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
    // Another DaemonSet of that name may have replaced it already, with Pods of its own.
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
