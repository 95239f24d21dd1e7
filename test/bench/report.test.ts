// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { buildRatio, type Measurement, median } from './measurement.ts'
import {
  exceedsThreshold,
  formatReport,
  mergeRuns,
  shouldRerun,
  updateResultsCsv,
  updateResultsPage,
} from './report.ts'

const buildMeasurement = (value: number, threshold: number | null): Measurement => ({
  name: 'memory',
  value,
  unit: 'MB',
  threshold,
})

const CASES: Readonly<{
  name: string
  value: number
  threshold: number | null
  expected: boolean
}>[] = [
  { name: 'is false for a value equal to the threshold', value: 150, threshold: 150, expected: false },
  { name: 'is true for a value above the threshold', value: 151, threshold: 150, expected: true },
  {
    name: 'is false for a measurement without a threshold',
    value: 9000,
    threshold: null,
    expected: false,
  },
  { name: 'is true for a failed measurement (NaN)', value: Number.NaN, threshold: 150, expected: true },
  {
    name: 'is true for any value above a threshold of 0',
    value: 1,
    threshold: 0,
    expected: true,
  },
]
for (const { name, value, threshold, expected } of CASES) {
  test(`the benchmark's check whether a measurement exceeds its threshold ${name}`, () =>
    assert.equal(exceedsThreshold(buildMeasurement(value, threshold)), expected))
}

test('the benchmark report marks failed measurements and ends with the summary line that tools/test/stage-results.ts parses', () => {
  const lines = formatReport([buildMeasurement(10, 20), buildMeasurement(30, 20), buildMeasurement(9, null)]).split(
    '\n',
  )
  assert.equal(lines.at(-2), '1 within bounds, 1 beyond')
  assert.deepEqual(
    lines.map((line) => line.startsWith('✖')),
    [false, true, false, false, false],
  )
})

const HEAP = { ...buildMeasurement(3, null), name: 'heap', note: 'median of 3 runs' }

test('updateResultsPage replaces the row of a figure, adds none, and keeps all other text', () => {
  const page = ['| memory | 1 MB | – |', '| memory at rest | 2 MB | – |', '', 'memory | text', '']

  const updated = updateResultsPage(page.join('\n'), [HEAP, buildMeasurement(12.345, 150)])

  assert.deepEqual(updated.split('\n'), page.with(0, '| memory | 12.3 MB | ≤ 150 MB |'))
})

test('updateResultsCsv replaces the row of a figure, appends a new one, and keeps the others', () => {
  const csv = ['figure,measured', '"memory","1 MB"', '"memory, at rest","2 MB"', '']
  const measurements = [HEAP, buildMeasurement(12.345, 150)]
  const run = { date: '2026-01-02', commit: 'abc', machine: '2 cores', measurements }

  assert.deepEqual(updateResultsCsv(csv.join('\n'), run, 'make bench').split('\n'), [
    'figure,measured',
    '"memory","12.3 MB","≤ 150 MB","make bench","2026-01-02","abc","2 cores"',
    '"memory, at rest","2 MB"',
    '"heap","3 MB (median of 3 runs)","–","make bench","2026-01-02","abc","2 cores"',
    '',
  ])
})

test('updateResultsPage leaves out a long note', () => {
  const measurement = { ...HEAP, note: '3, '.repeat(20) }

  assert.equal(updateResultsPage('| heap | 1 MB | – |', [measurement]), '| heap | 3 MB | – |')
})

test('each result on the page of the benchmarks is a recorded figure', () => {
  const [page = '', csv = ''] = ['md', 'csv'].map((type) =>
    readFileSync(new URL(`../../docs/dev/benchmarks.${type}`, import.meta.url), 'utf8'),
  )
  const tables = page.split('\n\n').filter((block) => block.startsWith('| figure | measured | bound |'))
  const rows = tables.flatMap((table) => table.split('\n').slice(2))
  const isRecorded = (row: string) => {
    const [name, result, bound] = row.slice(2, -2).split(' | ')
    return csv.split('\n').some((line) => line.startsWith(`"${name}","${result}`) && line.includes(`","${bound}",`))
  }

  assert.notEqual(rows.length, 0)
  assert.deepEqual(
    rows.filter((row) => !isRecorded(row)),
    [],
  )
})

const MEDIAN_CASES = [
  { name: 'one miss', values: [20, 8, 9], expected: 9 },
  { name: 'two misses', values: [20, 12, 9], expected: 12 },
  { name: 'a failed measurement and a miss', values: [Number.NaN, 9, 12], expected: 12 },
  { name: 'two failed measurements', values: [Number.NaN, 9, Number.NaN], expected: Number.NaN },
]
for (const { name, values, expected } of MEDIAN_CASES) {
  test(`mergeRuns keeps the median and its note after ${name}`, () => {
    const runs = values.map((value) => [{ ...buildMeasurement(value, 10), note: `saw ${value}` }])
    assert.deepEqual(mergeRuns(runs), [
      { ...buildMeasurement(expected, 10), note: `saw ${expected}, median of 3 runs` },
    ])
  })
}

const INVARIANT_CASES: Readonly<{ name: string; values: number[]; worst: number }>[] = [
  { name: 'violation in the first run', values: [1, 0, 0], worst: 1 },
  { name: 'worst violation in the second run', values: [0, 2, 1], worst: 2 },
  { name: 'violation in the last run', values: [0, 0, 3], worst: 3 },
  { name: 'no violation', values: [0, 0, 0], worst: 0 },
  { name: 'NaN in the first run', values: [Number.NaN, 0, 1], worst: Number.NaN },
  { name: 'NaN in the last run', values: [0, 4, Number.NaN], worst: Number.NaN },
]
for (const { name, values, worst } of INVARIANT_CASES) {
  test(`merging benchmark runs keeps the worst value of a measurement whose threshold is 0: ${name}`, () => {
    const [merged] = mergeRuns(values.map((value) => [{ ...buildMeasurement(value, 0), note: 'seen' }]))
    assert.equal(merged?.value, worst)
    assert.equal(merged?.note, 'seen, worst of 3 runs')
    assert.equal(exceedsThreshold(merged), worst !== 0)
  })
}

test('a benchmark is rerun for a value above its threshold, but not for a measurement whose threshold is 0', () => {
  const measurements = [
    buildMeasurement(151, 150),
    buildMeasurement(Number.NaN, 150),
    buildMeasurement(150, 150),
    buildMeasurement(9000, null),
  ]
  assert.deepEqual([...measurements, buildMeasurement(1, 0), buildMeasurement(Number.NaN, 0)].map(shouldRerun), [
    true,
    true,
    false,
    false,
    false,
    false,
  ])
})

test('buildRatio divides a time by its baseline and notes both', () => {
  assert.deepEqual(buildRatio('start', { ms: 1500, baselineMs: 0.5 }, 2), {
    name: 'start',
    value: 3000,
    unit: '',
    threshold: 2,
    note: '1,500 ms against 0.5 ms',
  })
})

test('median returns the middle value of an unsorted list', () => {
  assert.equal(median([9, 1, 5, 100, 2]), 5)
})
