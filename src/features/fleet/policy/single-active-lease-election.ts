// SPDX-License-Identifier: Apache-2.0
/**
 * Implements leader election across clusters for a strict GlobalService. There is one Lease in each of three API
 * servers, and the cluster that holds two of them may serve.
 *
 *   0 s   the holder sends a renewal
 *   10 s  the holder has stopped serving, unless it has renewed two Leases again (LEASE_RENEW_DEADLINE_MS)
 *   15 s  another cluster may acquire a Lease that it has seen unchanged for this long (LEASE_DURATION_MS)
 *
 * A holder whose routers are slow to drop its routes extends the last of these times (route-withdrawal-check.ts).
 *
 * A Lease is never released early, because a speaker may still rely on it. All times come from one local clock that
 * keeps running during suspend. The timestamps in a Lease are informational only.
 */
import { LEASE_RENEW_DEADLINE_MS } from '../../../model/fleet/announce-permit-codec.ts'

export const LEASE_API_SERVER_COUNT = 3
export const LEASE_QUORUM_SIZE = 2
/**
 * Minimum time after a renewal of a single-active GlobalService's Lease for which other clusters must wait before they acquire
 * it, in ms.
 */
export const LEASE_DURATION_MS = 15_000
/** Maximum time that a holder can add to LEASE_DURATION_MS. */
export const MAX_LEASE_EXTENSION_MS = 300_000

/** Limits a Lease duration in ms to the range that all clusters honor. */
export function clampLeaseDurationMs(durationMs: number): number {
  return Math.min(Math.max(durationMs, LEASE_DURATION_MS), LEASE_DURATION_MS + MAX_LEASE_EXTENSION_MS)
}

/** A strict GlobalService's Lease as stored in one API server. All strings are '' if the Lease does not exist. */
export type SingleActiveLeaseRecord = Readonly<{
  /** Name of the cluster that holds the Lease. */
  holder: string
  uid: string
  version: string
  /** Comma-separated names of the three API servers, as configured in the holder. */
  apiServers: string
  /** From `spec.leaseDurationSeconds`. */
  durationMs: number
}>

/** A Lease together with the bounds on the local time at which this version was written. */
export type LeaseWithWriteTimeBounds = SingleActiveLeaseRecord &
  Readonly<{
    notBeforeMs: number
    notAfterMs: number
    /** Time at which the last request that returned this version was sent. */
    requestedMs: number
  }>

/**
 * What the local cluster should do with the Leases that decide which cluster serves a single-active GlobalService:
 * `acquire` them, `renew` them only if it already holds them, or `release` them to another cluster by letting them
 * expire.
 */
export type LeaseIntent = 'acquire' | 'renew' | 'release'

/** Times at which a Lease request was sent to an API server and its response was received, in ms. */
export type RequestTiming = Readonly<{ sentMs: number; receivedMs: number }>

/**
 * Updates the observed state of a Lease after a read, including when it may have been written. A new version must have
 * been written after the last request that returned the old one. The first version observed may have any age.
 */
export function recordLeaseRead(
  previous: LeaseWithWriteTimeBounds | undefined,
  lease: SingleActiveLeaseRecord,
  { sentMs, receivedMs }: RequestTiming,
): LeaseWithWriteTimeBounds {
  if (previous?.version === lease.version && previous.uid === lease.uid) return { ...previous, requestedMs: sentMs }
  return {
    ...lease,
    notBeforeMs: previous?.requestedMs ?? Number.NEGATIVE_INFINITY,
    notAfterMs: receivedMs,
    requestedMs: sentMs,
  }
}

/**
 * Updates the observed state of a Lease after this cluster has written it successfully. The new version cannot have
 * been written before the request was sent.
 */
export function recordLeaseWrite(
  lease: SingleActiveLeaseRecord,
  { sentMs, receivedMs }: RequestTiming,
): LeaseWithWriteTimeBounds {
  return { ...lease, notBeforeMs: sentMs, notAfterMs: receivedMs, requestedMs: sentMs }
}

/**
 * Returns the time in ms until which a cluster is guaranteed to hold two of the three Leases of a single-active
 * GlobalService. A time in the past means that it has no quorum.
 */
export function computeLeaseQuorumExpiryMs(cluster: string, leases: readonly LeaseWithWriteTimeBounds[]): number {
  // Leases are deduplicated by UID, because two Secrets may point to the same API server.
  const held = new Map(
    leases.filter(({ holder }) => holder === cluster).map((observed) => [observed.uid, observed.notBeforeMs]),
  )
  return (
    ([...held.values()].toSorted((a, b) => b - a)[LEASE_QUORUM_SIZE - 1] ?? Number.NEGATIVE_INFINITY) +
    LEASE_RENEW_DEADLINE_MS
  )
}

export type LeaseElectionInput = Readonly<{
  /** Member clusters, in order of preference. */
  members: readonly string[]
  /** Leases from the API servers that responded in the latest round. */
  leases: readonly LeaseWithWriteTimeBounds[]
  nowMs: number
}>

/**
 * Returns the cluster that holds the most unexpired Leases of a single-active GlobalService, with ties broken by the
 * clusters' order of preference. Returns null if all Leases have expired.
 */
export function findClusterHoldingMostLeases({ members, leases, nowMs }: LeaseElectionInput): string | null {
  const unexpired = leases.filter((observed) => observed.holder !== '' && !isExpired(observed, nowMs))
  const counts = [...Map.groupBy(unexpired, ({ holder }) => holder)].map(([cluster, { length }]) => {
    return { cluster, leases: length }
  })
  const getPosition = (cluster: string) => (members.includes(cluster) ? members.indexOf(cluster) : members.length)
  return (
    counts.toSorted((a, b) => b.leases - a.leases || getPosition(a.cluster) - getPosition(b.cluster))[0]?.cluster ??
    null
  )
}

/**
 * Returns the Leases of a single-active GlobalService that the local cluster should write now. `apiServers` are the
 * locally configured API server names.
 *
 * Only the cluster that holds the most Leases writes, so the losing cluster does not keep the third Lease, and two
 * clusters with one Lease each do not deadlock. A missing Lease is created without a holder and must expire like any
 * other, because it may have been deleted while a cluster still relies on it.
 */
export function selectLeasesToWrite(
  input: LeaseElectionInput,
  { self, intent, apiServers }: Readonly<{ self: string; intent: LeaseIntent; apiServers: string }>,
): readonly LeaseWithWriteTimeBounds[] {
  const { leases, nowMs } = input
  const leader = findClusterHoldingMostLeases(input)
  const mayWrite = leader === null ? intent === 'acquire' : leader === self && intent !== 'release'
  if (!mayWrite || leases.length < LEASE_QUORUM_SIZE) return []
  const isFree = (observed: LeaseWithWriteTimeBounds) =>
    isExpired(observed, nowMs) && !usesDifferentLeaseApiServers(observed, apiServers)
  return leases.filter((observed) => observed.version === '' || observed.holder === self || isFree(observed))
}

/**
 * Returns whether the cluster that holds a single-active GlobalService's Lease uses a different set of API servers for
 * the quorum. It may then hold two Leases that the local cluster cannot see.
 */
export function usesDifferentLeaseApiServers(
  { holder, apiServers }: SingleActiveLeaseRecord,
  localServers: string,
): boolean {
  return holder !== '' && apiServers !== localServers
}

function isExpired({ notAfterMs, durationMs }: LeaseWithWriteTimeBounds, nowMs: number): boolean {
  return nowMs - notAfterMs >= durationMs
}
