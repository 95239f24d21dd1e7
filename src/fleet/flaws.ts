// SPDX-License-Identifier: Apache-2.0
/**
 * How good a choice a member is, from what it says itself and what all clusters see of it. Routes, names and balancers use
 * this one order. Missing knowledge makes a member a later choice. It never denies a name, and never takes a route away.
 */
import type { ClusterReport } from './report.ts'

/**
 * What speaks against a member, the worst last. Null: it serves, and somebody has seen that lately, if only the cluster
 * itself. `unknown`: it cannot be reached, and nobody else sees it.
 */
export const FLAWS = [null, 'drained', 'unknown', 'failing', 'withoutEndpoints'] as const
export type MemberFlaw = (typeof FLAWS)[number]

/** What a cluster said when it was last read. */
export type LastWord = Pick<ClusterReport, 'rank' | 'isDrained'> & Readonly<{ atMs: number }>

export type FleetView = Readonly<{
  /** The name of our own cluster. */
  self: string
  /** All member clusters, in order of preference. */
  members: readonly string[]
  /** By cluster: what it says; only clusters that can be reached, and our own. */
  reports: ReadonlyMap<string, ClusterReport>
  /** By cluster; also of those that cannot be reached any more. */
  lastWords: ReadonlyMap<string, LastWord>
  /** Whether this fleet has a witness: an address outside all clusters. */
  hasWitness: boolean
}>

/**
 * What speaks against a member. What the member says of itself counts, unless all other clusters that see the member see it
 * fail: it may be wrong or stolen. Their names and balancers then lead elsewhere. The member still decides about its own routes.
 */
export function flawOf(member: string, { self, reports, lastWords }: FleetView): MemberFlaw {
  const report = reports.get(member)
  if (report?.endpoints === 0) return 'withoutEndpoints'
  const own = report?.sightings.get(member)
  if (own?.health === 'down') return 'failing'
  const others = [...reports].filter(([name]) => name !== member)
  const seen = others.flatMap(([, { sightings }]) => sightings.get(member)?.health ?? [])
  const known = seen.filter((health) => health !== 'unknown')
  // After a restart, we need not wait for more probes of our own if the first one agrees with all others.
  const isOpen = member !== self || (own?.health === 'unknown' && own.why !== '')
  if (isOpen && known.length > 0 && known.every((health) => health === 'down')) return 'failing'
  if (!report && known.length === 0) return 'unknown'
  return (report ?? lastWords.get(member))?.isDrained ? 'drained' : null
}

/** Whether our cluster reaches nobody else, and may be the one that is cut off. Of two without a witness, nobody can tell. */
export function isIsolated({ self, members, reports, hasWitness }: FleetView): boolean {
  const isConnected = reports.get(self)?.isConnected ?? true
  return !isConnected && (members.length > 2 || (members.length === 2 && hasWitness))
}
