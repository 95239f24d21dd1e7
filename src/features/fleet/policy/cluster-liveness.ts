// SPDX-License-Identifier: Apache-2.0
/**
 * Failure detector for the fleet controller of a remote cluster, based on polling its Lease every second. Times are on
 * the local monotonic clock. Timestamps in the Lease are compared only with each other, because the clocks of clusters
 * differ.
 */
import type { MemberProblem } from './member-problems.ts'

/** Result of one attempt to read a remote cluster's Lease. `renewTime` is '' if the Lease does not exist. */
export type RemoteLeaderLeaseReadResult =
  | Readonly<{ ok: true; renewTime: string; wallMs: number }>
  /** `isDenied` means that the API server responded but denied access. */
  | Readonly<{ ok: false; isDenied: boolean; reason: string }>

export type ClusterLiveness = Readonly<{
  /** Number of consecutive failed reads. */
  failures: number
  isDenied: boolean
  reason: string
  /** Whether a read has ever succeeded. */
  hasResponded: boolean
  renewTime: string
  /** Monotonic time at which a renewal was last observed, or null if none has been. */
  renewedMs: number | null
  /** Monotonic time at which the current observation began. */
  sinceMs: number
  /** Remote clock minus local clock, in ms. */
  clockSkewMs: number
}>

/** Maximum number of consecutive failed reads that is tolerated. A single failure may be a lost packet. */
const MAX_FAILURES = 1
/**
 * Time without a Lease renewal after which a remote fleet controller is considered dead. A standby replica takes over
 * within seconds, but a new Pod may take longer, and the previous status stays valid meanwhile.
 */
export const CLUSTER_LIVENESS_TIMEOUT_MS = 15_000

/** Returns the liveness state of a remote cluster whose Lease has not been read yet. */
export function createClusterLiveness(nowMs: number): ClusterLiveness {
  return {
    failures: 0,
    isDenied: false,
    reason: '',
    hasResponded: false,
    renewTime: '',
    renewedMs: null,
    sinceMs: nowMs,
    clockSkewMs: 0,
  }
}

/** Returns the remote cluster's liveness state after one Lease read, successful or not. `nowMs` is monotonic. */
export function updateClusterLiveness(
  previous: ClusterLiveness,
  result: RemoteLeaderLeaseReadResult,
  nowMs: number,
): ClusterLiveness {
  if (!result.ok) {
    const failures = previous.failures + 1
    const failed = { ...previous, failures, isDenied: result.isDenied, reason: result.reason }

    // After an outage, the cluster's statuses are stale until its fleet controller has renewed the Lease and rewritten
    // them. The renewals seen so far are therefore forgotten, so that only a new one makes the cluster alive again.
    const isUnreachable = failures > MAX_FAILURES
    return isUnreachable ? { ...failed, renewTime: '', renewedMs: null, sinceMs: nowMs } : failed
  }

  const { renewTime, wallMs } = result
  const reached = { ...previous, failures: 0, isDenied: false, reason: '', hasResponded: true, renewTime }

  // The first renewTime observed may be old, so only a change between two reads proves that the controller is alive.
  const hasSeenLeaseTwice = previous.renewTime !== '' && renewTime !== ''
  const wasRenewed = hasSeenLeaseTwice && renewTime !== previous.renewTime
  if (!wasRenewed) return reached

  // The renewal has just happened, so its timestamp shows the remote clock. An unparsable one counts as no skew.
  const remoteWallMs = Date.parse(renewTime) || wallMs
  return { ...reached, renewedMs: nowMs, clockSkewMs: remoteWallMs - wallMs }
}

/** Returns whether a remote cluster's API server responds, even if only to deny access. */
export function isApiServerResponding({ failures, isDenied, hasResponded }: ClusterLiveness): boolean {
  return isDenied || (failures <= MAX_FAILURES && hasResponded)
}

/**
 * Returns whether a remote cluster is reachable and has renewed its Lease recently, so that its statuses can be used.
 */
export function isClusterAlive({ failures, renewedMs }: ClusterLiveness, nowMs: number): boolean {
  return failures <= MAX_FAILURES && renewedMs !== null && nowMs - renewedMs < CLUSTER_LIVENESS_TIMEOUT_MS
}

/** Returns why a remote cluster is not considered alive, or null if it is alive or its state is not known yet. */
export function explainClusterNotAlive(
  cluster: string,
  liveness: ClusterLiveness,
  nowMs: number,
): MemberProblem | null {
  const { failures, isDenied, reason, hasResponded, renewTime, renewedMs, sinceMs } = liveness
  if (isClusterAlive(liveness, nowMs)) return null

  if (failures > MAX_FAILURES) {
    if (isDenied) {
      const message = `Cluster ${cluster} rejected the credentials: ${reason}. Renew them with "kubectl metallb fleet join".`
      return { code: 'credentialsRefused', message }
    }
    return { code: 'clusterUnreachable', message: `Cluster ${cluster} cannot be reached: ${reason}` }
  }

  if (!hasResponded) return null
  const isMissing = renewTime === ''
  const isRenewalOverdue = nowMs - (renewedMs ?? sinceMs) >= CLUSTER_LIVENESS_TIMEOUT_MS
  if (!isMissing && !isRenewalOverdue) return null

  const lease = isMissing ? 'there is no Lease metallb-fleet' : 'its Lease metallb-fleet is not being renewed'
  return { code: 'clusterUnreachable', message: `The fleet controller of cluster ${cluster} is not running: ${lease}.` }
}
