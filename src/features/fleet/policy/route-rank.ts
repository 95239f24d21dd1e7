// SPDX-License-Identifier: Apache-2.0
/**
 * Computes the rank with which the local cluster announces the address of a GlobalService. Routers choose among the
 * announced routes, so clusters need no consensus, and no cluster withdraws its routes: if all others are lost, the
 * worst-ranked one still serves.
 *
 * With immediate failback, the rank of a cluster is its position in `spec.clusters`. Otherwise one cluster is active:
 * its rank is its position, and the ranks of all others come after the last position. If a partition leaves two
 * clusters active, routers prefer the one listed first. A cluster becomes active only several seconds after losing
 * contact with the active cluster, and only if it knows that it is not isolated itself.
 *
 * With two clusters and no witness, neither can know that. The preferred cluster therefore does not outrank an active
 * peer that it has lost contact with. It announces the backup rank, which wins only if the peer's routes are really
 * gone (`isBackingUp`).
 *
 * Rank 0 is reserved. A failing cluster whose fleet controller or API server is down keeps its routes. The next cluster
 * then takes rank 0 to override them.
 */
import type { FleetRoutePreference } from '../../../model/fleet/fleet-annotations.ts'
import type { GlobalService } from './global-service.ts'
import {
  getMemberImpairment,
  isLocalClusterIsolated,
  type MemberClusterObservations,
  type MemberImpairment,
} from './member-impairment.ts'

/**
 * Time to wait before trusting a changed view. It exceeds what a returning cluster needs to read the other clusters,
 * and what a cluster needs to notice that it is isolated.
 */
const STABILIZATION_MS = 5000
const OVERRIDE_RANK = 0

export type RouteRankState = Readonly<{
  route: FleetRoutePreference
  /** Monotonic time since which each member has been unimpaired, keyed by cluster. */
  healthySinceMs: ReadonlyMap<string, number>
  /** Last report of each member, with its time on the monotonic clock. */
  lastReports?: MemberClusterObservations['lastReports']
  /** Monotonic time at which the local cluster was last isolated, or null if it never was. */
  isolatedMs?: number | null
  /** Set if `route` was restored from the state that a previous process left behind. */
  isRestored?: true
}>

/**
 * A member cluster as a candidate for a GlobalService's traffic. `rank` is the last known preference rank of its BGP
 * routes, or null if it has no routes or its rank is unknown.
 */
export type RankedMemberCluster = Readonly<{ name: string; impairment: MemberImpairment; rank: number | null }>

export type RouteRankDecision = RouteRankState &
  Readonly<{
    /** All member clusters, in order of preference. */
    candidates: readonly RankedMemberCluster[]
  }>

export type RouteRankInput = Omit<MemberClusterObservations, 'lastReports'> &
  Readonly<{
    service: Pick<GlobalService, 'policy' | 'failbackMs'>
    /**
     * Reports that clusters wrote before they became unreachable and have not confirmed since. Their routes may still
     * match these reports.
     */
    unconfirmed?: MemberClusterObservations['reports']
    /** State from the previous decision, or null if there was none. */
    previous: RouteRankState | null
    /** Current time on the monotonic clock. */
    nowMs: number
  }>

type RankingView = MemberClusterObservations & Pick<RouteRankInput, 'service'>

/** The ranking input together with the values derived from it that determine the local rank. */
type RankContext = RouteRankInput &
  MemberClusterObservations &
  Readonly<{ otherMembers: readonly RankedMemberCluster[]; healthySinceMs: ReadonlyMap<string, number> }>

/**
 * Decides the preference rank of the local cluster's BGP routes for one GlobalService. The local cluster must be a
 * member and have an entry in `reports`.
 */
export function decideRouteRank(input: RouteRankInput): RouteRankDecision {
  const { self, previous, nowMs } = input
  const view = { ...input, lastReports: mergeLastReports(input) }
  const all = listRankedMemberClusters(view)
  const healthy = all.filter(({ impairment }) => impairment === null)
  const healthySinceMs = new Map(healthy.map(({ name }) => [name, previous?.healthySinceMs.get(name) ?? nowMs]))
  const impairment = all.find(({ name }) => name === self)?.impairment ?? null
  const rank = computeLocalRank(impairment, {
    ...view,
    healthySinceMs,
    otherMembers: all.filter(({ name }) => name !== self),
  })
  const local = { name: self, impairment, rank: impairment === 'withoutEndpoints' ? null : (rank ?? 0) }
  const candidates = all.map((member) => (member.name === self ? local : member))
  return {
    route: { announces: true, rank },
    healthySinceMs,
    lastReports: view.lastReports,
    isolatedMs: getLastIsolatedMs(view),
    candidates,
  }
}

function mergeLastReports({
  reports,
  unconfirmed,
  previous,
  nowMs,
}: RouteRankInput): MemberClusterObservations['lastReports'] {
  const received = [...(unconfirmed ?? []), ...reports].map(
    ([name, { rank, isDrained }]) => [name, { rank, isDrained, atMs: nowMs }] as const,
  )
  return new Map([...(previous?.lastReports ?? []), ...received])
}

/**
 * Returns all member clusters in order of preference, each with the reason to avoid it, if any, and the last known rank
 * of its BGP routes. The local cluster has its previous rank.
 */
export function listRankedMemberClusters(view: RankingView): readonly RankedMemberCluster[] {
  return view.members.map((name) => ({
    name,
    impairment: getMemberImpairment(name, view),
    rank: getKnownRank(name, view),
  }))
}

/** Tiers of route ranks, best first. Each tier has one rank for each position in `spec.clusters`. */
const RANK_TIERS = { holding: 0, waiting: 1, drained: 2, failing: 3 } as const

function computeTierRank(
  tier: keyof typeof RANK_TIERS,
  member: string,
  { service, members }: Pick<RouteRankInput, 'service' | 'members'>,
) {
  const position = service.policy === 'failover' ? members.indexOf(member) : 0
  return 1 + RANK_TIERS[tier] * members.length + position
}

/**
 * Returns the BGP route rank for a cluster that should not serve a GlobalService. It is worse (higher) than any rank
 * that a member cluster can have.
 */
export function computeWorstRouteRank(members: readonly string[]): number {
  return 1 + Object.keys(RANK_TIERS).length * members.length
}

/** Returns the route rank of the local cluster, or null if it announces without a rank, like all other clusters. */
function computeLocalRank(impairment: MemberImpairment, context: RankContext): number | null {
  const { service, self } = context
  const isDemoted = impairment === 'failing' || (impairment === 'drained' && !isHandingOver(context))
  if (service.policy !== 'failover' && !isDemoted) return null
  const shouldBeActive = service.failbackMs === 0 || impairment === 'drained' || shouldHoldTraffic(context)
  const healthyTier = shouldBeActive ? 'holding' : 'waiting'
  const regularRank = computeTierRank(isDemoted ? impairment : healthyTier, self, context)
  const rank = impairment === null && isBackingUp(shouldBeActive, context) ? computeBackupRank(context) : regularRank
  return (impairment === null || impairment === 'drained') && shouldOverrideStuckRoute(rank, context)
    ? OVERRIDE_RANK
    : rank
}

function isPairWithoutWitness({ members, hasWitness }: RankContext): boolean {
  return members.length === 2 && !hasWitness
}

/**
 * Returns the rank with which the preferred cluster of a pair serves only if its peer is gone. It equals its rank when
 * drained: worse than that of a healthy peer, and better than that of a drained or failing peer.
 */
function computeBackupRank(context: RankContext): number {
  return computeTierRank('drained', context.members[0] ?? '', context)
}

/**
 * Returns whether the local cluster is the preferred one of a pair without a witness and has lost contact with a peer
 * that may still be active. `shouldBeActive` is true if the regular rules would make it active now. The backup rank
 * stays until the peer is readable again, so that a restarting peer sees it and leaves the traffic here.
 */
function isBackingUp(shouldBeActive: boolean, context: RankContext): boolean {
  const { service, self, members, reports, otherMembers, previous, healthySinceMs, nowMs } = context
  const [peer] = otherMembers
  if (!isPairWithoutWitness(context) || self !== members[0] || !peer || reports.has(peer.name)) return false
  if (!previous?.route.announces || isActiveRank(previous.route.rank, members)) return false
  const { failbackMs } = service
  if (failbackMs !== 'manual' && nowMs - (healthySinceMs.get(self) ?? nowMs) >= failbackMs) return false
  const wasBackingUp = previous.route.rank === computeBackupRank(context)
  return peer.impairment === 'unknown' ? shouldBeActive || wasBackingUp : wasBackingUp && !shouldBeActive
}

/**
 * Returns whether a drained cluster must stay active until another cluster has taken over. Otherwise a very short drain
 * would end with the traffic in the same cluster.
 */
function isHandingOver(context: RankContext): boolean {
  const { service, members, previous, otherMembers } = context
  // A peer with the backup rank would wait for this cluster for as long as the partition lasts.
  if (isPairWithoutWitness(context) && otherMembers.some(({ impairment }) => impairment === 'unknown')) return false
  const wasActive = previous?.route.announces === true && isActiveRank(previous.route.rank, members)
  return (
    service.failbackMs !== 0 &&
    wasActive &&
    !otherMembers.some((other) => other.impairment === null && isActiveRank(other.rank, members))
  )
}

/**
 * Returns whether the local cluster must take rank 0 because a better route leads to a failing cluster that cannot
 * update its rank. The best remaining cluster that can act takes over, and keeps rank 0 until the failing cluster is
 * observed to serve again.
 */
function shouldOverrideStuckRoute(rank: number, context: RankContext): boolean {
  const { service, self, members, reports, otherMembers, lastReports, previous } = context
  const wasOverriding = previous?.route.announces === true && previous.route.rank === OVERRIDE_RANK
  const observesDown = (observer: string, name: string) =>
    reports.get(observer)?.observedHealth.get(name)?.health === 'down'
  // After its API server recovers, its speakers may learn the new rank up to 30 s later than this controller does.
  const isRankPending = (name: string) => wasOverriding && observesDown(self, name)
  const getLastRank = (name: string) =>
    (isRankPending(name) ? null : lastReports.get(name)?.rank) ?? computeTierRank('holding', name, context)
  const better = otherMembers
    .map((other) => ({ ...other, last: getLastRank(other.name) }))
    .filter(({ name, last }) => last < rank && lastReports.get(name)?.rank !== null)
  // Only local observations are trusted, because a remote cluster may report false ones.
  const isStuck = ({ name, impairment }: RankedMemberCluster) =>
    isRankPending(name) ||
    (!reports.has(name) &&
      (observesDown(self, name) || (wasOverriding && (impairment !== null || service.failbackMs !== 0))))
  // An unreadable cluster may have ended its override. Of two that override, only the less preferred one yields.
  const keepsOverride = (name: string) =>
    reports.has(name) && (!wasOverriding || members.indexOf(name) < members.indexOf(self))
  const healthy = better.filter(
    (other) =>
      other.impairment === null && !isStuck(other) && (other.last !== OVERRIDE_RANK || keepsOverride(other.name)),
  )
  return better.some((stuck) => {
    return isStuck(stuck) && !healthy.some(({ name, last }) => observesDown(name, stuck.name) || last < stuck.last)
  })
}

/**
 * Returns the last known route rank of a member, or null if it has none or it is unknown. An unreachable cluster keeps
 * its routes as long as it is running.
 */
function getKnownRank(member: string, view: RankingView): number | null {
  const report = view.reports.get(member)
  if (report) return report.endpoints === 0 ? null : report.rank
  if (getMemberImpairment(member, view) === 'unknown') return null
  const { policy, failbackMs } = view.service
  if (policy !== 'failover') return 0
  return view.lastReports.get(member)?.rank ?? computeTierRank(failbackMs === 0 ? 'holding' : 'waiting', member, view)
}

/**
 * Returns whether neither the active cluster was lost nor the local cluster was isolated within STABILIZATION_MS.
 * During a partition, the loss of contact, the failed probes and the isolation are detected in any order.
 */
function isViewStable(context: RankContext): boolean {
  const { members, reports, lastReports, nowMs } = context
  const isRecent = (atMs: number | null) => atMs !== null && nowMs - atMs < STABILIZATION_MS
  const hasLostHolder = [...lastReports].some(([name, { rank, atMs }]) => {
    return !reports.has(name) && isActiveRank(rank, members) && isRecent(atMs)
  })
  return !hasLostHolder && !isRecent(getLastIsolatedMs(context))
}

function getLastIsolatedMs(input: RouteRankInput & MemberClusterObservations): number | null {
  return isLocalClusterIsolated(input) ? input.nowMs : (input.previous?.isolatedMs ?? null)
}

function isActiveRank(rank: number | null, members: readonly string[]): boolean {
  return rank !== null && rank <= members.length
}

/**
 * Returns whether the local cluster should become or stay the active cluster. It must be unimpaired, and only one
 * cluster is active at a time.
 */
function shouldHoldTraffic(context: RankContext): boolean {
  const { service, self, members, previous, nowMs, otherMembers, healthySinceMs } = context
  if (!healthySinceMs.has(self)) return false
  const isPreferred = (name: string) => members.indexOf(name) < members.indexOf(self)
  const holders = otherMembers.filter(({ impairment, rank }) => impairment === null && isActiveRank(rank, members))
  const preferred = members.filter((name) => isPreferred(name) && healthySinceMs.has(name))
  const isHealthyFor = (name: string, ms: number) => nowMs - (healthySinceMs.get(name) ?? nowMs) >= ms
  const { failbackMs } = service
  if (!previous?.route.announces || !isActiveRank(previous.route.rank, members)) {
    // Once failback is due, a cluster that still claims to be active is either about to yield or reporting falsely.
    const isDue = failbackMs !== 'manual' && isHealthyFor(self, failbackMs + STABILIZATION_MS)
    return (holders.length === 0 || isDue) && preferred.length === 0 && isViewStable(context)
  }
  const isBackup = ({ name, impairment, rank }: RankedMemberCluster) =>
    impairment === null && isPreferred(name) && rank === computeBackupRank(context)
  if (previous.isRestored && isPairWithoutWitness(context) && otherMembers.some(isBackup)) return false
  // Two clusters are active after a partition, or when a lost cluster returns. The returning cluster yields.
  if (holders.some(({ name }) => previous.isRestored || (isPreferred(name) && isHealthyFor(name, STABILIZATION_MS))))
    return false
  return failbackMs === 'manual' || !preferred.some((name) => isHealthyFor(name, failbackMs))
}
