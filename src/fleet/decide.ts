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
import type { FleetRoute } from '../model/fleet.ts'
import { type FleetView, flawOf, isIsolated, type MemberFlaw } from './flaws.ts'
import type { GlobalService } from './global-service.ts'

/**
 * Time to wait before trusting a changed view. It exceeds what a returning cluster needs to read the other clusters,
 * and what a cluster needs to notice that it is isolated.
 */
const RETURN_MS = 5000

export type FleetMemory = Readonly<{
  route: FleetRoute
  /** Monotonic time since which each member has been unimpaired, keyed by cluster. */
  fineSinceMs: ReadonlyMap<string, number>
  /** Last report of each member, with its time on the monotonic clock. */
  lastWords?: FleetView['lastWords']
  /** Monotonic time at which the local cluster was last isolated, or null if it never was. */
  isolatedMs?: number | null
  /** Set if `route` was restored from the state that a previous process left behind. */
  isRestored?: true
}>

/**
 * A member cluster as a candidate for traffic. `rank` is the last known rank of its routes, or null if it has no routes
 * or its rank is unknown.
 */
export type Choice = Readonly<{ name: string; flaw: MemberFlaw; rank: number | null }>

export type FleetDecision = FleetMemory &
  Readonly<{
    /** All member clusters, in order of preference. */
    choices: readonly Choice[]
  }>

export type FleetScene = Omit<FleetView, 'lastWords'> &
  Readonly<{
    service: Pick<GlobalService, 'policy' | 'failbackMs'>
    /**
     * Reports that clusters wrote before they became unreachable and have not confirmed since. Their routes may still
     * match these reports.
     */
    unconfirmed?: FleetView['reports']
    /** State from the previous decision, or null if there was none. */
    before: FleetMemory | null
    /** Current time on the monotonic clock. */
    nowMs: number
  }>

type Ranked = FleetView & Pick<FleetScene, 'service'>

/** The ranking input together with the values derived from it that determine the local rank. */
type Situation = FleetScene &
  FleetView &
  Readonly<{ others: readonly Choice[]; fineSinceMs: ReadonlyMap<string, number> }>

/**
 * Decides the route rank of the local cluster for one GlobalService. The local cluster must be a member and have an
 * entry in `reports`.
 */
export function decide(scene: FleetScene): FleetDecision {
  const { self, before, nowMs } = scene
  const view = { ...scene, lastWords: lastWordsIn(scene) }
  const all = choicesOf(view)
  const fine = all.filter(({ flaw }) => flaw === null)
  const fineSinceMs = new Map(fine.map(({ name }) => [name, before?.fineSinceMs.get(name) ?? nowMs]))
  const flaw = all.find(({ name }) => name === self)?.flaw ?? null
  const rank = rankOf(flaw, { ...view, fineSinceMs, others: all.filter(({ name }) => name !== self) })
  const own = { name: self, flaw, rank: flaw === 'withoutEndpoints' ? null : (rank ?? 0) }
  const choices = all.map((member) => (member.name === self ? own : member))
  return {
    route: { announces: true, rank },
    fineSinceMs,
    lastWords: view.lastWords,
    isolatedMs: isolatedAt(view),
    choices,
  }
}

function lastWordsIn({ reports, unconfirmed, before, nowMs }: FleetScene): FleetView['lastWords'] {
  const heard = [...(unconfirmed ?? []), ...reports].map(
    ([name, { rank, isDrained }]) => [name, { rank, isDrained, atMs: nowMs }] as const,
  )
  return new Map([...(before?.lastWords ?? []), ...heard])
}

/**
 * Returns all member clusters in order of preference, with their impairment and last known rank. The local cluster has
 * its previous rank.
 */
export function choicesOf(view: Ranked): readonly Choice[] {
  return view.members.map((name) => ({ name, flaw: flawOf(name, view), rank: knownRank(name, view) }))
}

/** Tiers of route ranks, best first. Each tier has one rank for each position in `spec.clusters`. */
const BLOCKS = { holding: 0, waiting: 1, drained: 2, failing: 3 } as const

function rankIn(
  block: keyof typeof BLOCKS,
  member: string,
  { service, members }: Pick<FleetScene, 'service' | 'members'>,
) {
  const place = service.policy === 'failover' ? members.indexOf(member) : 0
  return 1 + BLOCKS[block] * members.length + place
}

/**
 * Returns the route rank for a cluster that should not serve. It is worse (higher) than any rank that a member can
 * have.
 */
export function lastRank(members: readonly string[]): number {
  return 1 + Object.keys(BLOCKS).length * members.length
}

/** Returns the route rank of the local cluster, or null if it announces without a rank, like all other clusters. */
function rankOf(flaw: MemberFlaw, situation: Situation): number | null {
  const { service, self } = situation
  const isBad = flaw === 'failing' || (flaw === 'drained' && !isHandingOver(situation))
  if (service.policy !== 'failover' && !isBad) return null
  const hasTurn = service.failbackMs === 0 || flaw === 'drained' || holds(situation)
  const usual = rankIn(isBad ? flaw : hasTurn ? 'holding' : 'waiting', self, situation)
  const rank = flaw === null && isBackingUp(hasTurn, situation) ? computeBackupRank(situation) : usual
  return (flaw === null || flaw === 'drained') && isStandIn(rank, situation) ? 0 : rank
}

function isPairWithoutWitness({ members, hasWitness }: Situation): boolean {
  return members.length === 2 && !hasWitness
}

/**
 * Returns the rank with which the preferred cluster of a pair serves only if its peer is gone. It equals its rank when
 * drained: worse than that of a healthy peer, and better than that of a drained or failing peer.
 */
function computeBackupRank(situation: Situation): number {
  return rankIn('drained', situation.members[0] ?? '', situation)
}

/**
 * Returns whether the local cluster is the preferred one of a pair without a witness and has lost contact with a peer
 * that may still be active. `shouldBeActive` is true if the regular rules would make it active now. The backup rank
 * stays until the peer is readable again, so that a restarting peer sees it and leaves the traffic here.
 */
function isBackingUp(hasTurn: boolean, situation: Situation): boolean {
  const { service, self, members, reports, others, before, fineSinceMs, nowMs } = situation
  const [peer] = others
  if (!isPairWithoutWitness(situation) || self !== members[0] || !peer || reports.has(peer.name)) return false
  if (!before?.route.announces || isHeldAt(before.route.rank, members)) return false
  const { failbackMs } = service
  if (failbackMs !== 'manual' && nowMs - (fineSinceMs.get(self) ?? nowMs) >= failbackMs) return false
  const wasBackingUp = before.route.rank === computeBackupRank(situation)
  return peer.flaw === 'unknown' ? hasTurn || wasBackingUp : wasBackingUp && !hasTurn
}

/**
 * Returns whether a drained cluster must stay active until another cluster has taken over. Otherwise a very short drain
 * would end with the traffic in the same cluster.
 */
function isHandingOver(situation: Situation): boolean {
  const { service, members, before, others } = situation
  // A peer with the backup rank would wait for this cluster for as long as the partition lasts.
  if (isPairWithoutWitness(situation) && others.some(({ flaw }) => flaw === 'unknown')) return false
  const hadIt = before?.route.announces === true && isHeldAt(before.route.rank, members)
  return (
    service.failbackMs !== 0 && hadIt && !others.some((other) => other.flaw === null && isHeldAt(other.rank, members))
  )
}

/**
 * Returns whether the local cluster must take rank 0 because a better route leads to a failing cluster that cannot
 * update its rank. The best remaining cluster that can act takes over, and keeps rank 0 until the failing cluster is
 * observed to serve again.
 */
function isStandIn(rank: number, situation: Situation): boolean {
  const { service, self, reports, others, lastWords, before } = situation
  const stoodIn = before?.route.announces === true && before.route.rank === 0
  const seesFail = (by: string, name: string) => reports.get(by)?.sightings.get(name)?.health === 'down'
  // After its API server recovers, its speakers may learn the new rank up to 30 s later than this controller does.
  const isLate = (name: string) => stoodIn && seesFail(self, name)
  const lastOf = (name: string) =>
    (isLate(name) ? null : lastWords.get(name)?.rank) ?? rankIn('holding', name, situation)
  const better = others
    .map((other) => ({ ...other, last: lastOf(other.name) }))
    .filter(({ name, last }) => last < rank && lastWords.get(name)?.rank !== null)
  // Only local observations are trusted, because a remote cluster may report false ones.
  const isStuck = ({ name, flaw }: Choice) =>
    isLate(name) ||
    (!reports.has(name) && (seesFail(self, name) || (stoodIn && (flaw !== null || service.failbackMs !== 0))))
  const fine = better.filter((other) => other.flaw === null && !isStuck(other))
  return better.some((stuck) => {
    return isStuck(stuck) && !fine.some(({ name, last }) => seesFail(name, stuck.name) || last < stuck.last)
  })
}

/**
 * Returns the last known route rank of a member, or null if it has none or it is unknown. An unreachable cluster keeps
 * its routes as long as it is running.
 */
function knownRank(member: string, view: Ranked): number | null {
  const report = view.reports.get(member)
  if (report) return report.endpoints === 0 ? null : report.rank
  if (flawOf(member, view) === 'unknown') return null
  const { policy, failbackMs } = view.service
  if (policy !== 'failover') return 0
  return view.lastWords.get(member)?.rank ?? rankIn(failbackMs === 0 ? 'holding' : 'waiting', member, view)
}

/**
 * Returns whether neither the active cluster was lost nor the local cluster was isolated within STABILIZATION_MS.
 * During a partition, the loss of contact, the failed probes and the isolation are detected in any order.
 */
function knowsOthers({ members, reports, lastWords, nowMs, ...view }: Situation): boolean {
  const isRecent = (atMs: number | null) => atMs !== null && nowMs - atMs < RETURN_MS
  const hasLostHolder = [...lastWords].some(([name, { rank, atMs }]) => {
    return !reports.has(name) && isHeldAt(rank, members) && isRecent(atMs)
  })
  return !hasLostHolder && !isRecent(isolatedAt({ members, reports, lastWords, nowMs, ...view }))
}

function isolatedAt(scene: FleetScene & FleetView): number | null {
  return isIsolated(scene) ? scene.nowMs : (scene.before?.isolatedMs ?? null)
}

function isHeldAt(rank: number | null, members: readonly string[]): boolean {
  return rank !== null && rank <= members.length
}

/**
 * Returns whether the local cluster should become or stay the active cluster. It must be unimpaired, and only one
 * cluster is active at a time.
 */
function holds(situation: Situation): boolean {
  const { service, self, members, before, nowMs, others, fineSinceMs } = situation
  if (!fineSinceMs.has(self)) return false
  const isPreferred = (name: string) => members.indexOf(name) < members.indexOf(self)
  const holders = others.filter(({ flaw, rank }) => flaw === null && isHeldAt(rank, members))
  const preferred = members.filter((name) => isPreferred(name) && fineSinceMs.has(name))
  const isFineFor = (name: string, ms: number) => nowMs - (fineSinceMs.get(name) ?? nowMs) >= ms
  const { failbackMs } = service
  if (!before?.route.announces || !isHeldAt(before.route.rank, members)) {
    // Once failback is due, a cluster that still claims to be active is either about to yield or reporting falsely.
    const isDue = failbackMs !== 'manual' && isFineFor(self, failbackMs + RETURN_MS)
    return (holders.length === 0 || isDue) && preferred.length === 0 && knowsOthers(situation)
  }
  const isBackup = ({ name, flaw, rank }: Choice) =>
    flaw === null && isPreferred(name) && rank === computeBackupRank(situation)
  if (before.isRestored && isPairWithoutWitness(situation) && others.some(isBackup)) return false
  // Two clusters are active after a partition, or when a lost cluster returns. The returning cluster yields.
  if (holders.some(({ name }) => before.isRestored || (isPreferred(name) && isFineFor(name, RETURN_MS)))) return false
  return failbackMs === 'manual' || !preferred.some((name) => isFineFor(name, failbackMs))
}
