// SPDX-License-Identifier: Apache-2.0
/**
 * Tests one Prometheus per cluster, of which the first federates the metrics of the other two. Titles start with the
 * block numbers. routers-fleet.long.test.ts imports this file.
 */
import assert from 'node:assert/strict'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { parse, parseAllDocuments } from 'yaml'
import { getNestedString } from '../../../../src/lib/unstructured.ts'
import { createScratchDirectory } from '../../../framework/apiserver/scratch-directory.ts'
import { parseDashboard } from '../../../framework/netns/grafana-dashboard.ts'
import { pollUntil } from '../../../framework/netns/poll.ts'
import { type Prometheus, startPrometheus } from '../../../framework/netns/prometheus.ts'
import { run } from '../../../framework/netns/run-command.ts'
import { readGuideBlock, replaceOrFail } from '../guides/guide-text.ts'
import { type FleetGuideMember, members, TIMEOUT_MS } from './routers-fleet-shared-fixture.ts'

/**
 * Corrects the relabeling rule that replaces the discovered port by the annotated one. As written, it drops the
 * address.
 */
const PORT_RELABEL_FIX = [
  /source_labels: \[__meta_kubernetes_pod_annotation_prometheus_io_port\]([^]*?)regex: \(\.\+\)\n(.*)\$\{1\}:7472/,
  'source_labels: [__address__, __meta_kubernetes_pod_annotation_prometheus_io_port]$1regex: ([^:]+)(?::\\d+)?;(\\d+)\n$2$$1:$$2',
] as const
const [CONFIG = '', RULES = ''] = parseAllDocuments(
  replaceOrFail(readGuideBlock('0.21-prometheus.yaml'), ...PORT_RELABEL_FIX),
).map((document, at) => getNestedString(document.toJS(), 'data', ['prometheus.yml', 'metallb-alerts.yml'][at] ?? ''))
/** Listen addresses of the Prometheus servers, in the order of the clusters. */
const ADDRESSES = ['127.0.0.1', '127.0.0.2', '127.0.0.3']
let servers: readonly Prometheus[] = []
after(async () => void (await Promise.all(servers.map(async (server) => await server.stop()))))

/**
 * Starts Prometheus with the guide's configuration and a shorter interval. Only the one for cluster a federates the
 * others.
 */
async function startClusterPrometheus(
  { letter, cluster: { config: plan } }: FleetGuideMember,
  address = '',
): Promise<Prometheus> {
  const config = parse(CONFIG)
  const [{ kubernetes_sd_configs: _, ...localJob }, ...others] = config.scrape_configs
  // Debian's Prometheus has no Kubernetes service discovery, so imitate it with one target for each port of a Pod.
  const found = [plan, ...plan.nodes].map((machine) => ({
    targets: [`${machine.address}:7472`, `${machine.address}:9443`],
    labels: {
      __meta_kubernetes_pod_annotation_prometheus_io_scrape: 'true',
      __meta_kubernetes_pod_annotation_prometheus_io_port: '7472',
    },
  }))
  const jobs = [{ ...localJob, static_configs: found }, ...(letter === 'a' ? others : [])]
  const global = { scrape_interval: '1s', scrape_timeout: '1s', evaluation_interval: '1s' }
  const directory = createScratchDirectory(`prometheus-${letter}`)
  return await startPrometheus({ directory, address, port: 9090, config: { ...config, global, scrape_configs: jobs } })
}

/**
 * Waits until the Prometheus of cluster a returns `count` series for a query. Returns their distinct `cluster` labels.
 */
async function waitForClusterLabels(expr: string, count: number): Promise<string[]> {
  let found = 0
  const probe = async () => {
    const series = (await servers[0]?.query(expr)) ?? []
    found = series.length
    return found === count ? series.map(({ metric }) => metric['cluster'] ?? 'none') : undefined
  }
  const clusters = await pollUntil(probe, () => `${expr}: ${found} series, not ${count}`, TIMEOUT_MS)
  return [...new Set(clusters)].toSorted()
}

/** Federation adds the `cluster` label, so the metrics of the local cluster have none. */
const ALL_CLUSTER_LABELS = ['cluster-b', 'cluster-c', 'none']

test("0.21: with a third-party guide's configuration, the Prometheus of one cluster federates the metrics of all three clusters", async () => {
  const hosts = join(createScratchDirectory('names'), 'hosts')
  const names = members.map(({ letter }, at) => `${ADDRESSES[at]} prometheus-cluster-${letter}.monitoring.svc\n`)
  writeFileSync(hosts, names.join(''))
  await run(['mount', '--bind', hosts, '/etc/hosts'])
  await run(['mount', '-t', 'tmpfs', 'lab', '/etc/prometheus'])
  mkdirSync('/etc/prometheus/rules')
  writeFileSync('/etc/prometheus/rules/metallb-alerts.yml', RULES)
  servers = await Promise.all(members.map(async (member, at) => await startClusterPrometheus(member, ADDRESSES[at])))
  // The controller and both speakers of each cluster.
  assert.deepEqual(await waitForClusterLabels('up{job="metallb"} == 1', 9), ALL_CLUSTER_LABELS)
})

test("0.22: in a third-party guide's setup, the multi-cluster dashboard shows all three clusters", async () => {
  const { panels } = parseDashboard(
    getNestedString(parse(readGuideBlock('0.22-grafana.yaml')), 'data', 'metallb-multicluster.json'),
  )
  const queries = new Map(panels.map(({ title, targets: [target] }) => [title, target?.expr ?? '']))
  const queryPanelValue = async (title: string) =>
    (await servers[0]?.query(queries.get(title) ?? ''))?.[0]?.values[0]?.[1]
  assert.deepEqual([await queryPanelValue('Active Clusters'), await queryPanelValue('Total IPs Allocated')], ['9', '3'])
  // Each of six nodes has a session with both routers.
  assert.deepEqual(await waitForClusterLabels(queries.get('BGP Sessions by Cluster') ?? '', 12), ALL_CLUSTER_LABELS)
  assert.deepEqual(await waitForClusterLabels(queries.get('IP Pool Usage by Cluster') ?? '', 3), ALL_CLUSTER_LABELS)
})

/** Returns the distinct summaries of the firing and pending alerts. */
async function getAlertSummaries(): Promise<string> {
  const alerts = (await servers[0]?.listAlerts()) ?? []
  return [...new Set(alerts.map(({ annotations }) => annotations['summary']))].join()
}

test("0.21: in a third-party guide's setup, the alert for a lost cluster names that cluster", async () => {
  const [, , lost] = members
  await lost?.cluster.powerOff()
  const expected = 'MetalLB is down on cluster cluster-c'
  await pollUntil(
    async () => ((await getAlertSummaries()) === expected ? true : undefined),
    getAlertSummaries,
    TIMEOUT_MS,
  )
})
