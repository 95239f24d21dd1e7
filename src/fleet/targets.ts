// SPDX-License-Identifier: Apache-2.0
/** Where names and balancers send clients. They can choose among clusters that have an address of their own. */
import type { Ip } from '../lib/ip.ts'
import type { Choice } from './decide.ts'
import { FLAWS } from './flaws.ts'
import type { GlobalService } from './global-service.ts'

export type Target = Readonly<{
  cluster: string
  ips: readonly Ip[]
  /** Its share of the traffic, in proportion to those of the others. At least 1, also for a cluster with weight 0. */
  weight: number
  /** Clients are sent here. The others are backups, in this order. */
  isServing: boolean
  /**
   * Only of our own cluster in a strict GlobalService: no client is sent here from this time on, in seconds since 1970. The
   * DNS server and the balancer watch it themselves, because the fleet controller may be dead by then.
   */
  untilSeconds?: number
}>

export type TargetScene = Readonly<{
  service: Pick<GlobalService, 'policy' | 'weights'>
  /** All member clusters, in order of preference. */
  choices: readonly Choice[]
  /** By cluster, as last known. */
  addresses: ReadonlyMap<string, readonly Ip[]>
}>

const UNKNOWN = FLAWS.indexOf('unknown')

/**
 * The clusters whose address is known, the best first. If something speaks against all of them, the least bad serve: a wrong
 * check must not leave a name without an answer. If nobody knows of one that serves, all that may do.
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
