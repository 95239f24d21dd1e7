// SPDX-License-Identifier: Apache-2.0
/**
 * Failure detector for the fleet controller of a remote cluster, based on polling its Lease every second. Times are on
 * the local monotonic clock. Timestamps in the Lease are compared only with each other, because the clocks of clusters
 * differ.
 */
import type { MemberProblem } from '../../../fleet/problems.ts'

/** Result of one attempt to read a remote cluster's Lease. `renewTime` is '' if the Lease does not exist. */
export type LeaseReading =
  | Readonly<{ ok: true; renewTime: string; wallMs: number }>
  /** `isDenied` means that the API server responded but denied access. */
  | Readonly<{ ok: false; refused: boolean; why: string }>

export type Liveness = Readonly<{
  /** Number of consecutive failed reads. */
  failures: number
  refused: boolean
  why: string
  /** Whether a read has ever succeeded. */
  isKnown: boolean
  renewTime: string
  /** Monotonic time at which a renewal was last observed, or null if none has been. */
  renewedMs: number | null
  /** Monotonic time at which the current observation began. */
  sinceMs: number
  /** Remote clock minus local clock, in ms. */
  clockMs: number
}>

/** Maximum number of consecutive failed reads that is tolerated. A single failure may be a lost packet. */
const MOST_FAILURES = 1
/**
 * Time without a Lease renewal after which a remote fleet controller is considered dead. A standby replica takes over
 * within seconds, but a new Pod may take longer, and the previous status stays valid meanwhile.
 */
export const LOST_MS = 15_000

/** Returns the liveness state of a remote cluster whose Lease has not been read yet. */
export function unread(nowMs: number): Liveness {
  return {
    failures: 0,
    refused: false,
    why: '',
    isKnown: false,
    renewTime: '',
    renewedMs: null,
    sinceMs: nowMs,
    clockMs: 0,
  }
}

/** Returns the remote cluster's liveness state after one Lease read, successful or not. `nowMs` is monotonic. */
export function afterReading(before: Liveness, reading: LeaseReading, nowMs: number): Liveness {
  if (!reading.ok) {
    const failures = before.failures + 1
    const failed = { ...before, failures, refused: reading.refused, why: reading.why }
    // When the cluster returns, its status is stale until its fleet controller rewrites it, which happens after it
    // renews the Lease.
    return failures > MOST_FAILURES ? { ...failed, renewTime: '', renewedMs: null, sinceMs: nowMs } : failed
  }
  const { renewTime, wallMs } = reading
  const reached = { ...before, failures: 0, refused: false, why: '', isKnown: true, renewTime }
  // The first renewTime observed may be old, so only a change proves that the controller is alive.
  if (renewTime === before.renewTime || before.renewTime === '' || renewTime === '') return reached
  return { ...reached, renewedMs: nowMs, clockMs: (Date.parse(renewTime) || wallMs) - wallMs }
}

/** Returns whether a remote cluster's API server responds, even if only to deny access. */
export function isAnswering({ failures, refused, isKnown }: Liveness): boolean {
  return refused || (failures <= MOST_FAILURES && isKnown)
}

/**
 * Returns whether a remote cluster is reachable and has renewed its Lease recently, so that its statuses can be used.
 */
export function isAlive({ failures, renewedMs }: Liveness, nowMs: number): boolean {
  return failures <= MOST_FAILURES && renewedMs !== null && nowMs - renewedMs < LOST_MS
}

/** Returns why a remote cluster is not considered alive, or null if it is alive or its state is not known yet. */
export function accessProblem(cluster: string, liveness: Liveness, nowMs: number): MemberProblem | null {
  const { failures, refused, why, isKnown, renewTime, renewedMs, sinceMs } = liveness
  if (isAlive(liveness, nowMs)) return null
  if (failures > MOST_FAILURES) {
    return refused
      ? {
          code: 'credentialsRefused',
          message: `cluster ${cluster} refuses our credentials: ${why}; renew the Secret with its kubeconfig`,
        }
      : { code: 'clusterUnreachable', message: `cluster ${cluster} cannot be reached: ${why}` }
  }
  const isMissing = renewTime === ''
  if (!isKnown || (!isMissing && nowMs - (renewedMs ?? sinceMs) < LOST_MS)) return null
  const lease = isMissing ? 'there is no Lease metallb-fleet' : 'nobody renews its Lease metallb-fleet'
  return { code: 'clusterUnreachable', message: `the fleet controller of cluster ${cluster} does not run: ${lease}` }
}
