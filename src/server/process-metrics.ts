// SPDX-License-Identifier: Apache-2.0
/** Exports the standard Prometheus process metrics and the event loop metrics. */
import { collectDefaultMetrics } from '@prometheus-io/client'
import type { MetricRegistry } from '../lib/metric-registry.ts'
import { COMMIT, VERSION } from '../lib/version.ts'
import { monitorEventLoop } from '../os/event-loop-lag.ts'

/**
 * Histogram buckets for the duration of an event loop iteration, in milliseconds. No iteration should take longer than
 * 20 ms.
 */
const ITERATION_BUCKETS_MS = [1, 5, 10, 20, 50, 100, 200, 500, 1000]

/**
 * The library's event loop metrics are sampled by timers, which would wake an idle daemon 100 times a second. They
 * cannot be turned off, so their timers get the longest delay and the metrics are removed. The gauges named
 * `nodejs_active_…_total` are removed because promtool rejects that suffix; each is the sum of a gauge that stays.
 */
const OMITTED_STANDARD_METRICS = /^nodejs_(eventloop_|active_\w+_total$)/
const MAX_TIMER_DELAY_MS = 2 ** 31 - 1

/**
 * Registers the process metrics and starts measuring event loop iterations. Throws an OperationalError with code
 * `noAddon` if the native addon is missing.
 */
export function registerProcessMetrics(metrics: MetricRegistry, component: string): void {
  metrics
    .gauge('metallb_build_info', 'Always 1; the labels identify the component and its build.', [
      'program',
      'version',
      'revision',
    ])
    .setCollector(() => [[{ program: component, version: VERSION, revision: COMMIT }, 1]])
  registerStandardMetrics(metrics)
  registerLoopMetrics(metrics)
}

/** Registers the library's default metrics, except those that OMITTED_STANDARD_METRICS matches and explains. */
function registerStandardMetrics({ standard }: MetricRegistry): void {
  // The timers of the event loop metrics cannot be turned off, so they get the longest possible delay.
  collectDefaultMetrics({
    register: standard,
    eventLoopMonitoringPrecision: MAX_TIMER_DELAY_MS,
    eventLoopUtilizationTimeout: MAX_TIMER_DELAY_MS,
  })

  for (const { name } of standard.getMetricsAsArray()) {
    if (OMITTED_STANDARD_METRICS.test(name)) standard.removeSingleMetric(name)
  }
}

function registerLoopMetrics(metrics: MetricRegistry): void {
  const readStats = monitorEventLoop(ITERATION_BUCKETS_MS)

  metrics.histogram(
    'metallb_event_loop_iteration_duration_seconds',
    'Duration of event loop iterations in seconds, excluding idle time. Other work can be delayed by this much.',
    () => {
      const { counts, totalMs } = readStats()
      return { bounds: ITERATION_BUCKETS_MS.map((ms) => ms / 1000), counts, sum: totalMs / 1000 }
    },
  )

  metrics
    .gauge(
      'metallb_event_loop_iteration_max_seconds',
      'Duration of the longest event loop iteration since the process started, in seconds.',
    )
    .setCollector(() => [[{}, readStats().maxMs / 1000]])
}
