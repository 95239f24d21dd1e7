// SPDX-License-Identifier: Apache-2.0
/** Implements `make plot`. docs/dev/client-failover.md describes the data. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import * as echarts from 'echarts'

const DOCS = join(import.meta.dirname, '../docs')
/** The Service with Kubernetes' default traffic policy whose announcing node loses power. */
const SERIES = 'cluster-announcer'
const [FIRST_SECOND, LAST_SECOND] = [-5, 59]
const PANELS = [
  { variant: 'defaults', title: "metallb-ts with the chart's defaults", topPx: 68 },
  { variant: 'no-agent', title: 'metallb-ts without the nftables agent', topPx: 214 },
  { variant: 'metallb', title: 'MetalLB 0.16.1', topPx: 360 },
]
const OUTCOMES = [
  { column: 'fast', name: 'succeeded', color: '#0969da' },
  { column: 'slow', name: 'succeeded after 1 to 5 s', color: '#9ecbff' },
  { column: 'failed', name: 'failed', color: '#cf222e' },
]

// MetalLB's series has its own file, because each recorded run replaces ours.
const records = ['dev/power-loss.csv', 'dev/power-loss-metallb.csv'].flatMap((path) => readRecords(path))

function readRecords(path: string): Record<string, string | undefined>[] {
  const [header = [], ...rows] = readFileSync(join(DOCS, path), 'utf8')
    .trimEnd()
    .split('\n')
    .map((line) => line.split(','))
  return rows.map((row) => Object.fromEntries(header.map((name, index) => [name, row[index]])))
}

/** Returns pairs of a second and the number of connections that were opened in it and had the outcome. */
function selectPoints(variant: string, column: string): number[][] {
  return records
    .filter((record) => record.variant === variant && record.series === SERIES)
    .map((record) => [Number(record.second), Number(record[column])])
    .filter(([second = 0]) => second >= FIRST_SECOND && second <= LAST_SECOND)
}

const chart = echarts.init(null, null, { renderer: 'svg', ssr: true, width: 760, height: 506 })
chart.setOption({
  animation: false,
  backgroundColor: '#ffffff',
  textStyle: { fontFamily: 'sans-serif' },
  title: PANELS.map(({ title, topPx }) => ({ text: title, left: 52, top: topPx - 30, textStyle: { fontSize: 14 } })),
  legend: { top: 10, itemGap: 40, textStyle: { fontSize: 13 } },
  grid: PANELS.map(({ topPx }) => ({ left: 58, right: 16, top: topPx, height: 90 })),
  xAxis: PANELS.map((_panel, gridIndex) => ({
    gridIndex,
    type: 'category',
    axisLabel: { interval: (_index: number, second: string) => Number(second) % 10 === 0 },
    name: gridIndex === PANELS.length - 1 ? 'Seconds since one of three nodes lost power' : '',
    nameLocation: 'middle',
    nameGap: 30,
  })),
  yAxis: PANELS.map((_panel, gridIndex) => ({
    gridIndex,
    max: 'dataMax',
    interval: 10,
    name: 'Connections/s',
    nameLocation: 'middle',
    nameGap: 30,
  })),
  series: PANELS.flatMap(({ variant }, index) =>
    OUTCOMES.map(({ column, name, color }) => ({
      name,
      color,
      type: 'bar',
      silent: true,
      stack: variant,
      barCategoryGap: '12%',
      xAxisIndex: index,
      yAxisIndex: index,
      data: selectPoints(variant, column).map(([second, count]) => [String(second), count]),
    })),
  ),
})
writeFileSync(join(DOCS, 'images/power-loss.svg'), `${chart.renderToSVGString()}\n`)
chart.dispose()
