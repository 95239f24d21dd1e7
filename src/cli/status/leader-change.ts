// SPDX-License-Identifier: Apache-2.0
/** Tells an orderly change of the leading controller from the lack of a leader. */
import { isPodInTransition, parseComponentPod } from '../../diagnostics/rollout.ts'
import { LEASES, PODS } from '../../kube/api-resources.ts'
import { getObject, listObjects } from '../../kube/objects.ts'
import { OperationalError } from '../../lib/errors.ts'
import { readServerTimeMs } from '../../lib/kube-json.ts'
import type { Cluster } from '../cluster/cluster.ts'
import { CONTROLLER_LEASE } from '../cluster/installation.ts'

/**
 * Time that a controller gets to start and acquire the Lease. The new leader then gets the same time again to publish
 * its first report.
 */
const LEADER_CHANGE_GRACE_MS = 20_000

/**
 * Reports whether the leader is changing. That is the case if a controller Pod is ready or starting, and the Lease has
 * just been acquired, has just expired or has just been released. `hasLeader` says whether the Lease was held when it
 * was last read. Returns false if the objects cannot be read.
 */
export async function isLeaderChanging(
  cluster: Cluster,
  { hasLeader, nowMs }: Readonly<{ hasLeader: boolean; nowMs: number }>,
): Promise<boolean> {
  const namespace = await cluster.findMetallbNamespace()
  try {
    const lease = await getObject(cluster.api, LEASES, { namespace, name: CONTROLLER_LEASE })
    const { acquireTime = '', renewTime = '', leaseDurationSeconds = 0 } = lease?.spec ?? {}
    // The Lease's times come from the holder's clock, which may be wrong. The renewal is therefore read by the API
    // server's clock, and the acquisition and the expiry are computed relative to the renewal.
    const renewedMs = readServerTimeMs(lease, 'renewTime', renewTime)
    const heldMs = Date.parse(renewTime) - Date.parse(acquireTime)
    const acquiredMs = renewedMs - heldMs
    const expiredMs = renewedMs + leaseDurationSeconds * 1000

    // A released Lease counts as expired, because its holder releases it by writing a very short duration.
    const changedMs = hasLeader ? acquiredMs : expiredMs
    const isRecent = Math.abs(nowMs - changedMs) < LEADER_CHANGE_GRACE_MS
    if (!isRecent) return false

    const pods = await listObjects(cluster.api, PODS, { namespace, labelSelector: 'app=metallb,component=controller' })
    return pods
      .flatMap((pod) => parseComponentPod(pod) ?? [])
      .some((pod) => {
        // `isReady` is null until the scheduler or the kubelet has reported on a Pod. Such a Pod does not count.
        if (pod.isReady === null) return false
        return pod.isReady || isPodInTransition(pod, nowMs)
      })
  } catch (error) {
    if (error instanceof OperationalError) return false
    throw error
  }
}
