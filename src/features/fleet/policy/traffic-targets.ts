// SPDX-License-Identifier: Apache-2.0
/**
 * Selects the member clusters to which DNS records and HAProxy send the clients of a GlobalService. Both can
 * distinguish only clusters that have separate addresses.
 */
import type { Ip } from '../../../net/ip.ts'
import type { GlobalService } from './global-service.ts'
import { MEMBER_IMPAIRMENTS } from './member-impairment.ts'
import type { RankedMemberCluster } from './route-rank.ts'

export type TrafficTarget = Readonly<{
  cluster: string
  ips: readonly Ip[]
  /** Relative share of the traffic. It is at least 1, even for a cluster with weight 0. */
  weight: number
  /** Whether clients are sent to this cluster. The other targets are backups, in list order. */
  isServing: boolean
}>

export type TrafficTargetInput = Readonly<{
  service: Pick<GlobalService, 'policy' | 'weights'>
  /** All member clusters, in order of preference. */
  candidates: readonly RankedMemberCluster[]
  /** Last known addresses, keyed by cluster. */
  addresses: ReadonlyMap<string, readonly Ip[]>
}>

/** A target with its sort keys, for both of which lower is better. `penalty` is the index of its impairment. */
type RankedTarget = Omit<TrafficTarget, 'isServing'> & Readonly<{ penalty: number; priority: number }>

const UNKNOWN_PENALTY = MEMBER_IMPAIRMENTS.indexOf('unknown')

/**
 * Returns the member clusters with a known address as targets for DNS and HAProxy, best first. If all clusters are
 * impaired, the least impaired clusters get the clients. A faulty health check therefore cannot leave a hostname
 * without records. If the health of the best cluster is unknown, all clusters of unknown health get the clients.
 */
export function selectTrafficTargets({ service, candidates, addresses }: TrafficTargetInput): readonly TrafficTarget[] {
  const known = candidates.flatMap(({ name: cluster, impairment, rank }): RankedTarget[] => {
    const ips = addresses.get(cluster) ?? []
    if (ips.length === 0) return []

    // Targets are sorted by impairment, and then by priority. With `failover`, the priority is the rank of the route.
    // With the other policies, all clusters are equal, except that one with weight 0 comes last.
    const weight = service.policy === 'weighted' ? (service.weights.get(cluster) ?? 1) : 1
    const priorityByWeight = weight === 0 ? 1 : 0
    const priority = service.policy === 'failover' ? (rank ?? Number.POSITIVE_INFINITY) : priorityByWeight
    const penalty = MEMBER_IMPAIRMENTS.indexOf(impairment)
    return [{ cluster, ips, penalty, priority, weight }]
  })

  const sorted = known.toSorted(compareTargets)
  const [best] = sorted
  const isBestHealthUnknown = best?.penalty === UNKNOWN_PENALTY
  const servesOnlyBest = service.policy === 'failover' && !isBestHealthUnknown

  return sorted.map(({ cluster, ips, penalty, priority, weight }, index) => {
    const isTiedWithBest = penalty === best?.penalty && priority === best.priority
    const isServing = servesOnlyBest ? index === 0 : isTiedWithBest

    // A cluster with weight 0 serves only as a last resort, and then needs a positive weight to get clients.
    return { cluster, ips, weight: Math.max(weight, 1), isServing }
  })
}

function compareTargets(a: RankedTarget, b: RankedTarget): number {
  if (a.penalty !== b.penalty) return a.penalty - b.penalty
  // Priorities may be infinite, so they cannot be subtracted.
  if (a.priority === b.priority) return 0
  return a.priority < b.priority ? -1 : 1
}
