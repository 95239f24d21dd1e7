// SPDX-License-Identifier: Apache-2.0
/** Tests the federation of docs/guides/monitoring.md with two clusters, each with its own Prometheus. */
import '../../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { parse, parseAllDocuments } from 'yaml'
import { renderChart } from '../../../../tools/generate/render-chart.ts'
import { createScratchDirectory } from '../../../framework/apiserver/scratch-directory.ts'
import { replaceOrFail } from '../../../framework/builders/replace-or-fail.ts'
import type { FleetCluster } from '../../../framework/fleet/fleet-cluster.ts'
import {
  buildDemoObjects,
  buildSiteObjects,
  getSiteAddress,
  SITE_SERVICE,
} from '../../../framework/fleet/fleet-manifests.ts'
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
import { readRepoFile } from '../../../framework/repo-files.ts'
import { startFleet, TIMEOUT_MS } from './start-fleet.ts'

const [VALUES = '', CLUSTER_VALUES = '', FEDERATION_JOBS = ''] = parseCodeBlocks(
  readRepoFile('docs/guides/monitoring.md'),
).flatMap(({ language, text }) => (language === 'yaml' ? text : []))
const FLEET_METRICS_PORT = 7473
const OUTAGE_ALERT = 'ALERTS{alertname="MetalLBGlobalServiceNotServed", alertstate="firing", severity="critical"}'
/** Listen addresses of the Prometheus servers. */
const ADDRESSES = ['127.0.0.1', '127.0.0.2', '127.0.0.3']

const { clusters } = await startFleet(2)
const [a, b] = clusters
assert.ok(a && b)
let servers: readonly Prometheus[] = []
after(async () => await Promise.all(servers.map((server) => server.stop())))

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
  const labels = await pollUntil(probe, () => `${expr}: ${found} series, not ${count}`, TIMEOUT_MS)
  return [...new Set(labels)].toSorted()
}

/** Starts Prometheus with the monitors and alerts that the values of our guide render, and with further jobs. */
async function startGuidePrometheus(
  cluster: FleetCluster,
  index: number,
  jobs: readonly object[],
): Promise<Prometheus> {
  const directory = createScratchDirectory(`guide-prometheus-${index}`)
  const [values, rules] = [join(directory, 'values.yaml'), join(directory, 'rules.yaml')]
  writeFileSync(values, CLUSTER_VALUES.replace('replacement: a', `replacement: ${cluster.name}`))
  const chart = renderChart(VALUES, '--values', values, '--set', `fleet.enabled=true,fleet.cluster=${cluster.name}`)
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

const hasAllSeries = async () =>
  (await countSeries(servers[0], '{__name__=~"metallb_.*", cluster="b"}')) ===
  (await countSeries(servers[1], '{__name__=~"metallb_.*"}'))

/** Joins the clusters, deploys an application in both, drains cluster a and starts the Prometheus servers. */
const setUp = async () => {
  await applyToAllClusters(clusters, (config) => [...buildDemoObjects(config), ...buildSiteObjects(config)])
  for (const cluster of clusters) await cluster.installServiceRules(getSiteAddress(cluster))
  const secrets = await Promise.all(clusters.map((cluster) => cluster.joinFleet([`--port=${FLEET_METRICS_PORT}`])))
  for (const cluster of clusters) await cluster.kubectl(['apply', '-f', '-'], secrets.join('---\n'))
  const metadata = { name: SITE_SERVICE, namespace: 'default' }
  const service = {
    apiVersion: 'fleet.metallb.io/v1alpha1',
    kind: 'GlobalService',
    metadata,
    spec: { healthCheck: { http: {} } },
  }
  await applyToAllClusters(clusters, () => [service])
  await waitForServingCluster(clusters, 'a,b', SITE_SERVICE)
  await a.kubectl(['metallb', 'fleet', 'drain', 'a'])
  const [job] = parse(replaceOrFail(FEDERATION_JOBS, /prometheus\.b\.example\.org/, ADDRESSES[1] ?? ''))
  servers = await Promise.all([
    startGuidePrometheus(a, 0, [job]),
    startGuidePrometheus(b, 1, []),
    // With Prometheus's default, the series of a lost cluster do not end.
    startGuidePrometheus(a, 2, [{ ...job, honor_timestamps: true }]),
  ])
}

test("one Prometheus monitors a fleet with the monitoring guide's federation", async (t) => {
  await setUp()

  await t.test('federation drops no sample, and a drained cluster raises no fleet alert', async () => {
    assert.deepEqual(await waitForClusterLabels('metallb_fleet_member_up == 1', 4), ['a', 'b'])
    await waitForClusterLabels('metallb_build_info', 8)
    await waitUntil(hasAllSeries, 'cluster a has all series of b', SLOW_POLLING)
    const ownMetrics = await (await fetch(`http://${ADDRESSES[0]}:9090/metrics`)).text()
    const dropped = ownMetrics.match(/(?<=^prometheus_target_scrapes_sample_\w+_total ).*/gm)
    assert.deepEqual(new Set(dropped), new Set(['0']))
    await waitForClusterLabels('ALERTS{alertname=~"MetalLB(Fleet|GlobalService).*"}', 0)
  })

  await t.test('the federated metrics count the BGP sessions and the addresses of each cluster', async () => {
    for (const expr of [
      'sum by (cluster) (metallb_bgp_session_up) == 4',
      'metallb_allocator_addresses_total{pool="own"} == 16',
      'metallb_allocator_addresses_in_use_total{pool="own"} == 2',
    ]) {
      assert.deepEqual(await waitForClusterLabels(expr, 2), ['a', 'b'])
    }
  })

  for (const name of ['overview', 'routers']) {
    await t.test(`the dashboard "${name}" shows only the selected cluster`, async () => {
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

  await t.test(
    'the critical alert fires if one cluster is lost and the other fails without its API server, even with stale federated series',
    async () => {
      const [federating, lost, withStaleSeries] = servers
      const servedInB = 'metallb_fleet_serving{cluster="b"} == 1'
      await waitUntil(async () => (await countSeries(withStaleSeries, servedInB)) > 0, 'b is federated', SLOW_POLLING)
      await lost?.stop()
      await Promise.all([b.powerOff(), a.server.kill()])
      a.toggleFailure()
      for (const server of [federating, withStaleSeries]) {
        const isFiring = async () => (await countSeries(server, OUTAGE_ALERT)) > 0
        // Scrapes and evaluations every 30 s would take the other half of the promised two minutes.
        await waitUntil(isFiring, 'the alert fires', { timeoutMs: 60_000, intervalMs: 500 })
      }
      assert.deepEqual(
        [await countSeries(federating, servedInB), await countSeries(withStaleSeries, servedInB)],
        [0, 1],
      )
    },
  )
})
