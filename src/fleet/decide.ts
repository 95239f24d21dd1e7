// SPDX-License-Identifier: Apache-2.0
/**
 * Decides with which rank our cluster announces the address of a GlobalService. Routers choose among what is announced, so
 * nobody has to agree, and no cluster withdraws its routes: if all others are lost, the worst one still serves.
 *
 * If traffic returns to a preferred cluster at once, the rank of a cluster is its place in the order. Otherwise one cluster holds
 * the traffic: its rank is its place, and the ranks of all others come after the last place. If two clusters hold the traffic
 * because a link is cut, routers prefer the first of the two in the order. A cluster takes the traffic only some seconds after
 * it has lost the holder, and only if it knows that it is not cut off itself.
 *
 * Of two clusters without a witness, neither can know that. So the preferred one does not outrank a holder that it has lost. It
 * announces the backup rank, which wins only if the routes of the holder are really gone (`isBackingUp`).
 *
 * The first rank is kept free. A cluster that fails, and whose fleet controller or API server is gone, keeps its routes. Then
 * the next one takes this rank, and has the traffic.
 */
import type { FleetRoute } from '../model/fleet.ts'
import { type FleetView, flawOf, isIsolated, type MemberFlaw } from './flaws.ts'
import type { GlobalService } from './global-service.ts'

/** Longer than a cluster needs to read what the others do when it comes back, or to notice that it is cut off. */
const RETURN_MS = 5000

export type FleetMemory = Readonly<{
  route: FleetRoute
  /** By member: since when nothing speaks against it, on a monotonic clock. */
  fineSinceMs: ReadonlyMap<string, number>
  /** By member, on the same clock. */
  lastWords?: FleetView['lastWords']
  /** When our cluster last reached nobody else; null: it always did. */
  isolatedMs?: number | null
  /** `route` is what an earlier process left behind. */
  isRestored?: true
}>

/** How good a choice a member is. `rank` is that of its routes, as last known; null: it has none, or nobody knows. */
export type Choice = Readonly<{ name: string; flaw: MemberFlaw; rank: number | null }>

export type FleetDecision = FleetMemory &
  Readonly<{
    /** All members in their order. */
    choices: readonly Choice[]
  }>

export type FleetScene = Omit<FleetView, 'lastWords'> &
  Readonly<{
    service: Pick<GlobalService, 'policy' | 'failbackMs'>
    /** By cluster: what it said before it was lost, and has not confirmed since. Its routes may still be so. */
    unconfirmed?: FleetView['reports']
    /** The last decision; null: there was none. */
    before: FleetMemory | null
    /** On a monotonic clock. */
    nowMs: number
  }>

type Ranked = FleetView & Pick<FleetScene, 'service'>

/** A scene with all that follows from it for our own rank. */
type Situation = FleetScene &
  FleetView &
  Readonly<{ others: readonly Choice[]; fineSinceMs: ReadonlyMap<string, number> }>

/** Decides for our own cluster, which is a member and has a report. */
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

/** All members in their order, with the rank that our own cluster had so far. */
export function choicesOf(view: Ranked): readonly Choice[] {
  return view.members.map((name) => ({ name, flaw: flawOf(name, view), rank: knownRank(name, view) }))
}

/** The blocks of ranks: each has one for every place in the order. */
const BLOCKS = { holding: 0, waiting: 1, drained: 2, failing: 3 } as const

function rankIn(
  block: keyof typeof BLOCKS,
  member: string,
  { service, members }: Pick<FleetScene, 'service' | 'members'>,
) {
  const place = service.policy === 'failover' ? members.indexOf(member) : 0
  return 1 + BLOCKS[block] * members.length + place
}

/** Rank of a cluster that should not serve: all that members have is lower. */
export function lastRank(members: readonly string[]): number {
  return 1 + Object.keys(BLOCKS).length * members.length
}

/** Null: our cluster announces like all others. */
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
 * The rank by which the preferred cluster of a pair says that it serves if the other one is gone. It is the rank that it would have
 * if it were drained: worse than that of a healthy peer, and better than that of a drained or failing one.
 */
function computeBackupRank(situation: Situation): number {
  return rankIn('drained', situation.members[0] ?? '', situation)
}

/**
 * Whether our cluster is the preferred one of a pair without a witness, and has lost a peer that may still have the traffic.
 * `hasTurn`: by the usual rules it would take the traffic now. It goes on until it reads the peer again, so that a peer that
 * restarts sees the backup rank, and leaves the traffic here.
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

/** A drained cluster keeps the traffic until another one has it, or it would take it back when its drain ends at once. */
function isHandingOver(situation: Situation): boolean {
  const { service, members, before, others } = situation
  // A peer with the backup rank would wait for us for as long as the partition lasts.
  if (isPairWithoutWitness(situation) && others.some(({ flaw }) => flaw === 'unknown')) return false
  const hadIt = before?.route.announces === true && isHeldAt(before.route.rank, members)
  return (
    service.failbackMs !== 0 && hadIt && !others.some((other) => other.flaw === null && isHeldAt(other.rank, members))
  )
}

/**
 * Whether a better route than ours leads to a cluster that fails and cannot change it. The best of the others that can do
 * something takes over, and stays until that cluster is seen to serve.
 */
function isStandIn(rank: number, situation: Situation): boolean {
  const { service, self, reports, others, lastWords, before } = situation
  const stoodIn = before?.route.announces === true && before.route.rank === 0
  const seesFail = (by: string, name: string) => reports.get(by)?.sightings.get(name)?.health === 'down'
  // When its API server is back, its speakers may learn of its new rank half a minute later than we do.
  const isLate = (name: string) => stoodIn && seesFail(self, name)
  const lastOf = (name: string) =>
    (isLate(name) ? null : lastWords.get(name)?.rank) ?? rankIn('holding', name, situation)
  const better = others
    .map((other) => ({ ...other, last: lastOf(other.name) }))
    .filter(({ name, last }) => last < rank && lastWords.get(name)?.rank !== null)
  // Only what we see ourselves counts: another cluster may lie about it.
  const isStuck = ({ name, flaw }: Choice) =>
    isLate(name) ||
    (!reports.has(name) && (seesFail(self, name) || (stoodIn && (flaw !== null || service.failbackMs !== 0))))
  const fine = better.filter((other) => other.flaw === null && !isStuck(other))
  return better.some((stuck) => {
    return isStuck(stuck) && !fine.some(({ name, last }) => seesFail(name, stuck.name) || last < stuck.last)
  })
}

/** A cluster that cannot be reached keeps its routes, if it is still there. */
function knownRank(member: string, view: Ranked): number | null {
  const report = view.reports.get(member)
  if (report) return report.endpoints === 0 ? null : report.rank
  if (flawOf(member, view) === 'unknown') return null
  const { policy, failbackMs } = view.service
  if (policy !== 'failover') return 0
  return view.lastWords.get(member)?.rank ?? rankIn(failbackMs === 0 ? 'holding' : 'waiting', member, view)
}

/** When links are cut, we notice that we have lost the holder, that it is down, and that we are isolated in any order. */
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

/** Whether our cluster takes or keeps the traffic. Nothing may speak against it, and one cluster holds it at a time. */
function holds(situation: Situation): boolean {
  const { service, self, members, before, nowMs, others, fineSinceMs } = situation
  if (!fineSinceMs.has(self)) return false
  const isPreferred = (name: string) => members.indexOf(name) < members.indexOf(self)
  const holders = others.filter(({ flaw, rank }) => flaw === null && isHeldAt(rank, members))
  const preferred = members.filter((name) => isPreferred(name) && fineSinceMs.has(name))
  const isFineFor = (name: string, ms: number) => nowMs - (fineSinceMs.get(name) ?? nowMs) >= ms
  const { failbackMs } = service
  if (!before?.route.announces || !isHeldAt(before.route.rank, members)) {
    // Who has it in our place gives way at the failback, or lies.
    const isDue = failbackMs !== 'manual' && isFineFor(self, failbackMs + RETURN_MS)
    return (holders.length === 0 || isDue) && preferred.length === 0 && knowsOthers(situation)
  }
  const isBackup = ({ name, flaw, rank }: Choice) =>
    flaw === null && isPreferred(name) && rank === computeBackupRank(situation)
  if (before.isRestored && isPairWithoutWitness(situation) && others.some(isBackup)) return false
  // Two hold it after a link was cut, or when a lost cluster comes back, which then gives way.
  if (holders.some(({ name }) => before.isRestored || (isPreferred(name) && isFineFor(name, RETURN_MS)))) return false
  return failbackMs === 'manual' || !preferred.some((name) => isFineFor(name, failbackMs))
}
