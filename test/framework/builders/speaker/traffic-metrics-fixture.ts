// SPDX-License-Identifier: Apache-2.0
/** Builds the speaker's traffic metrics without a speaker. */

import { TrafficFeature, type TrafficFeatureOptions } from '../../../../src/features/traffic/speaker/traffic-feature.ts'
import { MetricRegistry } from '../../../../src/lib/metric-registry.ts'
import type { Link } from '../../../../src/net/links.ts'
import { buildClusterState, buildPool, buildService } from '../plan/cluster-state-fixture.ts'

/** Returns the feature, its metrics and warnings, and functions that plan a Service and set the node's links. */
export function buildTrafficMetrics(options: Pick<TrafficFeatureOptions, 'agent' | 'clock'>) {
  const clusterState = buildClusterState({ pools: [buildPool('a', '10.0.0.0/8', '192.0.2.0/24', '2001:db8::/32')] })
  const warnings: string[] = []
  const listeners: (() => void)[] = []
  let links: readonly Link[] = []

  const feature = new TrafficFeature({
    ...options,
    log: { debug: undefined, warn: (message) => warnings.push(message) },
    links: { list: () => links, onChange: (listener) => listeners.push(listener) },
  })

  const metrics = new MetricRegistry()
  feature.registerMetrics(metrics)

  return {
    feature,
    metrics,
    warnings,
    plan: (fields: Parameters<typeof buildService>[0]) => feature.setService(buildService(fields), clusterState.model),
    setLinks: (next: readonly Link[]) => {
      links = next
      for (const listener of listeners) listener()
    },
  }
}
