// SPDX-License-Identifier: Apache-2.0
/**
 * Defines the metallb_fleet_* metrics. Only the leader exports them, so that sums across replicas are correct. DNS and
 * balancer problems are the exception: every replica exports them, because all replicas configure PowerDNS and HAProxy
 * while there is no leader.
 */

import type { FleetOutcome } from '../../fleet/outcome-types.ts'
import type { Sample } from '../../lib/metric.ts'
import type { Metrics } from '../../lib/metrics.ts'
import type { Problem } from '../../lib/problem.ts'
import type { Publisher } from './publisher.ts'

export type FleetReadings = Readonly<{
  leads(): boolean
  fleet: Readonly<{ outcomes: ReadonlyMap<string, FleetOutcome> }>
  /** Connectivity of the remote clusters. */
  states: Readonly<{ all: ReadonlyMap<string, Readonly<{ isReached: boolean }>> }>
  /** Problems of the local pools. */
  pools: Readonly<{ problems: readonly Problem[] }>
  publishers: readonly Pick<Publisher, 'problemOf'>[]
}>

const MEMBER = ['namespace', 'name', 'cluster'] as const
type Member = (typeof MEMBER)[number]

/** Registers the metallb_fleet_* gauges, which are computed from the given sources on each scrape. */
export function registerFleetMetrics(
  metrics: Metrics,
  { leads, fleet, states, pools, publishers }: FleetReadings,
): void {
  const ofMembers = (value: (outcome: FleetOutcome, cluster: string) => boolean | null) => {
    return function* (): Generator<Sample<Member>> {
      if (!leads()) return
      for (const outcome of fleet.outcomes.values()) {
        const { namespace, name } = outcome.service
        for (const cluster of outcome.members) {
          const is = value(outcome, cluster)
          if (is !== null) yield [{ namespace, name, cluster }, Number(is)]
        }
      }
    }
  }
  metrics
    .gauge('metallb_fleet_cluster_up', '1 for each other cluster whose fleet controller can be read, else 0.', [
      'cluster',
    ])
    .readFrom(() =>
      leads() ? [...states.all].map(([cluster, { isReached }]) => [{ cluster }, Number(isReached)] as const) : [],
    )
  metrics
    .gauge('metallb_fleet_member_up', '1 for each cluster of a GlobalService that can serve, else 0.', MEMBER)
    .readFrom(
      ofMembers(({ status }, cluster) => {
        const health = status.report.sightings.get(cluster)?.health ?? 'unknown'
        return health === 'unknown' ? null : health === 'up'
      }),
    )
  metrics
    .gauge('metallb_fleet_serving', '1 for each cluster that clients of a GlobalService reach, else 0.', MEMBER)
    .readFrom(ofMembers(({ status }, cluster) => status.serving.includes(cluster)))
  metrics
    .gauge('metallb_fleet_problems', 'Problems of GlobalServices and clusters, by code.', ['code'])
    .readFrom(() => {
      const counts = new Map<string, number>()
      const members = [...fleet.outcomes.values()].flatMap(({ status }) => [...status.problems.values()])
      const shared = leads() ? [...members, ...pools.problems] : []
      const unpublished = [...fleet.outcomes.keys()].flatMap((key) =>
        publishers.flatMap((one) => one.problemOf(key) ?? []),
      )
      for (const { code } of [...shared, ...unpublished]) counts.set(code, (counts.get(code) ?? 0) + 1)
      return [...counts].map(([code, count]) => [{ code }, count] as const)
    })
}
