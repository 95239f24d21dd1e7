// SPDX-License-Identifier: Apache-2.0
/** Exports the standard Prometheus process metrics and the event loop metrics. */
import { readdirSync } from 'node:fs'
import type { Clock } from '../lib/clock.ts'
import type { MetricRegistry } from '../lib/metric-registry.ts'
import type { MetricSample } from '../lib/metric-types.ts'
import { VERSION } from '../lib/version.ts'
import { monitorEventLoop } from '../os/event-loop-lag.ts'

/**
 * Histogram buckets for the duration of an event loop iteration, in milliseconds. No iteration should take longer than
 * 20 ms.
 */
const ITERATION_BUCKETS_MS = [1, 5, 10, 20, 50, 100, 200, 500, 1000]

/**
 * Registers the process metrics and starts measuring event loop iterations. Throws an OperationalError with code
 * `noAddon` if the native addon is missing.
 */
export function registerProcessMetrics(metrics: MetricRegistry, component: string, clock: Clock): void {
  const startSeconds = clock.wallMs() / 1000 - process.uptime()
  metrics
    .gauge('metallb_build_info', 'Always 1; the labels identify the component and its version.', ['program', 'version'])
    .setCollector(() => [[{ program: component, version: VERSION }, 1]])
  metrics
    .gauge('process_start_time_seconds', 'Start time of the process since the Unix epoch, in seconds.')
    .setCollector(() => [[{}, startSeconds]])
  metrics
    .counter('process_cpu_seconds_total', 'CPU time of the process in user and kernel mode, in seconds.')
    .setCollector(() => {
      const { user, system } = process.cpuUsage()
      return [[{}, (user + system) / 1e6]]
    })
  metrics
    .gauge('process_resident_memory_bytes', 'Resident memory size in bytes.')
    .setCollector(() => [[{}, process.memoryUsage.rss()]])
  metrics.gauge('process_open_fds', 'Open file descriptors.').setCollector(countOpenDescriptors)
  registerLoopMetrics(metrics)
}

/**
 * Returns the number of open file descriptors as a sample, or no sample if /proc cannot be read, for example because no
 * descriptor is left.
 */
function countOpenDescriptors(): readonly MetricSample<never>[] {
  try {
    return [[{}, readdirSync('/proc/self/fd').length - 1]] // Excludes the descriptor that reads the directory.
  } catch {
    return []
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
