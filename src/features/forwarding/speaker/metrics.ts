// SPDX-License-Identifier: Apache-2.0
import type { MetricRegistry } from '../../../lib/metric-registry.ts'
import type { ForwardingStatus } from './status.ts'

/** Registers the counters of the forwarding rules on this node. */
export function registerForwardingMetrics(
  metrics: MetricRegistry,
  source: Readonly<{ read(): ForwardingStatus }>,
): void {
  metrics
    .counter(
      'metallb_forwarded_connections_total',
      'Connections to this node whose packets were forwarded by another node.',
      [],
    )
    .setCollector(() => [[{}, source.read().counters.found]])

  metrics
    .counter('metallb_forwarding_packets_total', 'Packets of unknown connections, by result.', ['result'])
    .setCollector(() =>
      (['passed', 'limited', 'blocked'] as const).map((result) => [{ result }, source.read().counters[result]]),
    )
}
