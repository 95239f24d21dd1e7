// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type CountingMode, evaluateStageOutput, extractTestFailures, stripPassedTests } from './stage-results.ts'

const formatSummary = (tests: number, pass: number, fail: number, skipped = 0, todo = 0) =>
  `✔ a\nℹ tests ${tests}\nℹ suites 0\nℹ pass ${pass}\nℹ fail ${fail}\nℹ cancelled 0\nℹ skipped ${skipped}\nℹ todo ${todo}\n` +
  'ℹ duration_ms 12.5\n'

const CASES: Readonly<{
  name: string
  mode: CountingMode
  output: string
  code: number
  passed: number
  failed: number
  problems: string[]
}>[] = [
  {
    name: 'evaluateStageOutput passes a single check that exits with 0',
    mode: 'one',
    output: '',
    code: 0,
    passed: 1,
    failed: 0,
    problems: [],
  },
  {
    name: 'evaluateStageOutput fails a single check that exits with an error',
    mode: 'one',
    output: 'src/x.ts: no',
    code: 1,
    passed: 0,
    failed: 1,
    problems: [],
  },
  {
    name: 'evaluateStageOutput counts passed tests',
    mode: 'tests',
    output: formatSummary(7, 7, 0),
    code: 0,
    passed: 7,
    failed: 0,
    problems: [],
  },
  {
    name: 'evaluateStageOutput counts a failed test',
    mode: 'tests',
    output: formatSummary(7, 6, 1),
    code: 1,
    passed: 6,
    failed: 1,
    problems: [],
  },
  {
    name: 'evaluateStageOutput counts a cancelled test as failed',
    mode: 'tests',
    output: formatSummary(7, 5, 1),
    code: 1,
    passed: 5,
    failed: 2,
    problems: [],
  },
  {
    name: 'evaluateStageOutput fails a run without tests',
    mode: 'tests',
    output: formatSummary(0, 0, 0),
    code: 0,
    passed: 0,
    failed: 1,
    problems: ['it ran no tests'],
  },
  {
    name: 'evaluateStageOutput fails a run with a skipped test',
    mode: 'tests',
    output: formatSummary(7, 6, 0, 1),
    code: 0,
    passed: 6,
    failed: 1,
    problems: ['1 marked skipped: every test has to run'],
  },
  {
    name: 'evaluateStageOutput fails a run with todo tests',
    mode: 'tests',
    output: formatSummary(7, 5, 0, 0, 2),
    code: 0,
    passed: 5,
    failed: 1,
    problems: ['2 marked todo: every test has to run'],
  },
  {
    name: 'evaluateStageOutput fails if the test runner crashes before its summary',
    mode: 'tests',
    output: 'Segmentation fault',
    code: 139,
    passed: 0,
    failed: 1,
    problems: ['it exited without printing a summary'],
  },
  {
    name: 'evaluateStageOutput fails on a non-zero exit code without failed tests',
    mode: 'tests',
    output: formatSummary(7, 7, 0),
    code: 1,
    passed: 7,
    failed: 1,
    problems: ['it exited with status 1'],
  },
  {
    name: 'evaluateStageOutput ignores summary lines printed by a test',
    mode: 'tests',
    output: formatSummary(1, 1, 0) + formatSummary(7, 6, 1),
    code: 1,
    passed: 6,
    failed: 1,
    problems: [],
  },
]
for (const { name, mode, output, code, passed, failed, problems } of CASES) {
  test(name, () => assert.deepEqual(evaluateStageOutput(mode, output, code), { counts: { passed, failed }, problems }))
}

test('stripPassedTests removes passed tests and suite headers from the output', () => {
  assert.equal(stripPassedTests('✔ a\n▶ suite\n  ✔ inner\n✖ b\nℹ tests 3'), '✖ b\nℹ tests 3')
})

test('extractTestFailures returns the error of each failed test, and shortens long errors', () => {
  const inner = [
    '  test at test/inner.ts:9:3',
    '  ✖ it answers (12.5ms)',
    '    AssertionError [ERR_ASSERTION]: 3 packets a second',
    '  ',
    '    0 !== 1',
    '  ',
    '        at TestContext.<anonymous> (file:///inner.ts:12:38)',
    '      actual: 0,',
  ]

  assert.deepEqual(extractTestFailures(['✖ failing tests:', '', ...inner].join('\n')), [
    '✖ it answers (12.5ms) test/inner.ts:9',
    '    AssertionError [ERR_ASSERTION]: 3 packets a second',
    '    0 !== 1',
  ])

  assert.deepEqual(extractTestFailures('✔ a\nℹ tests 1'), [])

  const seen = Array.from({ length: 20 }, (_, at) => `    line ${at}`)
  const long = extractTestFailures(['test at test/a.test.ts:9:3', '✖ a', ...seen, '  at b.ts'].join('\n'))
  const expected = [0, 1, 2, 3, 4, undefined, 12, 13, 14, 15, 16, 17, 18, 19]
  assert.deepEqual(
    long.slice(1),
    expected.map((at) => (at === undefined ? '    …' : `    line ${at}`)),
  )
})
