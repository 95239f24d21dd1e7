// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type CountingMode, evaluateStageOutput, extractTestFailures, stripPassedTests } from './stage-results.ts'

const formatSummary = (tests: number, pass: number, fail: number, skipped = 0, todo = 0) =>
  `✔ a\nℹ tests ${tests}\nℹ suites 0\nℹ pass ${pass}\nℹ fail ${fail}\nℹ cancelled 0\nℹ skipped ${skipped}\nℹ todo ${todo}\n` +
  'ℹ duration_ms 12.5\n'

const CASES: [string, CountingMode, string, number, number, number, string[]][] = [
  ['evaluateStageOutput passes a single check that exits with 0', 'one', '', 0, 1, 0, []],
  ['evaluateStageOutput fails a single check that exits with an error', 'one', 'src/x.ts: no', 1, 0, 1, []],
  ['evaluateStageOutput counts passed tests', 'tests', formatSummary(7, 7, 0), 0, 7, 0, []],
  ['evaluateStageOutput counts a failed test', 'tests', formatSummary(7, 6, 1), 1, 6, 1, []],
  ['evaluateStageOutput counts a cancelled test as failed', 'tests', formatSummary(7, 5, 1), 1, 5, 2, []],
  ['evaluateStageOutput fails a run without tests', 'tests', formatSummary(0, 0, 0), 0, 0, 1, ['it ran no tests']],
  [
    'evaluateStageOutput fails a run with a skipped test',
    'tests',
    formatSummary(7, 6, 0, 1),
    0,
    6,
    1,
    ['1 marked skipped: every test has to run'],
  ],
  [
    'evaluateStageOutput fails a run with todo tests',
    'tests',
    formatSummary(7, 5, 0, 0, 2),
    0,
    5,
    1,
    ['2 marked todo: every test has to run'],
  ],
  [
    'evaluateStageOutput fails if the test runner crashes before its summary',
    'tests',
    'Segmentation fault',
    139,
    0,
    1,
    ['it exited without printing a summary'],
  ],
  [
    'evaluateStageOutput fails on a non-zero exit code without failed tests',
    'tests',
    formatSummary(7, 7, 0),
    1,
    7,
    1,
    ['it exited with status 1'],
  ],
  [
    'evaluateStageOutput ignores summary lines printed by a test',
    'tests',
    formatSummary(1, 1, 0) + formatSummary(7, 6, 1),
    1,
    6,
    1,
    [],
  ],
  [
    'evaluateStageOutput counts benchmarks within their thresholds',
    'benchmarks',
    'x 1 ms\n9 within bounds, 0 beyond\n',
    0,
    9,
    0,
    [],
  ],
  [
    'evaluateStageOutput counts a benchmark that exceeds its threshold as failed',
    'benchmarks',
    '8 within bounds, 1 beyond\n',
    1,
    8,
    1,
    [],
  ],
  [
    'evaluateStageOutput passes a benchmark that meets its threshold on retry',
    'benchmarks',
    '0 within bounds, 1 beyond\n9 within bounds, 0 beyond\n',
    0,
    9,
    0,
    [],
  ],
  [
    'evaluateStageOutput fails if the benchmark crashes before its summary',
    'benchmarks',
    'killed',
    1,
    0,
    1,
    ['it exited without printing a summary'],
  ],
]
for (const [name, mode, output, code, passed, failed, problems] of CASES) {
  test(name, () => assert.deepEqual(evaluateStageOutput(mode, output, code), { counts: { passed, failed }, problems }))
}

test('stripPassedTests removes passed tests and suite headers from the output', () => {
  assert.equal(stripPassedTests('✔ a\n▶ suite\n  ✔ inner\n✖ b\nℹ tests 3'), '✖ b\nℹ tests 3')
})

test('extractTestFailures returns the error of each failed test, including nested runs, and shortens long errors', () => {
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
  const outer = [
    'test at test/outer.test.ts:8:1',
    '✖ in a sandbox (99.5ms)',
    '  Error: inner.ts failed in its sandbox:',
  ]
  assert.deepEqual(extractTestFailures(['✖ failing tests:', '', ...outer, ...inner].join('\n')), [
    '✖ it answers (12.5ms) test/inner.ts:9',
    '    AssertionError [ERR_ASSERTION]: 3 packets a second',
    '    0 !== 1',
  ])
  const late = [
    'test at test/a.test.ts:8:1',
    '✖ late',
    '  Error: a was not done after 290 s in its sandbox:',
    '  ✔ first',
  ]
  assert.deepEqual(extractTestFailures([...late, '      at run (a.ts:1)'].join('\n')), [
    '✖ late test/a.test.ts:8',
    '    Error: a was not done after 290 s in its sandbox:',
    '    ✔ first',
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
