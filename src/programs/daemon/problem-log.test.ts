// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createLog } from '../../lib/log.ts'
import type { Problem } from '../../lib/problem.ts'
import { ProblemLog } from './problem-log.ts'

const NOBODY = { kind: '', namespace: '', name: '' }
const problem = (message: string, fields: Partial<Problem> = {}): Problem => ({
  severity: 'error',
  object: { kind: 'IPAddressPool', namespace: 'metallb-system', name: 'a' },
  field: 'spec.addresses[0]',
  code: 'invalidAddress',
  transient: false,
  message,
  ...fields,
})
const inFile = (file: string, line: number): Problem =>
  problem('kind is missing', { object: NOBODY, field: 'kind', code: 'notAnObject', file, line })

/** Each case has successive problem lists and the complete log that they should produce. */
const CASES: [name: string, lists: Problem[][], said: string[]][] = [
  ['nothing', [[]], []],
  ['a new problem', [[problem('x')]], ['x']],
  ['the same list twice', [[problem('x')], [problem('x')]], ['x']],
  ['two problems in the same field', [[problem('x'), problem('y')]], ['x', 'y']],
  ['a problem that is then resolved', [[problem('x')], []], ['x', 'problem solved: x']],
  ['a problem whose message changes', [[problem('x')], [problem('y')], []], ['x', 'y', 'problem solved: y']],
  [
    'two problems, one of which is then resolved',
    [[problem('x'), problem('z', { field: 'spec' })], [problem('x')]],
    ['x', 'z', 'problem solved: z'],
  ],
  ['a problem that is resolved and recurs', [[problem('x')], [], [problem('x')]], ['x', 'problem solved: x', 'x']],
  [
    'the same problem in two files',
    [[inFile('a.yaml', 1), inFile('b.yaml', 1)]],
    ['kind is missing', 'kind is missing'],
  ],
  [
    'the same problem on two lines of one file',
    [[inFile('a.yaml', 1), inFile('a.yaml', 9)]],
    ['kind is missing', 'kind is missing'],
  ],
  [
    'a problem whose object moves to another line',
    [[problem('x', { file: 'a.yaml', line: 1 })], [problem('x', { file: 'a.yaml', line: 7 })]],
    ['x'],
  ],
]
for (const [name, lists, said] of CASES) {
  test(`ProblemLogger logs each change once when given ${name}`, () => {
    const lines: string[] = []
    const log = new ProblemLog(
      createLog('info', (line) => lines.push(line)),
      (found) => found,
    )
    for (const list of lists) log.report(list)
    assert.deepEqual(
      lines.map((line) => /"msg":"([^"]*)"/.exec(line)?.[1]),
      said,
    )
  })
}
