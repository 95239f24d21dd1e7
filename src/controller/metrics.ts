// SPDX-License-Identifier: Apache-2.0
/**
 * Prometheus metrics of the controller: pool usage, allocation results and unhealthy Services. The series of a pool
 * disappear when it is deleted.
 */

import { ALLOCATION_ERROR_CODES } from '../ipam/allocation-error.ts'
import type { PoolCounters } from '../ipam/allocation-table.ts'
import type { MetricRegistry } from '../lib/metric-registry.ts'
import { isIntentionallyNotAnnounced, NOT_ANNOUNCED_REASONS } from '../plan/not-announced-reason.ts'
import { SKIP_REASONS } from '../plan/skip-reason.ts'
import type { ControllerView } from './controller.ts'
import type { HistoryWriter } from './history/history-writer.ts'
import type { RunningWebhookServer } from './webhooks/server.ts'

type PoolStat = (pool: PoolCounters) => bigint
const IPV4_IN_USE: PoolStat = ({ assignedIPv4 }) => assignedIPv4
const IPV6_IN_USE: PoolStat = ({ assignedIPv6 }) => assignedIPv6
const IPV4_TOTAL: PoolStat = ({ assignedIPv4, availableIPv4 }) => assignedIPv4 + availableIPv4
const IPV6_TOTAL: PoolStat = ({ assignedIPv6, availableIPv6 }) => assignedIPv6 + availableIPv6
const IN_USE: PoolStat = (pool) => IPV4_IN_USE(pool) + IPV6_IN_USE(pool)
const TOTAL: PoolStat = (pool) => IPV4_TOTAL(pool) + IPV6_TOTAL(pool)

const IN_USE_HELP = 'Number of addresses of the pool that are in use; a shared address is counted once.'
const TOTAL_HELP = 'Number of usable addresses in the pool.'

/** Name, help text and value of each pool gauge. The last three are aliases that existing dashboards query. */
const GAUGES: readonly (readonly [string, string, PoolStat])[] = [
  ['metallb_allocator_addresses_in_use_total', IN_USE_HELP, IN_USE],
  ['metallb_allocator_addresses_total', TOTAL_HELP, TOTAL],
  [
    'metallb_allocator_ipv4_addresses_in_use_total',
    'Number of IPv4 addresses of the pool that are in use.',
    IPV4_IN_USE,
  ],
  ['metallb_allocator_ipv4_addresses_total', 'Number of usable IPv4 addresses in the pool.', IPV4_TOTAL],
  [
    'metallb_allocator_ipv6_addresses_in_use_total',
    'Number of IPv6 addresses of the pool that are in use.',
    IPV6_IN_USE,
  ],
  ['metallb_allocator_ipv6_addresses_total', 'Number of usable IPv6 addresses in the pool.', IPV6_TOTAL],
  ['metallb_allocator_addresses_in_use', IN_USE_HELP, IN_USE],
  ['metallb_ip_addresses_in_use_total', IN_USE_HELP, IN_USE],
  ['metallb_ip_addresses_total', TOTAL_HELP, TOTAL],
]

/** Values of the `reason` label: the metallb.io/Announced reasons that indicate a problem. */
const UNHEALTHY_REASONS = [...SKIP_REASONS, ...NOT_ANNOUNCED_REASONS].filter(
  (reason) => !isIntentionallyNotAnnounced(reason),
)

type ServiceHealthView = Readonly<{ services: Pick<ControllerView['services'], 'values' | 'get'> }>

/** Registers the metrics for unhealthy and unannounced Services. Only the leader exports these series. */
export function registerServiceMetrics(
  metrics: MetricRegistry,
  view: Pick<ControllerView, 'isLeader'> & ServiceHealthView,
): void {
  metrics
    .gauge('metallb_services_unannounced', 'Services whose address no node announces, by reason.', ['reason'])
    .setCollector(function* () {
      if (!view.isLeader()) return

      const counts = new Map<string, number>()
      for (const { condition, reason } of listUnhealthyServices(view)) {
        if (condition === 'Announced') counts.set(reason, (counts.get(reason) ?? 0) + 1)
      }

      for (const reason of UNHEALTHY_REASONS) yield [{ reason }, counts.get(reason) ?? 0]
    })

  metrics
    .gauge(
      'metallb_service_unhealthy',
      'Always 1; the labels name a Service that has no address or that no node announces, its condition and the reason.',
      ['service', 'condition', 'reason'],
    )
    .setCollector(function* () {
      if (!view.isLeader()) return
      for (const labels of listUnhealthyServices(view)) yield [labels, 1]
    })
}

/** Registers the metric for flapping nodes. Only the leader exports its series. */
export function registerHistoryMetrics(
  metrics: MetricRegistry,
  history: Pick<HistoryWriter, 'countRecentNodeLosses'>,
): void {
  metrics
    .gauge('metallb_controller_recent_node_losses', 'Times that the node has stopped responding in the past hour.', [
      'node',
    ])
    .setCollector(() => Array.from(history.countRecentNodeLosses(), ([node, count]) => [{ node }, count] as const))
}

type UnhealthyServiceLabels = Readonly<Record<'service' | 'condition' | 'reason', string>>

/** Yields the metric labels of each unexpectedly False Service condition. */
function* listUnhealthyServices({ services }: ServiceHealthView): Generator<UnhealthyServiceLabels> {
  for (const { service, current } of services.values()) {
    const { condition, announced } = current
    if (condition?.status === 'False') {
      yield { service: service.key, condition: 'AddressAssigned', reason: condition.reason }
    }
    if (announced?.status === 'False' && !isIntentionallyNotAnnounced(announced.reason)) {
      yield { service: service.key, condition: 'Announced', reason: announced.reason }
    }
  }
}

/**
 * Registers the expiry time of the webhook serving certificate. No series is exported while there is no certificate.
 */
export function registerWebhookMetrics(
  metrics: MetricRegistry,
  webhooks: Pick<RunningWebhookServer, 'expiresAtMs'>,
): void {
  const help = 'Expiry time of the webhook serving certificate, in seconds since the Unix epoch.'
  metrics.gauge('metallb_webhook_certificate_expiration_timestamp_seconds', help).setCollector(() => {
    const expiresAtMs = webhooks.expiresAtMs()
    return expiresAtMs === null ? [] : [[{}, expiresAtMs / 1000]]
  })
}

/**
 * Registers the pool usage and allocation metrics, whose values are read at scrape time. Followers export no series, so
 * that sums over all replicas are correct.
 */
export function registerAllocatorMetrics(
  metrics: MetricRegistry,
  { getPoolCounters, allocations }: Pick<ControllerView, 'getPoolCounters' | 'allocations'>,
): void {
  for (const [name, help, stat] of GAUGES) {
    metrics
      .gauge(name, help, ['pool'])
      .setCollector(() => getPoolCounters().map((pool) => [{ pool: pool.name }, Number(stat(pool))]))
  }

  metrics
    .counter('metallb_allocator_addresses_allocated_total', 'Number of addresses allocated to Services.', ['pool'])
    .setCollector(() => getPoolCounters().map(({ name }) => [{ pool: name }, allocations.getAllocatedCount(name)]))

  metrics
    .counter(
      'metallb_allocator_allocation_failures_total',
      'Number of allocation failures, counted when a failure occurs and again every minute while it persists.',
      ['pool', 'reason'],
    )
    .setCollector(function* () {
      const failures = allocations.getFailureCounts()
      const pools = getPoolCounters()
      if (pools.length === 0) return // A follower has no pool counters, and must not export the series for '' either.

      // The empty name stands for the Services that request no pool or an unknown one.
      for (const pool of ['', ...pools.map(({ name }) => name)]) {
        for (const reason of ALLOCATION_ERROR_CODES) yield [{ pool, reason }, failures.get({ pool, reason })]
      }
    })
}
