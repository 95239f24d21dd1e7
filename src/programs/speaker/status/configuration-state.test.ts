// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { systemClock } from '../../../lib/clock.ts'
import type { ObjectEvent, StatusWrite } from '../../../lib/object.ts'
import type { Problem } from '../../../lib/problem.ts'
import { ConfigurationState } from './configuration-state.ts'

const error = (name: string, severity: Problem['severity'] = 'error'): Problem => ({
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

function rig() {
  let nowMs = 0
  const writes: StatusWrite[] = []
  const urgent: StatusWrite[] = []
  const state = new ConfigurationState({
    clock: { ...systemClock, wallMs: () => nowMs },
    namespace: 'metallb-system',
    node: 'n',
    write: (write, isUrgent) => (isUrgent ? urgent : writes).push(write),
  })
  const tell = (type: ObjectEvent['type'], status: unknown) => state.take({ type, object: { ...OBJECT, status } })
  const take = (from = writes) => from.splice(0).map(({ status }) => status)
  return { state, tell, take, urgent, pass: (ms: number) => (nowMs += ms) }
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
  const { state, take } = rig()
  state.report([])
  assert.deepEqual(take(), [])
  state.begin()
  state.report([error('a', 'warning')])
  assert.deepEqual(take(), [status('', START)])
})

test('ConfigurationStateReporter updates lastTransitionTime only when the condition status changes', () => {
  const { state, take, pass } = rig()
  state.begin()
  state.report([error('a')])
  pass(60_000)
  state.report([error('a'), error('b')])
  const both = 'IPAddressPool a spec: is empty\nIPAddressPool b spec: is empty'
  assert.deepEqual(take(), [status('IPAddressPool a spec: is empty', START), status(both, START)])
  state.report([])
  assert.deepEqual(take(), [status('', LATER)])
})

test('ConfigurationStateReporter does not rewrite an equal status from a previous process, even without errorSummary', () => {
  const { state, tell, take, pass } = rig()
  const { errorSummary: _, ...rest } = status('', START)
  tell('applied', rest)
  pass(60_000)
  state.report([])
  state.begin()
  assert.deepEqual(take(), [])
})

test('ConfigurationStateReporter restores the object after an external change or deletion', () => {
  const { state, tell, take } = rig()
  state.begin()
  state.report([])
  tell('deleted', undefined)
  tell('applied', status('nonsense', START))
  assert.equal(take().length, 3)
})

test('ConfigurationStateReporter reports a node finding as a condition until it clears', () => {
  const { state, take, pass } = rig()
  state.begin()
  state.report([])
  const finding = { code: 'mtuDiffers', severity: 'warning', message: 'eth0 is larger', fix: 'ip link' } as const
  state.found([finding])
  pass(60_000)
  state.found([{ ...finding, message: 'eth0 is much larger' }])
  state.found([{ ...finding, message: 'eth0 is much larger' }])
  state.found([])
  const condition = { type: 'metallb.io/mtuDiffers', status: 'True', reason: 'mtuDiffers', lastTransitionTime: START }
  const healthy = status('', START)
  const said = (message: string) => ({
    ...healthy,
    conditions: [...healthy.conditions, { ...condition, message: `${message}: run ip link` }],
    findings: [{ code: 'mtuDiffers', message, command: 'ip link' }],
  })
  assert.deepEqual(take(), [healthy, said('eth0 is larger'), said('eth0 is much larger'), healthy])
})

test('ConfigurationStateReporter writes the drain status without rate limiting and clears it after the drain', () => {
  const { state, take, urgent } = rig()
  state.begin()
  state.report([])
  const healthy = status('', START)
  const message = 'node n is drained (a) and announces nothing'
  const drain = { id: 'a', remaining: 0, layer2Services: [], bgpServices: [], memberlistDisabled: false }
  state.drained({ status: drain, message })
  const condition = { type: 'metallb.io/nodeDrained', status: 'True', reason: 'nodeDrained', message }
  assert.deepEqual(take(urgent), [
    { ...healthy, drain, conditions: [...healthy.conditions, { ...condition, lastTransitionTime: START }] },
  ])
  state.drained(null)
  assert.deepEqual([take(), take(urgent)], [[healthy, healthy], []])
})
