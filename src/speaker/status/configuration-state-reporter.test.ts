// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildCordonedDuringDrainCondition,
  readUncordonTime,
  readUndrainTimeMs,
  UNDRAINED_CONDITION,
} from '../../findings/drain-report.ts'
import { createFinding } from '../../findings/finding.ts'
import { systemClock } from '../../lib/clock.ts'
import type { Problem } from '../../lib/config-problem.ts'
import type { ObjectWatchEvent, StatusWrite } from '../../lib/kube-object.ts'
import { parseConfigurationState } from '../../model/configuration-state.ts'
import { ConfigurationStateReporter } from './configuration-state-reporter.ts'

const makeProblem = (name: string, severity: Problem['severity'] = 'error'): Problem => ({
  severity,
  object: { kind: 'IPAddressPool', namespace: 'metallb-system', name },
  field: 'spec',
  code: 'noAddresses',
  message: 'is empty',
  transient: false,
})
const OBJECT = {
  apiVersion: 'metallb.io/v1beta1',
  kind: 'ConfigurationState',
  metadata: { name: 'speaker-n', namespace: 'metallb-system', labels: {}, annotations: {} },
}

function createFixture() {
  let nowMs = 0
  const writes: StatusWrite[] = []
  const urgent: StatusWrite[] = []
  const state = new ConfigurationStateReporter({
    clock: { ...systemClock, wallMs: () => nowMs },
    namespace: 'metallb-system',
    node: 'n',
    write: (write, isUrgent) => (isUrgent ? urgent : writes).push(write),
  })
  const deliverEvent = (type: ObjectWatchEvent['type'], status: unknown) =>
    state.onEvent({ type, object: { ...OBJECT, status } })
  const takeWrites = (from = writes) => from.splice(0).map(({ status }) => status)
  return { state, deliverEvent, takeWrites, urgent, advanceClock: (ms: number) => (nowMs += ms) }
}

const status = (summary: string, since: string) => ({
  result: summary === '' ? 'Valid' : 'Invalid',
  errorSummary: summary,
  conditions: [
    {
      type: 'configReconcilerValid',
      status: summary === '' ? 'True' : 'False',
      reason: summary === '' ? 'Reconciled' : 'ConfigurationError',
      message: summary === '' ? '' : `configuration error: ${summary}`,
      lastTransitionTime: since,
    },
  ],
})
const START = '1970-01-01T00:00:00Z'
const LATER = '1970-01-01T00:01:00Z'

test('ConfigurationStateReporter writes nothing before start, and then writes a changed status once', () => {
  const { state, takeWrites } = createFixture()
  state.setProblems([])
  assert.deepEqual(takeWrites(), [])
  state.start()
  state.setProblems([makeProblem('a', 'warning')])
  assert.deepEqual(takeWrites(), [status('', START)])
})

test('ConfigurationStateReporter updates lastTransitionTime only when the condition status changes', () => {
  const { state, takeWrites, advanceClock } = createFixture()
  state.start()
  state.setProblems([makeProblem('a')])
  advanceClock(60_000)
  state.setProblems([makeProblem('a'), makeProblem('b')])
  const both = 'IPAddressPool a spec: is empty\nIPAddressPool b spec: is empty'
  assert.deepEqual(takeWrites(), [status('IPAddressPool a spec: is empty', START), status(both, START)])
  state.setProblems([])
  assert.deepEqual(takeWrites(), [status('', LATER)])
})

test('ConfigurationStateReporter does not rewrite an equal status from a previous process, even without errorSummary', () => {
  const { state, deliverEvent, takeWrites, advanceClock } = createFixture()
  const { errorSummary: _, ...rest } = status('', START)
  deliverEvent('applied', rest)
  advanceClock(60_000)
  state.setProblems([])
  state.start()
  assert.deepEqual(takeWrites(), [])
})

test('ConfigurationStateReporter restores the object after an external change or deletion', () => {
  const { state, deliverEvent, takeWrites } = createFixture()
  state.start()
  state.setProblems([])
  deliverEvent('deleted', undefined)
  deliverEvent('applied', status('nonsense', START))
  assert.equal(takeWrites().length, 3)
})

test('ConfigurationStateReporter reports a problem found on the node as a condition until the problem clears', () => {
  const { state, takeWrites, advanceClock } = createFixture()
  state.start()
  state.setProblems([])

  const finding = { code: 'mtuMismatch', severity: 'warning', message: 'eth0 is larger', fix: 'ip link' } as const
  state.setFindings([finding])
  advanceClock(60_000)
  state.setFindings([{ ...finding, message: 'eth0 is much larger' }])
  state.setFindings([{ ...finding, message: 'eth0 is much larger' }])
  state.setFindings([])

  const condition = { type: 'metallb.io/mtuMismatch', status: 'True', reason: 'MtuMismatch', lastTransitionTime: START }
  const healthy = status('', START)
  const makeUnhealthyStatus = (message: string) => ({
    ...healthy,
    conditions: [...healthy.conditions, { ...condition, message: `${message}. Run: ip link` }],
    findings: [{ code: 'mtuMismatch', message, command: 'ip link' }],
  })
  assert.deepEqual(takeWrites(), [
    healthy,
    makeUnhealthyStatus('eth0 is larger'),
    makeUnhealthyStatus('eth0 is much larger'),
    healthy,
  ])
})

test('ConfigurationStateReporter writes the drain status without rate limiting and clears it after the drain', () => {
  const { state, takeWrites, urgent } = createFixture()
  state.start()
  state.setProblems([])
  const healthy = status('', START)
  const message = 'node n is drained (a) and announces nothing'
  const drain = { id: 'a', remaining: 0, layer2Services: [], bgpServices: [], memberlistDisabled: false }
  state.setDrainResult({ status: drain, message })
  const condition = { type: 'metallb.io/nodeDrained', status: 'True', reason: 'NodeDrained', message }
  assert.deepEqual(takeWrites(urgent), [
    { ...healthy, drain, conditions: [...healthy.conditions, { ...condition, lastTransitionTime: START }] },
  ])
  state.setDrainResult(null)
  const undrained = {
    ...healthy,
    conditions: [...healthy.conditions, { ...UNDRAINED_CONDITION, lastTransitionTime: START }],
  }
  assert.deepEqual([takeWrites(), takeWrites(urgent)], [[healthy, undrained], []])
})

const DRAINED = { drain: 'kernel', cordoned: false }
const CORDONED = { drain: 'kernel', cordoned: true }
const UNCORDON_CASES = [
  { name: 'a drained node that was never cordoned', nodes: [DRAINED], expected: null },
  { name: 'a drained node that is cordoned', nodes: [DRAINED, CORDONED], expected: null },
  { name: 'an uncordon during the drain', nodes: [DRAINED, CORDONED, DRAINED], expected: '1970-01-01T00:00:03Z' },
  { name: 'an uncordon before the drain', nodes: [{ drain: null, cordoned: true }, DRAINED], expected: null },
  { name: 'an undrain after the uncordon', nodes: [CORDONED, DRAINED, { ...DRAINED, drain: null }], expected: null },
  { name: 'a new drain after the uncordon', nodes: [CORDONED, DRAINED, { ...DRAINED, drain: 'disk' }], expected: null },
  {
    name: 'an uncordon while the speaker was down',
    stored: { conditions: [buildCordonedDuringDrainCondition(true)] },
    nodes: [DRAINED],
    expected: '1970-01-01T00:00:01Z',
  },
]

for (const { name, stored = {}, nodes, expected } of UNCORDON_CASES) {
  test(`ConfigurationStateReporter records ${expected ? 'the' : 'no'} time of an uncordon for ${name}`, () => {
    const { state, deliverEvent, takeWrites, advanceClock } = createFixture()
    deliverEvent('applied', stored)
    state.start()
    for (const node of nodes) {
      advanceClock(1000)
      state.setNode(node)
      state.setProblems([])
    }
    assert.equal(readUncordonTime(parseConfigurationState({ status: takeWrites().at(-1) })), expected)
  })
}

test('ConfigurationStateReporter records when a drain has ended', () => {
  const { state, takeWrites, advanceClock } = createFixture()
  state.start()
  state.setProblems([])
  assert.equal(readUndrainTimeMs(parseConfigurationState({ status: takeWrites().at(-1) }), 0), Number.NaN)
  const drain = { id: 'kernel', remaining: 0, layer2Services: [], bgpServices: [], memberlistDisabled: false }
  state.setDrainResult({ status: drain, message: 'drained' })
  advanceClock(5000)
  state.setDrainResult(null)
  assert.equal(readUndrainTimeMs(parseConfigurationState({ status: takeWrites().at(-1) }), 9000), 5000)
})

test('ConfigurationStateReporter writes a boot delay without rate limiting', () => {
  const { state, takeWrites, urgent } = createFixture()
  state.start()
  state.setProblems([])
  takeWrites()

  state.setFindings([createFinding('bootDelay', 'It waits until noon.')], 'bootDelay')

  assert.deepEqual([takeWrites().length, takeWrites(urgent).length], [0, 1])
})
