// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createLog } from '../lib/log.ts'
import type { Problem } from '../lib/problem.ts'
import { ProblemLogger } from './problem-logger.ts'

const NO_OBJECT = { kind: '', namespace: '', name: '' }
const buildProblem = (message: string, fields: Partial<Problem> = {}): Problem => ({
  severity: 'error',
  object: { kind: 'IPAddressPool', namespace: 'metallb-system', name: 'a' },
  field: 'spec.addresses[0]',
  code: 'invalidAddress',
  transient: false,
  message,
  ...fields,
})
const buildFileProblem = (file: string, line: number): Problem =>
  buildProblem('kind is missing', { object: NO_OBJECT, field: 'kind', code: 'notAnObject', file, line })

/** Each case has successive problem lists and the complete log that they should produce. */
const CASES: [name: string, lists: Problem[][], expected: string[]][] = [
  ['an empty list', [[]], []],
  ['a new problem', [[buildProblem('x')]], ['x']],
  ['the same list twice', [[buildProblem('x')], [buildProblem('x')]], ['x']],
  ['two problems in the same field', [[buildProblem('x'), buildProblem('y')]], ['x', 'y']],
  ['a problem that is then resolved', [[buildProblem('x')], []], ['x', 'problem solved: x']],
  ['a problem whose message changes', [[buildProblem('x')], [buildProblem('y')], []], ['x', 'y', 'problem solved: y']],
  [
    'two problems, one of which is then resolved',
    [[buildProblem('x'), buildProblem('z', { field: 'spec' })], [buildProblem('x')]],
    ['x', 'z', 'problem solved: z'],
  ],
  [
    'a problem that is resolved and recurs',
    [[buildProblem('x')], [], [buildProblem('x')]],
    ['x', 'problem solved: x', 'x'],
  ],
  [
    'the same problem in two files',
    [[buildFileProblem('a.yaml', 1), buildFileProblem('b.yaml', 1)]],
    ['kind is missing', 'kind is missing'],
  ],
  [
    'the same problem on two lines of one file',
    [[buildFileProblem('a.yaml', 1), buildFileProblem('a.yaml', 9)]],
    ['kind is missing', 'kind is missing'],
  ],
  [
    'a problem whose object moves to another line',
    [[buildProblem('x', { file: 'a.yaml', line: 1 })], [buildProblem('x', { file: 'a.yaml', line: 7 })]],
    ['x'],
  ],
]
for (const [name, lists, expectedLines] of CASES) {
  test(`ProblemLogger logs each change once when given ${name}`, () => {
    const lines: string[] = []
    const log = new ProblemLogger(
      createLog('info', (line) => lines.push(line)),
      (found) => found,
    )
    for (const list of lists) log.report(list)
    assert.deepEqual(
      lines.map((line) => /"msg":"([^"]*)"/.exec(line)?.[1]),
      expectedLines,
    )
  })
}
