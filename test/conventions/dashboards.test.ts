// SPDX-License-Identifier: Apache-2.0
/**
 * Checks the chart's Grafana dashboards: they query only metrics that exist, their panels do not overlap, and they do
 * not look healthy without data.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type GrafanaPanel, listLabelQueries, parseDashboard } from '../framework/netns/grafana-dashboard.ts'
import { listRepoFiles, readRepoFile } from '../framework/repo-files.ts'

const DASHBOARD_DIR = 'deploy/helm/metallb/files/dashboards/'
const dashboards = listRepoFiles()
  .filter((path) => path.startsWith(DASHBOARD_DIR))
  .map((path) => parseDashboard(readRepoFile(path)))

const ROW = /^\| `(\w+)` \| (\w+) \|/gm
const metrics = [...readRepoFile('docs/reference/metrics.md').matchAll(ROW)].flatMap(([, name = '', type]) => {
  return type === 'histogram' ? [`${name}_bucket`, `${name}_sum`, `${name}_count`] : [name]
})
const listed = new Set(metrics)

/** Returns the coordinates ("x y") of the grid cells that a Grafana panel covers. */
function listGridCells({ gridPos }: GrafanaPanel): string[] {
  assert.ok(gridPos)
  const { x, y, w, h } = gridPos
  return Array.from({ length: w * h }, (_, index) => `${x + (index % w)} ${y + Math.floor(index / w)}`)
}

/** Returns a tile's color without data. Grafana takes a mapping of null, or else the first threshold, by default green. */
function getColorWithoutData({ fieldConfig }: GrafanaPanel): string {
  const { color, mappings, thresholds } = fieldConfig?.defaults ?? {}
  const mapped = mappings?.find(({ options }) => options.match === 'null')?.options.result?.color

  return mapped ?? color?.fixedColor ?? thresholds?.steps[0]?.color ?? 'green'
}

test('the chart has an overview and a routers dashboard that link to each other', () => {
  const [first, second] = dashboards
  assert.deepEqual([first?.uid, second?.uid], ['metallb-overview', 'metallb-routers'])
  assert.deepEqual([first?.links?.[0]?.url, second?.links?.[0]?.url], [`/d/${second?.uid}`, `/d/${first?.uid}`])
})

for (const dashboard of dashboards) {
  const { title, panels } = dashboard
  test(`in the Grafana dashboard ${title}, every query uses a documented metric and filters by the selected cluster`, () => {
    const queries = panels.flatMap(({ targets }) => targets.map(({ expr }) => expr))
    for (const expr of queries) {
      const selectors = [...expr.matchAll(/\b(\w+)(?=\{)/g)].map(([, name = '']) => name)
      assert.ok(selectors.length > 0, expr)
      for (const name of selectors) assert.ok(listed.has(name), `docs/reference/metrics.md does not list ${name}`)
      assert.deepEqual(expr.match(/\b(?:metallb|process)_\w+(?!\w|\{cluster=~"\$cluster")/g), null, expr)
    }
    for (const { series } of listLabelQueries(dashboard)) assert.ok(listed.has(series), series)
  })

  test(`in the Grafana dashboard ${title}, no tile is green without data`, () => {
    const tiles = panels.filter(({ type = '' }) => ['stat', 'gauge', 'bargauge'].includes(type))

    assert.ok(tiles.length > 0)
    for (const tile of tiles) assert.match(getColorWithoutData(tile), /^(?:orange|blue|text|transparent)$/, tile.title)
  })

  test(`in the Grafana dashboard ${title}, every panel has a sequential id and a description, and overlaps no other panel`, () => {
    assert.deepEqual(
      panels.map(({ id }) => id),
      panels.map((_, index) => index + 1),
    )
    for (const panel of panels) assert.match(panel.description ?? '', /\.$/, panel.title)
    const covered = panels.flatMap(listGridCells)
    assert.equal(new Set(covered).size, covered.length)
  })
}
