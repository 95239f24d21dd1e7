// SPDX-License-Identifier: Apache-2.0
/** Lints the output of /metrics with promtool. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { parse } from 'yaml'
import { AllocationCounters } from '../../../../src/controller/allocation-counters.ts'
import { registerAllocatorMetrics, registerWebhookMetrics } from '../../../../src/controller/metrics.ts'
import { registerK8sClientMetrics } from '../../../../src/daemon/k8s-client-metrics.ts'
import { systemClock } from '../../../../src/lib/clock.ts'
import { MetricRegistry } from '../../../../src/lib/metric-registry.ts'
import { registerProcessMetrics } from '../../../../src/server/process-metrics.ts'
import { registerMemberlistMetrics, registerSpeakerMetrics } from '../../../../src/speaker/metrics.ts'
import { createScratchDirectory } from '../../../framework/apiserver/scratch-directory.ts'

const MAX_INT64 = 2n ** 63n - 1n
const configuration = {
  model: null,
  problems: [],
  listReportedProblems: () => [],
  findLostPeer: () => null,
  updates: 3,
}
const SERVICE = 'default/we\\"b\n'

const DROPS = { operation: 1, destination: 0, notAnnounced: 0, notOnInterface: 0, malformed: 0, suspended: 0 }

/** Renders every metric of the controller and the speaker, with at least one series each. */
async function renderAllMetrics(): Promise<string> {
  const metrics = new MetricRegistry()
  registerProcessMetrics(metrics, 'both')
  registerK8sClientMetrics(metrics, { getErrorCount: () => 1, configuration })
  const counters = { assignedIPv4: 1n, availableIPv4: 2n, assignedIPv6: 0n, availableIPv6: MAX_INT64 }
  registerAllocatorMetrics(metrics, {
    getPoolCounters: () => [{ name: 'a', ...counters }],
    allocations: new AllocationCounters(systemClock),
  })
  registerWebhookMetrics(metrics, { expiresAtMs: () => 1_800_000_000_000 })
  registerMemberlistMetrics(metrics, 'node-1', { members: () => [], session: { listMissing: () => [] } })
  registerSpeakerMetrics(metrics, {
    node: 'node-1',
    configuration,
    getErrorCount: () => 0,
    leaders: () => [],
    reportsBgp: () => false,
    findOtherBgpSender: () => null,
    query: () => null,
    isOnLink: () => false,
    findNotAnnouncedReason: () => null,
    members: () => new Set(),
    conflicts: { active: () => [], counts: () => [['192.0.2.1', 1]] },
    decisions: () => [[SERVICE, { fingerprint: '', ips: ['192.0.2.1'], skipReason: {} }]],
    counters: () => ({
      addresses: [{ ip: '192.0.2.1', sinceMs: 1, requests: 1, replies: 1, gratuitous: 2 }],
      drops: { arp: DROPS, ndp: { ...DROPS, hopLimit: 1, checksum: 0, option: 0, source: 0 } },
    }),
  })
  return await metrics.render()
}

/**
 * Expected lint warnings. These metric names break Prometheus conventions, but dashboards and alerts written for
 * MetalLB rely on them.
 */
const INHERITED_LINT_WARNINGS = [
  'metallb_allocator_addresses_in_use_total non-counter metrics should not have "_total" suffix',
  'metallb_allocator_addresses_total non-counter metrics should not have "_total" suffix',
  'metallb_allocator_ipv4_addresses_in_use_total non-counter metrics should not have "_total" suffix',
  'metallb_allocator_ipv4_addresses_total non-counter metrics should not have "_total" suffix',
  'metallb_allocator_ipv6_addresses_in_use_total non-counter metrics should not have "_total" suffix',
  'metallb_allocator_ipv6_addresses_total non-counter metrics should not have "_total" suffix',
  'metallb_ip_addresses_in_use_total non-counter metrics should not have "_total" suffix',
  'metallb_ip_addresses_total non-counter metrics should not have "_total" suffix',
  'metallb_layer2_gratuitous_sent counter metrics should have "_total" suffix',
  'metallb_layer2_requests_received counter metrics should have "_total" suffix',
  'metallb_layer2_responses_sent counter metrics should have "_total" suffix',
]

test('promtool parses all metrics and warns only about inherited metric names', async () => {
  const { error, stderr } = spawnSync('promtool', ['check', 'metrics'], {
    input: await renderAllMetrics(),
    encoding: 'utf8',
  })
  assert.ifError(error)
  assert.deepEqual(stderr.trim().split('\n').toSorted(), INHERITED_LINT_WARNINGS)
})

test('promtool reports a malformed metrics line, which shows that the lint check can fail', () => {
  const { status, stderr } = spawnSync('promtool', ['check', 'metrics'], { input: 'a{b="c} 1\n', encoding: 'utf8' })
  assert.equal(status, 1)
  assert.match(stderr, /error while linting/)
})

test('the example Prometheus configuration without the operator discovers Pods with IPv4 and IPv6 addresses', () => {
  const text = readFileSync(join(import.meta.dirname, '../../../../examples/monitoring/prometheus.yml'), 'utf8')
  const [{ kubernetes_sd_configs: _, ...job }] = parse(text).scrape_configs
  const found = ['192.0.2.1', '2001:db8::1'].map((address) => {
    const annotations = { prometheus_io_scrape: 'true', prometheus_io_port: '7472' }
    const labels = Object.entries(annotations).map(([name, value]) => [
      `__meta_kubernetes_pod_annotation_${name}`,
      value,
    ])
    return { targets: ['pod'], labels: { __meta_kubernetes_pod_ip: address, ...Object.fromEntries(labels) } }
  })
  const file = join(createScratchDirectory('prometheus'), 'prometheus.json') // JSON is valid YAML.
  writeFileSync(file, JSON.stringify({ scrape_configs: [{ ...job, static_configs: found }] }))
  const check = ['check', 'service-discovery', '--timeout=3s'] // promtool always waits for the full timeout.
  const { stdout } = spawnSync('promtool', [...check, file, job.job_name], { encoding: 'utf8' })
  const instances = [...stdout.matchAll(/"instance": "(.*)"/g)].map(([, instance]) => instance)
  assert.deepEqual(new Set(instances), new Set(['192.0.2.1:7472', '[2001:db8::1]:7472']))
})
