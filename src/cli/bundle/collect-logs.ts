// SPDX-License-Identifier: Apache-2.0
/** Reads the most recent log lines of the daemons for a support bundle. */
import type { V1Pod } from '@kubernetes/client-node'
import { isMetallbTsPod } from '../../daemon/speaker-pods.ts'
import type { KubeApi } from '../../kube/api.ts'
import { streamPodLog } from '../../kube/objects.ts'
import type { Json } from '../../lib/kube-json.ts'
import { hasControlPlaneLabel } from '../../model/node/control-plane-pod.ts'
import { DAEMON_CONTAINERS } from './allowlist.ts'
import { type BundleSource, tolerateFailure } from './collect-objects.ts'

export const MAX_LOGS = 64
export const MAX_LOG_LINES = 2000
export const MAX_LOG_BYTES = 512 * 1024
/** A compromised node could send a log without end. */
const MAX_READ_BYTES = 16 * MAX_LOG_BYTES
const MAX_CONCURRENT_LOGS = 16

/** Logs with a lower `rank` are read first. `previous` selects the run before the last restart. */
type LogSource = Readonly<{ namespace: string; pod: string; container: string; previous: boolean; rank: number }>

/**
 * Returns the logs by their path in the archive, not yet scrubbed. If there are too many logs, the logs of controllers
 * are preferred, as are the logs of containers that are not ready or have restarted.
 */
export async function collectLogs(
  source: BundleSource,
  pods: readonly Json<V1Pod>[],
): Promise<ReadonlyMap<string, string>> {
  // During a migration, MetalLB's containers have the same names. At the debug level they log whole objects.
  const ownPods = pods.filter(isOwnPod)
  const foreignLogs = pods.filter((pod) => !isOwnPod(pod)).flatMap(listLogSources)
  if (foreignLogs.length > 0) {
    source.omissions.push('logs: those of MetalLB are left out, because they may contain secrets')
  }

  const ownLogs = ownPods.flatMap(listLogSources).toSorted((a, b) => a.rank - b.rank)
  if (ownLogs.length > MAX_LOGS) {
    source.omissions.push(`logs: ${ownLogs.length - MAX_LOGS} of ${ownLogs.length} exceed the limit`)
  }

  const queue = ownLogs.slice(0, MAX_LOGS)
  const logs = new Map<string, string>()
  const readQueue = async (): Promise<void> => {
    for (let next = queue.shift(); next; next = queue.shift()) {
      const path = formatLogPath(next)
      const text = await tolerateFailure(path, readLog(source.api, next), source.omissions)
      if (text !== null) logs.set(path, text)
    }
  }

  // The workers share the queue, so each log is read once.
  await Promise.all(Array.from({ length: MAX_CONCURRENT_LOGS }, readQueue))
  return logs
}

function formatLogPath({ pod, container, previous }: LogSource): string {
  const safePodName = pod.replaceAll(/[^a-z0-9.-]/g, '_')
  const suffix = previous ? '_previous' : ''
  return `logs/${safePodName}_${container}${suffix}.log`
}

function isOwnPod(pod: Json<V1Pod>): boolean {
  return isMetallbTsPod(pod) || hasControlPlaneLabel(pod)
}

/** Lists the logs of a Pod's daemon containers: the current run, and also the previous one after a restart. */
function listLogSources(object: Json<V1Pod>): readonly LogSource[] {
  const namespace = object.metadata?.namespace ?? ''
  const pod = object.metadata?.name ?? ''
  const containers = (object.spec?.containers ?? []).map((container) => container.name)
  const daemonContainers = containers.filter((container) => DAEMON_CONTAINERS.has(container))

  return daemonContainers.flatMap((container) => {
    const status = (object.status?.containerStatuses ?? []).find(({ name }) => name === container)
    const hasRestarted = Number(status?.restartCount) > 0
    const isHealthy = status?.ready === true && !hasRestarted

    const currentRun = { namespace, pod, container, previous: false, rank: rankLog({ container, isHealthy }) }
    return hasRestarted ? [currentRun, { ...currentRun, previous: true }] : [currentRun]
  })
}

/** Ranks controllers first, then unhealthy containers, then speakers, and the nftables agents last. */
function rankLog({ container, isHealthy }: Readonly<{ container: string; isHealthy: boolean }>): number {
  if (container === 'controller' || container === 'fleet') return 0
  if (!isHealthy) return 1
  return container === 'speaker' ? 2 : 3
}

/**
 * Returns the end of a log. A line that the size limit cuts is dropped, because half a secret would go unrecognized.
 */
async function readLog(api: KubeApi, { namespace, pod, container, previous }: LogSource): Promise<string> {
  const query = { container, tailLines: String(MAX_LOG_LINES), ...(previous && { previous: 'true' }) }
  const chunks: Buffer[] = []
  let readBytes = 0
  for await (const chunk of streamPodLog(api, { namespace, name: pod, query })) {
    chunks.push(chunk)
    readBytes += chunk.length
    if (readBytes > MAX_READ_BYTES) break
  }

  const lines = Buffer.concat(chunks).subarray(-MAX_LOG_BYTES).toString().split('\n')
  const isFirstLineCut = readBytes > MAX_LOG_BYTES
  const isLastLineCut = readBytes > MAX_READ_BYTES
  if (isFirstLineCut) lines.shift()
  if (isLastLineCut) lines.pop()
  return lines.join('\n')
}
