// SPDX-License-Identifier: Apache-2.0
/**
 * Selects the clusters to which DNS and the balancer send clients. They can distinguish only clusters that have
 * separate addresses.
 */
import type { Ip } from '../lib/ip.ts'
import type { Choice } from './decide.ts'
import { FLAWS } from './flaws.ts'
import type { GlobalService } from './global-service.ts'

export type Target = Readonly<{
  cluster: string
  ips: readonly Ip[]
  /** Relative share of the traffic. It is at least 1, even for a cluster with weight 0. */
  weight: number
  /** Whether clients are sent to this cluster. The other targets are backups, in list order. */
  isServing: boolean
  /**
   * Deadline in Unix seconds after which no client is sent here. Set only for the local cluster of a strict
   * GlobalService. The DNS server and the balancer enforce it themselves, because the fleet controller may be dead by
   * then.
   */
  untilSeconds?: number
}>

export type TargetScene = Readonly<{
  service: Pick<GlobalService, 'policy' | 'weights'>
  /** All member clusters, in order of preference. */
  choices: readonly Choice[]
  /** Last known addresses, keyed by cluster. */
  addresses: ReadonlyMap<string, readonly Ip[]>
}>

const UNKNOWN = FLAWS.indexOf('unknown')

/**
 * Returns the member clusters with a known address as DNS and balancer targets, best first. If all are impaired, the
 * least impaired serve, so that a faulty health check cannot leave a hostname without records. If no cluster is known
 * to serve, all clusters of unknown health do.
 */
export function targetsOf({ service, choices, addresses }: TargetScene): readonly Target[] {
  const weightOf = (cluster: string) => (service.policy === 'weighted' ? (service.weights.get(cluster) ?? 1) : 1)
  const known = choices.flatMap(({ name: cluster, flaw, rank }) => {
    const ips = addresses.get(cluster) ?? []
    const weight = weightOf(cluster)
    const place = service.policy === 'failover' ? (rank ?? Number.POSITIVE_INFINITY) : Number(weight === 0)
    return ips.length === 0 ? [] : { cluster, ips, badness: FLAWS.indexOf(flaw), place, weight }
  })
  const sorted = known.toSorted((a, b) => a.badness - b.badness || (a.place < b.place ? -1 : Number(a.place > b.place)))
  const [best] = sorted
  return sorted.map(({ cluster, ips, badness, place, weight }, index) => {
    const isAsGood = badness === best?.badness && place === best.place
    const isServing = service.policy === 'failover' && best?.badness !== UNKNOWN ? index === 0 : isAsGood
    return { cluster, ips, weight: Math.max(weight, 1), isServing }
  })
}
