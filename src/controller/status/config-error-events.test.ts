// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import type { Problem } from '../../lib/problem.ts'
import { ConfigErrorEventRecorder } from './config-error-events.ts'

const buildProblem = (name: string, fields: Partial<Problem> = {}): Problem => ({
  severity: 'error',
  object: { kind: 'IPAddressPool', namespace: 'metallb-system', name },
  field: 'spec.addresses',
  code: 'poolOverlap',
  message: `${name} overlaps`,
  transient: false,
  ...fields,
})

const A = 'a spec.addresses: a overlaps (poolOverlap)'
const B = 'b spec.addresses: b overlaps (poolOverlap)'
/** Each case lists the problems reported at one-second intervals and the events expected in the end. */
const CASES: readonly (readonly [name: string, reports: readonly (readonly Problem[])[], events: readonly string[]])[] =
  [
    ['records no Event if there are no problems', [[]], []],
    [
      'records a persistent error once',
      [[buildProblem('a')], [buildProblem('a')], [buildProblem('a')], [buildProblem('a')]],
      [A],
    ],
    ['skips an error that another object of the same apply resolves', [[buildProblem('a')], []], []],
    [
      'records each new error',
      [[buildProblem('a')], [buildProblem('a')], [buildProblem('a')], [buildProblem('a'), buildProblem('b')]],
      [A, B],
    ],
    [
      'records an error again when it recurs',
      [[buildProblem('a')], [buildProblem('a')], [buildProblem('a')], [], [buildProblem('a')]],
      [A, A],
    ],
    ['ignores warnings', [[buildProblem('a', { severity: 'warning' })]], []],
    [
      'omits the field for an error of the whole object',
      [[buildProblem('a', { field: '' })]],
      ['a a overlaps (poolOverlap)'],
    ],
    ['skips an object that is not in the API server', [[buildProblem('file')]], []],
  ]

for (const [name, reports, expected] of CASES) {
  test(`ConfigErrorEventRecorder: ${name}`, async () => {
    const clock = new SimClock()
    const events: string[] = []
    const recorder = new ConfigErrorEventRecorder({
      clock,
      recordEvent: ({ object, message }) => events.push(`${object.name} ${message}`),
      getUid: (object) => (object.name === 'file' ? undefined : `uid of ${object.name}`),
    })
    for (const report of reports) {
      recorder.report(report)
      await clock.advance(1000)
    }
    await clock.advance(5000)
    assert.deepEqual(events, expected)
  })
}
