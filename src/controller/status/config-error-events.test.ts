// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import type { Problem } from '../../lib/config-problem.ts'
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
const CASES: readonly Readonly<{
  name: string
  reports: readonly (readonly Problem[])[]
  expected: readonly string[]
}>[] = [
  { name: 'records no Event if there are no problems', reports: [[]], expected: [] },
  {
    name: 'records a persistent error once',
    reports: [[buildProblem('a')], [buildProblem('a')], [buildProblem('a')], [buildProblem('a')]],
    expected: [A],
  },
  {
    name: 'skips an error that another object of the same apply resolves',
    reports: [[buildProblem('a')], []],
    expected: [],
  },
  {
    name: 'records each new error',
    reports: [[buildProblem('a')], [buildProblem('a')], [buildProblem('a')], [buildProblem('a'), buildProblem('b')]],
    expected: [A, B],
  },
  {
    name: 'records an error again when it recurs',
    reports: [[buildProblem('a')], [buildProblem('a')], [buildProblem('a')], [], [buildProblem('a')]],
    expected: [A, A],
  },
  { name: 'ignores warnings', reports: [[buildProblem('a', { severity: 'warning' })]], expected: [] },
  {
    name: 'omits the field for an error of the whole object',
    reports: [[buildProblem('a', { field: '' })]],
    expected: ['a a overlaps (poolOverlap)'],
  },
  { name: 'skips an object that is not in the API server', reports: [[buildProblem('file')]], expected: [] },
]

for (const { name, reports, expected } of CASES) {
  test(`when recording Events for configuration errors, ConfigErrorEventRecorder ${name}`, async () => {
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
