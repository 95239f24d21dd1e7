// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Problem } from '../lib/config-problem.ts'
import { createLog } from '../lib/log.ts'
import { ConfigProblemLogger } from './config-problem-logger.ts'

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
const CASES: Readonly<{ name: string; lists: Problem[][]; expectedLines: string[] }>[] = [
  { name: 'an empty list', lists: [[]], expectedLines: [] },
  { name: 'a new problem', lists: [[buildProblem('x')]], expectedLines: ['x'] },
  { name: 'the same list twice', lists: [[buildProblem('x')], [buildProblem('x')]], expectedLines: ['x'] },
  {
    name: 'two problems in the same field',
    lists: [[buildProblem('x'), buildProblem('y')]],
    expectedLines: ['x', 'y'],
  },
  {
    name: 'a problem that is then resolved',
    lists: [[buildProblem('x')], []],
    expectedLines: ['x', 'problem solved: x'],
  },
  {
    name: 'a problem whose message changes',
    lists: [[buildProblem('x')], [buildProblem('y')], []],
    expectedLines: ['x', 'y', 'problem solved: y'],
  },
  {
    name: 'two problems, one of which is then resolved',
    lists: [[buildProblem('x'), buildProblem('z', { field: 'spec' })], [buildProblem('x')]],
    expectedLines: ['x', 'z', 'problem solved: z'],
  },
  {
    name: 'a problem that is resolved and recurs',
    lists: [[buildProblem('x')], [], [buildProblem('x')]],
    expectedLines: ['x', 'problem solved: x', 'x'],
  },
  {
    name: 'the same problem in two files',
    lists: [[buildFileProblem('a.yaml', 1), buildFileProblem('b.yaml', 1)]],
    expectedLines: ['kind is missing', 'kind is missing'],
  },
  {
    name: 'the same problem on two lines of one file',
    lists: [[buildFileProblem('a.yaml', 1), buildFileProblem('a.yaml', 9)]],
    expectedLines: ['kind is missing', 'kind is missing'],
  },
  {
    name: 'a problem whose object moves to another line',
    lists: [[buildProblem('x', { file: 'a.yaml', line: 1 })], [buildProblem('x', { file: 'a.yaml', line: 7 })]],
    expectedLines: ['x'],
  },
]
for (const { name, lists, expectedLines } of CASES) {
  test(`ConfigProblemLogger logs each change in the configuration problems once when given ${name}`, () => {
    const lines: string[] = []
    const log = new ConfigProblemLogger(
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
