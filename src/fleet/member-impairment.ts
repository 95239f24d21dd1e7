// SPDX-License-Identifier: Apache-2.0
/**
 * Classifies how fit a member cluster is to receive traffic, based on its report and on the probes of all clusters.
 * Routes, DNS and balancers all use this order. Missing information lowers a member's priority, but never causes
 * NXDOMAIN or withdraws a route.
 */
import type { ClusterReport } from './member-status.ts'

/**
 * Reasons to avoid a member cluster, ordered from best to worst. Null means that it can serve, as recently observed by
 * at least the cluster itself. `unknown` means that it is unreachable and no other cluster observes it.
 */
export const MEMBER_IMPAIRMENTS = [null, 'drained', 'unknown', 'failing', 'withoutEndpoints'] as const
export type MemberImpairment = (typeof MEMBER_IMPAIRMENTS)[number]

/** The rank and drain state that a cluster reported when it was last read, with the monotonic time of that read. */
export type LastClusterReport = Pick<ClusterReport, 'rank' | 'isDrained'> & Readonly<{ atMs: number }>

export type FleetView = Readonly<{
  /** Name of the local cluster. */
  self: string
  /** All member clusters, in order of preference. */
  members: readonly string[]
  /** Current reports of the local cluster and of the reachable remote clusters, keyed by cluster. */
  reports: ReadonlyMap<string, ClusterReport>
  /** Last report of each cluster, including clusters that are no longer reachable. */
  lastReports: ReadonlyMap<string, LastClusterReport>
  /** Whether the fleet has a witness: an address outside all clusters that is probed to detect isolation. */
  hasWitness: boolean
}>

/**
 * Returns the impairment of a member cluster, or null if it is healthy. The member's report is trusted unless all other
 * clusters that observe it see it fail, because it may be mistaken or compromised. Their DNS servers and balancers then
 * send clients elsewhere. The member still controls its routes.
 */
export function getMemberImpairment(member: string, { self, reports, lastReports }: FleetView): MemberImpairment {
  const report = reports.get(member)
  if (report?.endpoints === 0) return 'withoutEndpoints'
  const selfObserved = report?.observedHealth.get(member)
  if (selfObserved?.health === 'down') return 'failing'
  const others = [...reports].filter(([name]) => name !== member)
  const observed = others.flatMap(([, { observedHealth }]) => observedHealth.get(member)?.health ?? [])
  const known = observed.filter((health) => health !== 'unknown')
  // After a restart, the local cluster need not wait for more probes if its first probe agrees with all other clusters.
  const trustsOthers = member !== self || (selfObserved?.health === 'unknown' && selfObserved.reason !== '')
  if (trustsOthers && known.length > 0 && known.every((health) => health === 'down')) return 'failing'
  if (!report && known.length === 0) return 'unknown'
  return (report ?? lastReports.get(member))?.isDrained ? 'drained' : null
}

/**
 * Returns whether the local cluster reaches no other cluster or witness and may be the isolated side of a partition.
 * Always false for two clusters without a witness, where this cannot be determined.
 */
export function isLocalClusterIsolated({ self, members, reports, hasWitness }: FleetView): boolean {
  const isConnected = reports.get(self)?.isConnected ?? true
  return !isConnected && (members.length > 2 || (members.length === 2 && hasWitness))
}
