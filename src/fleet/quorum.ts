// SPDX-License-Identifier: Apache-2.0
/**
 * Implements leader election across clusters for a strict GlobalService. There is one Lease in each of three API
 * servers, and the cluster that holds two of them may serve.
 *
 *   0 s   the holder sends a renewal
 *   10 s  the holder has stopped serving, unless it has renewed two Leases again (RENEW_DEADLINE_MS)
 *   15 s  another cluster may acquire a Lease that it has seen unchanged for this long (LEASE_DURATION_MS)
 *
 * A Lease is never released early, because a speaker may still rely on it. All times come from one local clock that
 * keeps running during suspend. The timestamps in a Lease are informational only.
 */

export const API_SERVERS = 3
export const MAJORITY = 2
/** Time after a renewal for which other clusters must wait before they acquire a Lease, in ms. */
export const LEASE_MS = 15_000
/**
 * Time for which the holder relies on a renewal, in ms. The rest of LEASE_DURATION_MS is left for speakers and routers
 * to withdraw the routes.
 */
export const SURE_MS = 10_000

/** A strict GlobalService's Lease as stored in one API server. All fields are '' if the Lease does not exist. */
export type StrictLease = Readonly<{
  /** Name of the cluster that holds the Lease. */
  holder: string
  uid: string
  version: string
  /** Comma-separated names of the three API servers, as configured in the holder. */
  apiServers: string
}>

/** A Lease together with the bounds on the local time at which this version was written. */
export type Vote = StrictLease &
  Readonly<{
    notBeforeMs: number
    notAfterMs: number
    /** Time at which the last request that returned this version was sent. */
    askedMs: number
  }>

/**
 * What the local cluster should do with the Leases: acquire them (`take`), renew them only if it already holds them
 * (`keep`), or let them expire for another cluster (`leave`).
 */
export type Wish = 'take' | 'keep' | 'leave'

/** Times at which a request was sent and its response was received, in ms. */
export type RoundTrip = Readonly<{ sentMs: number; answeredMs: number }>

/**
 * Returns the observed Lease after a read. A new version must have been written after the last request that returned
 * the old one. The first version observed may have any age.
 */
export function afterAnswer(before: Vote | undefined, lease: StrictLease, { sentMs, answeredMs }: RoundTrip): Vote {
  if (before?.version === lease.version && before.uid === lease.uid) return { ...before, askedMs: sentMs }
  return { ...lease, notBeforeMs: before?.askedMs ?? Number.NEGATIVE_INFINITY, notAfterMs: answeredMs, askedMs: sentMs }
}

/** Returns the observed Lease after a successful local write. The new version is no older than the request. */
export function recordWrite(lease: StrictLease, { sentMs, answeredMs }: RoundTrip): Vote {
  return { ...lease, notBeforeMs: sentMs, notAfterMs: answeredMs, askedMs: sentMs }
}

/**
 * Returns the time in ms until which a cluster is guaranteed to hold two Leases. A time in the past means that it has
 * no quorum.
 */
export function sureUntilMs(cluster: string, votes: readonly Vote[]): number {
  // Leases are deduplicated by UID, because two Secrets may point to the same API server.
  const own = new Map(votes.filter(({ holder }) => holder === cluster).map((vote) => [vote.uid, vote.notBeforeMs]))
  return ([...own.values()].toSorted((a, b) => b - a)[MAJORITY - 1] ?? Number.NEGATIVE_INFINITY) + SURE_MS
}

export type Poll = Readonly<{
  /** Member clusters, in order of preference. */
  members: readonly string[]
  /** Leases from the API servers that responded in the latest round. */
  votes: readonly Vote[]
  nowMs: number
}>

/**
 * Returns the cluster that holds the most unexpired Leases, with ties broken by order of preference. Returns null if
 * all Leases have expired.
 */
export function frontRunner({ members, votes, nowMs }: Poll): string | null {
  const running = votes.filter((vote) => vote.holder !== '' && !hasEnded(vote, nowMs))
  const counts = [...Map.groupBy(running, ({ holder }) => holder)].map(([cluster, { length }]) => {
    return { cluster, leases: length }
  })
  const placeOf = (cluster: string) => (members.includes(cluster) ? members.indexOf(cluster) : members.length)
  return counts.toSorted((a, b) => b.leases - a.leases || placeOf(a.cluster) - placeOf(b.cluster))[0]?.cluster ?? null
}

/**
 * Returns the Leases that the local cluster should write now. `apiServers` are the locally configured API server names.
 *
 * Only the leading holder writes, so the loser does not keep the third Lease, and two clusters with one Lease each do
 * not deadlock. A missing Lease is created without a holder and must expire like any other, because it may have been
 * deleted while a cluster still relies on it.
 */
export function leasesToWrite(
  poll: Poll,
  { self, wish, apiServers }: Readonly<{ self: string; wish: Wish; apiServers: string }>,
): readonly Vote[] {
  const { votes, nowMs } = poll
  const first = frontRunner(poll)
  const isTurn = first === null ? wish === 'take' : first === self && wish !== 'leave'
  if (!isTurn || votes.length < MAJORITY) return []
  const isFree = (vote: Vote) => hasEnded(vote, nowMs) && !isOfOthers(vote, apiServers)
  return votes.filter((vote) => vote.version === '' || vote.holder === self || isFree(vote))
}

/**
 * Returns whether the holder of a Lease uses a different set of API servers. It may then hold two Leases that the local
 * cluster cannot see.
 */
export function isOfOthers({ holder, apiServers }: StrictLease, ours: string): boolean {
  return holder !== '' && apiServers !== ours
}

function hasEnded({ notAfterMs }: Vote, nowMs: number): boolean {
  return nowMs - notAfterMs >= LEASE_MS
}
