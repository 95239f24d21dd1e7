// SPDX-License-Identifier: Apache-2.0
/**
 * The Leases of a strict GlobalService: one in each of three API servers. The cluster that holds two of them may serve.
 *
 *   0 s   the holder sends a renewal
 *   10 s  the holder has stopped, unless it has renewed two Leases again (SURE_MS)
 *   15 s  another cluster may take a Lease that it has seen unchanged for so long (LEASE_MS)
 *
 * Nobody gives a Lease back early, because a speaker may still rely on it. All times are from one clock of our own that also
 * runs while the machine sleeps. The times in a Lease are for people.
 */

export const API_SERVERS = 3
export const MAJORITY = 2
/** How long other clusters wait after a renewal. */
export const LEASE_MS = 15_000
/** How long the holder relies on a renewal. The rest of LEASE_MS is for speakers and routers to withdraw. */
export const SURE_MS = 10_000

/** A Lease as an API server has it. All fields are '' if there is none. */
export type StrictLease = Readonly<{
  /** The name of a cluster. */
  holder: string
  uid: string
  version: string
  /** The names of the three API servers, as the holder knows them. */
  apiServers: string
}>

/** A Lease, and between which times somebody wrote this version. */
export type Vote = StrictLease &
  Readonly<{
    notBeforeMs: number
    notAfterMs: number
    /** When we sent the last request that showed this version. */
    askedMs: number
  }>

/** `take`: our cluster should serve. `keep`: only if it does already. `leave`: another cluster should. */
export type Wish = 'take' | 'keep' | 'leave'

/** When a request was sent, and when its answer came. */
export type RoundTrip = Readonly<{ sentMs: number; answeredMs: number }>

/**
 * What is known after the answer to a read. A new version is younger than the last request that showed the old one.
 * The first version that we see may have any age.
 */
export function afterAnswer(before: Vote | undefined, lease: StrictLease, { sentMs, answeredMs }: RoundTrip): Vote {
  if (before?.version === lease.version && before.uid === lease.uid) return { ...before, askedMs: sentMs }
  return { ...lease, notBeforeMs: before?.askedMs ?? Number.NEGATIVE_INFINITY, notAfterMs: answeredMs, askedMs: sentMs }
}

/** Returns what is known after our own write has succeeded: the new version is not older than the request. */
export function recordWrite(lease: StrictLease, { sentMs, answeredMs }: RoundTrip): Vote {
  return { ...lease, notBeforeMs: sentMs, notAfterMs: answeredMs, askedMs: sentMs }
}

/** Until when the cluster surely holds two Leases; a time in the past: it does not. */
export function sureUntilMs(cluster: string, votes: readonly Vote[]): number {
  // Two Secrets may lead to the same API server.
  const own = new Map(votes.filter(({ holder }) => holder === cluster).map((vote) => [vote.uid, vote.notBeforeMs]))
  return ([...own.values()].toSorted((a, b) => b - a)[MAJORITY - 1] ?? Number.NEGATIVE_INFINITY) + SURE_MS
}

export type Poll = Readonly<{
  /** Member clusters, in order of preference. */
  members: readonly string[]
  /** Of the API servers that have just answered. */
  votes: readonly Vote[]
  nowMs: number
}>

/** The cluster with the most Leases that have not ended, or the first of several with as many; null: all have ended. */
export function frontRunner({ members, votes, nowMs }: Poll): string | null {
  const running = votes.filter((vote) => vote.holder !== '' && !hasEnded(vote, nowMs))
  const counts = [...Map.groupBy(running, ({ holder }) => holder)].map(([cluster, { length }]) => {
    return { cluster, leases: length }
  })
  const placeOf = (cluster: string) => (members.includes(cluster) ? members.indexOf(cluster) : members.length)
  return counts.toSorted((a, b) => b.leases - a.leases || placeOf(a.cluster) - placeOf(b.cluster))[0]?.cluster ?? null
}

/**
 * The Leases that our cluster writes now. Only the front runner writes, so a loser does not keep the third Lease, and two
 * clusters with one Lease each do not block each other. `apiServers` are the names that our cluster knows. A missing Lease is
 * created without a holder, and has to end like any other: somebody may have deleted it while a cluster relies on it.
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

/** Whether the holder counts other API servers than we do. Then it may have two Leases that we do not see. */
export function isOfOthers({ holder, apiServers }: StrictLease, ours: string): boolean {
  return holder !== '' && apiServers !== ours
}

function hasEnded({ notAfterMs }: Vote, nowMs: number): boolean {
  return nowMs - notAfterMs >= LEASE_MS
}
