// SPDX-License-Identifier: Apache-2.0
/**
 * Tests one Prometheus per cluster, of which the first federates the metrics of the other two. Titles start with the
 * block numbers, except for the tests of our own monitoring guide.
 * routers-fleet.long.test.ts imports this file.
 */
import assert from 'node:assert/strict'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { parse, parseAllDocuments } from 'yaml'
import { getNestedString } from '../../../../src/lib/unstructured.ts'
import { renderChart } from '../../../../tools/generate/render-chart.ts'
import { readRepoFile } from '../../../conventions/repo-files.ts'
import { createScratchDirectory } from '../../../framework/apiserver/scratch-directory.ts'
import { buildDemoEndpointSlice } from '../../../framework/fleet/fleet-manifests.ts'
import { applyToAllClusters, waitForServingCluster } from '../../../framework/fleet/fleet-traffic.ts'
import { parseCodeBlocks } from '../../../framework/markdown-blocks.ts'
import {
  buildTimeVariables,
  interpolateVariables,
  listLabelQueries,
  parseDashboard,
} from '../../../framework/netns/grafana-dashboard.ts'
import { pollUntil, SLOW_POLLING, waitUntil } from '../../../framework/netns/poll.ts'
import { type Prometheus, type PrometheusSeries, startPrometheus } from '../../../framework/netns/prometheus.ts'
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
const stopServers = async () => void (await Promise.all(servers.map(async (server) => await server.stop())))
after(stopServers)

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

const [VALUES = '', CLUSTER_VALUES = '', FEDERATION_JOBS = ''] = parseCodeBlocks(
  readRepoFile('docs/guides/monitoring.md'),
).flatMap(({ language, text }) => (language === 'yaml' ? text : []))
const FLEET_METRICS_PORT = 7473
const OUTAGE_ALERT = 'ALERTS{alertname="MetalLBGlobalServiceNotServed", alertstate="firing", severity="critical"}'
const [a, b] = members
assert.ok(a && b)

/** Starts Prometheus with the monitors and alerts that the values of our guide render, and with further jobs. */
async function startGuidePrometheus(
  { letter, cluster }: FleetGuideMember,
  index: number,
  jobs: readonly object[],
): Promise<Prometheus> {
  const directory = createScratchDirectory(`guide-prometheus-${index}`)
  const [values, rules] = [join(directory, 'values.yaml'), join(directory, 'rules.yaml')]
  writeFileSync(values, CLUSTER_VALUES.replace('replacement: a', `replacement: ${letter}`))
  const chart = renderChart(VALUES, '--values', values, '--set', `fleet.enabled=true,fleet.cluster=${letter}`)
  const objects = parseAllDocuments(chart).map((document) => document.toJS())
  writeFileSync(rules, JSON.stringify(objects.find((object) => object?.kind === 'PrometheusRule').spec))
  const { address, nodes } = cluster.config
  const targets: Readonly<Record<string, readonly string[]>> = {
    'metallb-controller': [`${address}:7472`],
    'metallb-fleet': [`${address}:${FLEET_METRICS_PORT}`],
    'metallb-speaker': nodes.map((node) => `${node.address}:7472`),
  }
  const localJobs = objects
    .filter((object) => object?.kind === 'ServiceMonitor')
    .map(({ metadata, spec }) => {
      const [{ honorLabels, relabelings }] = spec.endpoints
      const [{ targetLabel, replacement }] = relabelings
      return {
        job_name: metadata.name,
        honor_labels: honorLabels,
        relabel_configs: [{ target_label: targetLabel, replacement }],
        static_configs: [{ targets: targets[metadata.name] }],
      }
    })
  const global = { scrape_interval: '2s', evaluation_interval: '2s' }
  const config = { global, rule_files: [rules], scrape_configs: [...localJobs, ...jobs] }
  return await startPrometheus({ directory, address: ADDRESSES[index] ?? '', port: 9090, config })
}

async function countSeries(server: Prometheus | undefined, expr: string): Promise<number> {
  assert.ok(server)
  return (await server.query(expr)).length
}

test("the monitoring guide's federation drops no sample of a fleet, and a drained cluster raises none of its alerts", async () => {
  await stopServers()
  const clusters = [a.cluster, b.cluster]
  const secrets = await Promise.all(clusters.map((cluster) => cluster.joinFleet([`--port=${FLEET_METRICS_PORT}`])))
  for (const cluster of clusters) await cluster.kubectl(['apply', '-f', '-'], secrets.join('---\n'))
  const metadata = { name: 'demo-app', namespace: 'default' }
  const service = {
    apiVersion: 'fleet.metallb.io/v1alpha1',
    kind: 'GlobalService',
    metadata,
    spec: { healthCheck: { http: {} } },
  }
  await applyToAllClusters(clusters, (config) => [buildDemoEndpointSlice(config), service])
  await waitForServingCluster(clusters, 'a,b')
  await a.cluster.kubectl(['metallb', 'fleet', 'drain', 'a'])
  const [job] = parse(replaceOrFail(FEDERATION_JOBS, /prometheus\.b\.example\.org/, ADDRESSES[1] ?? ''))
  servers = await Promise.all([
    startGuidePrometheus(a, 0, [job]),
    startGuidePrometheus(b, 1, []),
    // With Prometheus's default, as in the third-party guide, the series of a lost cluster do not end.
    startGuidePrometheus(a, 2, [{ ...job, honor_timestamps: true }]),
  ])
  assert.deepEqual(await waitForClusterLabels('metallb_fleet_member_up == 1', 4), ['a', 'b'])
  await waitForClusterLabels('metallb_build_info', 8)
  const hasAllSeries = async () =>
    (await countSeries(servers[0], '{__name__=~"metallb_.*", cluster="b"}')) ===
    (await countSeries(servers[1], '{__name__=~"metallb_.*"}'))
  await waitUntil(hasAllSeries, 'cluster a has all series of b', SLOW_POLLING)
  const ownMetrics = await (await fetch(`http://${ADDRESSES[0]}:9090/metrics`)).text()
  const dropped = ownMetrics.match(/(?<=^prometheus_target_scrapes_sample_\w+_total ).*/gm)
  assert.deepEqual(new Set(dropped), new Set(['0']))
  await waitForClusterLabels('ALERTS{alertname=~"MetalLB(Fleet|GlobalService).*"}', 0)
})

for (const name of ['overview', 'routers']) {
  test(`with the monitoring guide's federation, the dashboard "${name}" shows only the selected cluster`, async () => {
    const [server] = servers
    const dashboard = parseDashboard(readRepoFile(`deploy/helm/metallb/files/dashboards/${name}.json`))
    const filter = listLabelQueries(dashboard).find(({ label }) => label === 'cluster')
    assert.ok(server && filter)
    assert.deepEqual(await server.listLabelValues(filter.series, filter.label), ['a', 'b'])
    const queries = dashboard.panels.flatMap(({ targets }) => targets)
    for (const cluster of ['a', 'b']) {
      const variables = { ...buildTimeVariables({ rangeS: 600, stepS: 2, scrapeS: 2 }), cluster, service: '' }
      const results: PrometheusSeries[][] = await Promise.all(
        queries.map(({ expr }) => server.query(interpolateVariables(expr, variables))),
      )
      // The name of a node starts with that of its cluster.
      const shown = results.flat().flatMap(({ metric }) => metric['node']?.[0] ?? metric['cluster'] ?? [])
      assert.deepEqual(new Set(shown), new Set([cluster]))
    }
  })
}

test('the critical alert fires if one cluster is lost and the other fails without its API server, even with stale federated series', async () => {
  const [federating, lost, withStaleSeries] = servers
  const servedInB = 'metallb_fleet_serving{cluster="b"} == 1'
  await waitUntil(async () => (await countSeries(withStaleSeries, servedInB)) > 0, 'b is federated', SLOW_POLLING)
  await lost?.stop()
  await Promise.all([b.cluster.powerOff(), a.cluster.server.kill()])
  a.cluster.toggleFailure()
  for (const server of [federating, withStaleSeries]) {
    const isFiring = async () => (await countSeries(server, OUTAGE_ALERT)) > 0
    // Scrapes and evaluations every 30 s would take the other half of the promised two minutes.
    await waitUntil(isFiring, 'the alert fires', { timeoutMs: 60_000, intervalMs: 500 })
  }
  assert.deepEqual([await countSeries(federating, servedInB), await countSeries(withStaleSeries, servedInB)], [0, 1])
})
