// SPDX-License-Identifier: Apache-2.0
/** Registers the Prometheus counters of the Services' traffic. */

import type { MetricRegistry } from '../../../lib/metric-registry.ts'
import type { ServiceTraffic } from './traffic-totals.ts'

const COUNTERS = [
  {
    name: 'metallb_service_packets_total',
    help: 'Packets to (in) and from (out) the load balancer addresses of the Service, on this node.',
    fields: { in: 'packetsIn', out: 'packetsOut' },
  },
  {
    name: 'metallb_service_bytes_total',
    help: 'Bytes, including IP headers, to (in) and from (out) the load balancer addresses of the Service, on this node.',
    fields: { in: 'bytesIn', out: 'bytesOut' },
  },
  {
    name: 'metallb_service_connections_total',
    help: 'New connections to the load balancer addresses of the Service, on this node.',
    fields: { in: 'connections' },
  },
] as const

/** Registers the traffic metrics. `list` returns null while there are no current totals, and the series are then absent. */
export function registerTrafficMetrics(metrics: MetricRegistry, list: () => Iterable<ServiceTraffic> | null): void {
  metrics
    .gauge('metallb_traffic_metrics_up', 'Whether the speaker has current traffic counters of this node.')
    .setCollector(() => [[{}, list() === null ? 0 : 1]])

  for (const { name, help, fields } of COUNTERS) {
    const directions = Object.entries(fields)
    metrics.counter(name, help, ['service', 'direction']).setCollector(function* () {
      for (const totals of list() ?? []) {
        for (const [direction, field] of directions) yield [{ service: totals.service, direction }, totals[field]]
      }
    })
  }
}
