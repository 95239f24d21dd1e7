// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the panels of the chart's dashboards, and the metric names and labels that custom dashboards and alerts rely
 * on. A real Prometheus evaluates the queries against the metrics of real controllers and speakers.
 */
import '../../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, test } from 'node:test'
import {
  buildTimeVariables,
  type GrafanaDashboard,
  interpolateVariables,
  parseDashboard,
} from '../../../framework/netns/grafana-dashboard.ts'
import type { PrometheusSeries } from '../../../framework/netns/prometheus.ts'
import { NODE_NAMES } from '../routers/routers-fixture.ts'
import { startDashboardFixture } from './dashboards-fixture.ts'

const DASHBOARDS_DIRECTORY = join(import.meta.dirname, '../../../../deploy/helm/metallb/files/dashboards')
const readChartDashboard = (name: string) =>
  parseDashboard(readFileSync(join(DASHBOARDS_DIRECTORY, `${name}.json`), 'utf8'))
const OVERVIEW = readChartDashboard('overview')
const ROUTERS = readChartDashboard('routers')

const { fixture, prometheus, startS, endS, failedNode } = await startDashboardFixture()
after(async () => {
  await prometheus.stop()
  await fixture.close()
})

/** The range starts a few samples before the first event, because `increase` needs earlier samples. */
const rangeS = Math.ceil(endS - startS) + 3
const TIME = buildTimeVariables({ rangeS, stepS: 1, scrapeS: 1 })
/** The query range is aligned so that it has a point at its very end. */
const RANGE = { startS: endS - rangeS, endS, stepS: 1 }

/**
 * Returns the series that Grafana would get for each query of a panel, keyed by refId. Fails if a query has no data.
 */
async function queryPanel(
  dashboard: GrafanaDashboard,
  title: string,
  variables: typeof DEFAULT_VARIABLES,
): Promise<Map<string, PrometheusSeries[]>> {
  const panel = dashboard.panels.find((one) => one.title === title)
  assert.ok(panel, title)
  const results = new Map<string, PrometheusSeries[]>()
  for (const { refId = 'A', expr, instant } of panel.targets) {
    const query = interpolateVariables(expr, { ...TIME, ...variables })
    const all = instant ? await prometheus.query(query, endS) : await prometheus.queryRange(query, RANGE)
    const found = all.filter(({ values }) => values.some(([, value]) => Number.isFinite(Number(value))))
    // dashboard-health.test.ts covers the faults that this fixture does not cause.
    if (title === 'Unhealthy Services by reason' && ['C', 'D', 'E'].includes(refId)) continue
    assert.ok(found.length > 0, `${title}: no data for ${query}`)
    results.set(refId, found)
  }
  return results
}

/** Default values of the dashboard variables. */
const DEFAULT_VARIABLES = { cluster: '.*', service: '' }

/** Returns the labels and the value of each series of a panel's first query. */
async function queryTableRows(
  dashboard: GrafanaDashboard,
  title: string,
): Promise<(readonly [labels: string, value: number])[]> {
  const [first = []] = (await queryPanel(dashboard, title, DEFAULT_VARIABLES)).values()
  const found = first.map(({ metric, values }) => [Object.values(metric).join(' '), Number(values[0]?.[1])] as const)
  return found.toSorted(([a], [b]) => (a < b ? -1 : 1))
}

for (const dashboard of [OVERVIEW, ROUTERS]) {
  for (const { title } of dashboard.panels.filter(({ type }) => type !== 'row')) {
    test(`dashboard ${dashboard.title} has data for the panel ${title}`, async () => {
      await queryPanel(dashboard, title, DEFAULT_VARIABLES)
    })
  }
}

const STATS: readonly Readonly<{ dashboard: GrafanaDashboard; title: string; value: number }>[] = [
  { dashboard: OVERVIEW, title: 'Services without IP', value: 1 },
  { dashboard: OVERVIEW, title: 'Not announced', value: 0 }, // A Service without endpoints is intentionally not announced.
  { dashboard: OVERVIEW, title: 'BGP sessions down', value: 2 },
  { dashboard: OVERVIEW, title: 'Speakers missing', value: 1 },
  { dashboard: OVERVIEW, title: 'Configuration', value: 0 },
  { dashboard: OVERVIEW, title: 'Fullest pool', value: 0.35 },
  { dashboard: OVERVIEW, title: 'Leader missing', value: 0 },
  { dashboard: ROUTERS, title: 'BGP sessions up', value: 4 },
  { dashboard: ROUTERS, title: 'BFD sessions down', value: 2 },
  // Services api and old, each from two nodes to two routers.
  { dashboard: ROUTERS, title: 'Routes sent', value: 8 },
]
for (const { dashboard, title, value } of STATS) {
  test(`the Grafana dashboard's stat panel ${title} shows the value ${value}`, async () => {
    assert.deepEqual(await queryTableRows(dashboard, title), [['', value]])
  })
}

test("the dashboard's table of unhealthy Services shows the condition and the reason of each", async () => {
  const unhealthy = new Map(await queryTableRows(OVERVIEW, 'Unhealthy Services'))
  const exhaustedRow = 'AddressAssigned poolExhausted default/late'
  assert.deepEqual([...unhealthy.keys()], [exhaustedRow, 'Announced noEndpoints default/quiet'])
  const sinceS = (unhealthy.get(exhaustedRow) ?? 0) / 1000
  assert.ok(sinceS > startS && sinceS < endS, `${sinceS}`)
})

test("the dashboard's panel of moves names the cause of the failover", async () => {
  const series = (await queryTableRows(OVERVIEW, 'Moves by cause')).map(([labels]) => labels)
  assert.ok(series.includes('speakerDied layer2'), series.join())
})

test("the dashboard's layer 2 table shows the node that took over each address, and when", async () => {
  const owners = await queryTableRows(OVERVIEW, 'Announcing node by address (Layer 2)')
  assert.equal(owners.length, 6)
  assert.deepEqual(
    owners.filter(([labels]) => labels.includes(failedNode)),
    [],
  )
  const times = owners.map(([, sinceMs]) => sinceMs / 1000)
  assert.ok(Math.min(...times) > startS && Math.max(...times) < endS, times.join())
})

test("the dashboard's BGP session table shows the router that is down and the router that has recovered", async () => {
  const liveNodes = NODE_NAMES.filter((node) => node !== failedNode)
  const sessions = new Map(await queryTableRows(ROUTERS, 'Unhealthy sessions'))
  for (const node of liveNodes) {
    assert.equal(sessions.get(`${node} 192.0.2.3`), 0)
    assert.equal(sessions.get(`${node} 192.0.2.2`), 1)
  }
})

/** Returns the maximum of each series of a panel, by its labels. `service` is the text in the search box. */
async function queryPeaks(title: string, service = 'sho'): Promise<Map<string, number>> {
  const [series = []] = (await queryPanel(OVERVIEW, title, { ...DEFAULT_VARIABLES, service })).values()
  const peaks = series.map(({ metric, values }) => {
    return [Object.values(metric).join(' '), Math.max(...values.map(([, value]) => Number(value)))] as const
  })
  return new Map(peaks.toSorted(([a], [b]) => (a < b ? -1 : 1)))
}

test("the dashboard's traffic panels show the Service that has traffic, by direction, and follow the search box", async () => {
  const bytes = await queryPeaks('Bytes by Service')
  assert.ok((bytes.get('out default/shop') ?? 0) > 5 * (bytes.get('in default/shop') ?? Infinity), [...bytes].join())
  assert.deepEqual([...(await queryPeaks('Packets by Service')).keys()], ['in default/shop', 'out default/shop'])
  assert.deepEqual([...(await queryPeaks('New connections by Service')).keys()], ['default/shop'])
  await assert.rejects(queryPeaks('Bytes by Service', 'no-such-name'), /no data/)
})

test('each query about traffic in the monitoring guide has data', async () => {
  const guide = readFileSync(join(import.meta.dirname, '../../../../docs/guides/monitoring.md'), 'utf8')
  const queries = [...guide.matchAll(/^```text\n((?:sum|topk|8)[^`]*)```/gm)].map(([, query = '']) => query)
  assert.equal(queries.length, 2)
  for (const query of queries) assert.notDeepEqual(await prometheus.query(query, endS), [], query)
})

/** Returns the last value of each series of an expression, keyed by one of its labels. */
async function queryByLabel(expr: string, label: string): Promise<Record<string, number>> {
  const series = await prometheus.query(expr, endS)
  return Object.fromEntries(series.map(({ metric, values }) => [metric[label] ?? '', Number(values[0]?.[1])]))
}

test('Prometheus reports each Pod as up or down in the job of its component', async () => {
  const speakers = Object.fromEntries(NODE_NAMES.map((node) => [`speaker-${node}`, Number(node !== failedNode)]))
  assert.deepEqual(await queryByLabel('up{job="metallb-speaker"}', 'pod'), speakers)
  assert.deepEqual(await queryByLabel('up{job="metallb-controller"}', 'pod'), { controller: 1 })
})

const POOL_SIZES = { edge: 16, lan: 20, legacy: 1 }
const POOL_USAGE = { edge: 1, lan: 7, legacy: 1 }
for (const [metric, label, expected] of [
  ['metallb_allocator_addresses_total', 'pool', POOL_SIZES],
  ['metallb_ip_addresses_total', 'pool', POOL_SIZES],
  ['metallb_allocator_addresses_in_use_total', 'pool', POOL_USAGE],
  ['metallb_allocator_addresses_in_use', 'pool', POOL_USAGE],
  ['metallb_ip_addresses_in_use_total', 'pool', POOL_USAGE],
  ['metallb_allocator_addresses_allocated_total', 'pool', POOL_USAGE],
  // Two speakers are running, and the third router is down.
  ['metallb_bgp_session_up', 'peer', { '192.0.2.1:179': 2, '192.0.2.2:179': 2, '192.0.2.3:179': 0 }],
  ['metallb_bfd_session_up', 'peer', { '192.0.2.1': 2, '192.0.2.2': 2, '192.0.2.3': 0 }],
] as const) {
  test(`custom dashboards and alerts can query ${metric} by ${label}`, async () => {
    assert.deepEqual(await queryByLabel(`sum by (${label}) (${metric}{namespace="metallb-system"})`, label), expected)
  })
}
