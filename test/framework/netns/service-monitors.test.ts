// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parse } from 'yaml'
import { buildScrapeConfigs, type MonitoredPod } from './service-monitors.ts'

const buildService = (name: string, fields: object) => ({
  apiVersion: 'v1',
  kind: 'Service',
  metadata: { name, namespace: 'home', labels: { app: 'a', of: name } },
  spec: { selector: { program: name }, ports: [{ name: 'metrics', port: 7472 }], ...fields },
})
const buildPod = (name: string, component: string, namespace = 'home'): MonitoredPod => ({
  name,
  namespace,
  ip: '192.0.2.1',
  container: component,
  labels: { program: component },
})
const cluster = {
  services: [
    buildService('one', {}),
    buildService('other', {}),
    buildService('closed', { ports: [{ name: 'web', port: 80 }] }),
  ],
  pods: [
    buildPod('one-1', 'one'),
    buildPod('one-2', 'one'),
    buildPod('closed-1', 'closed'),
    buildPod('foreign', 'one', 'elsewhere'),
  ],
}

const MONITORS: Readonly<{ title: string; text: string; expected: string[] }>[] = [
  {
    title: 'targets all Pods of the selected Service and uses its name as the job',
    text: 'selector: { matchLabels: { of: one } }',
    expected: ['one one-1', 'one one-2'],
  },
  {
    title: 'takes the job name from jobLabel',
    text: '{ jobLabel: app, selector: { matchLabels: { of: one } } }',
    expected: ['a one-1', 'a one-2'],
  },
  {
    title: 'yields no targets for a Service without the named port',
    text: 'selector: { matchLabels: { app: a } }',
    expected: ['one one-1', 'one one-2'],
  },
  {
    title: 'yields no targets if the selector matches no Service',
    text: 'selector: { matchLabels: { app: b } }',
    expected: [],
  },
]
for (const { title, text, expected } of MONITORS) {
  test(`when converting ServiceMonitors to Prometheus scrape configurations, buildScrapeConfigs ${title}`, () => {
    const spec = { namespaceSelector: { matchNames: ['home'] }, endpoints: [{ port: 'metrics' }], ...parse(text) }
    const monitor = { apiVersion: 'v1', kind: 'ServiceMonitor', metadata: { name: 'm', namespace: 'n' }, spec }
    const targets = buildScrapeConfigs([monitor], cluster).flatMap(({ static_configs }) => static_configs)
    assert.deepEqual(
      targets.map(({ labels }) => `${labels['job']} ${labels['pod']}`),
      expected,
    )
    for (const target of targets) assert.deepEqual(target.targets, ['192.0.2.1:7472'])
  })
}

test('buildScrapeConfigs converts endpoint settings to Prometheus field names', () => {
  const relabeling = { sourceLabels: ['a'], targetLabel: 'b' }
  const endpoint = { port: 'metrics', interval: '30s', honorLabels: true, metricRelabelings: [relabeling] }
  const metadata = { name: 'm', namespace: 'n' }
  const [config] = buildScrapeConfigs(
    [{ apiVersion: 'v1', kind: 'ServiceMonitor', metadata, spec: { endpoints: [endpoint] } }],
    cluster,
  )
  assert.deepEqual(config, {
    job_name: 'serviceMonitor/n/m/0',
    honor_labels: true,
    metrics_path: '/metrics',
    scheme: 'http',
    scrape_interval: '30s',
    metric_relabel_configs: [{ source_labels: ['a'], target_label: 'b' }],
    static_configs: [],
  })
})
