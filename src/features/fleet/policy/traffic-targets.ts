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

const UNKNOWN_PENALTY = MEMBER_IMPAIRMENTS.indexOf('unknown')

/**
 * Returns the member clusters with a known address as targets for DNS and HAProxy, best first. If no cluster is fit to
 * serve, the least unfit ones serve, so that a faulty health check cannot leave a hostname without records. If no
 * cluster is known to serve, all clusters of unknown health do.
 */
export function selectTrafficTargets({ service, candidates, addresses }: TrafficTargetInput): readonly TrafficTarget[] {
  const getWeight = (cluster: string) => (service.policy === 'weighted' ? (service.weights.get(cluster) ?? 1) : 1)

  const known = candidates.flatMap(({ name: cluster, impairment, rank }) => {
    const ips = addresses.get(cluster) ?? []
    const weight = getWeight(cluster)
    const priority = service.policy === 'failover' ? (rank ?? Number.POSITIVE_INFINITY) : Number(weight === 0)
    return ips.length === 0 ? [] : { cluster, ips, penalty: MEMBER_IMPAIRMENTS.indexOf(impairment), priority, weight }
  })

  const sorted = known.toSorted(
    (a, b) => a.penalty - b.penalty || (a.priority < b.priority ? -1 : Number(a.priority > b.priority)),
  )
  const [best] = sorted
  return sorted.map(({ cluster, ips, penalty, priority, weight }, index) => {
    const isTiedWithBest = penalty === best?.penalty && priority === best.priority
    const isServing = service.policy === 'failover' && best?.penalty !== UNKNOWN_PENALTY ? index === 0 : isTiedWithBest
    return { cluster, ips, weight: Math.max(weight, 1), isServing }
  })
}
