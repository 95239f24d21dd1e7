// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formatSeriesValues, testAlertRules, toInputSeries } from './promtool.ts'

const TIMELINES: Readonly<{ title: string; values: (number | string | undefined)[]; text: string }>[] = [
  { title: 'values', values: [1, '2.5', '+Inf'], text: '1 2.5 +Inf' },
  { title: 'a series that starts late', values: [undefined, undefined, 1], text: '_ _ 1' },
  { title: 'a series that ends', values: [1, undefined, undefined], text: '1 stale _' },
  { title: 'a series that ends and reappears', values: [1, undefined, 0], text: '1 stale 0' },
  { title: 'a series without samples', values: [undefined], text: '_' },
]
for (const { title, values, text } of TIMELINES) {
  test(`formatSeriesValues writes ${title} in promtool's time series notation`, () =>
    assert.equal(formatSeriesValues(values), text))
}

test('toInputSeries keeps only the samples at the given times and quotes labels as PromQL does', () => {
  const metric = { __name__: 'up', job: 'a "b"\n' }
  const values = [
    [100.2, '1'],
    [100.4, '0'],
    [100.6000001, '1'],
  ] as const
  const expected = [{ series: 'up{job="a \\"b\\"\\n"}', values: '1 1 stale' }]
  assert.deepEqual(toInputSeries([{ metric, values }], [100.2, 100.6, 100.8]), expected)
})

const rules = { groups: [{ name: 'a', rules: [{ alert: 'Down', expr: 'up == 0', for: '2m' }] }] }
const series = [{ series: 'up{}', values: '1 0 0 0 1' }]

test('testAlertRules passes for an alert that fires after its `for` duration and then resolves', async () => {
  const moments = [2, 3, 4].map((at) => ({ at, alerts: at === 3 ? ['Down'] : [] }))
  await testAlertRules({ rules, series, moments })
})

test('testAlertRules fails for an unexpected alert, naming it, and for a missing alert', async () => {
  await assert.rejects(testAlertRules({ rules, series, moments: [{ at: 3, alerts: [] }] }), /got: .*alertname="Down"/)
  await assert.rejects(testAlertRules({ rules, series, moments: [{ at: 2, alerts: ['Down'] }] }), /got: nil/)
})
