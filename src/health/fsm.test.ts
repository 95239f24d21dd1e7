// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  applyProbeResult,
  type HealthCheckState,
  type HealthCheckStatus,
  type HealthProbeResult,
  INITIAL_HEALTH_CHECK_STATE,
} from './fsm.ts'

const OK: HealthProbeResult = { ok: true }
const BAD: HealthProbeResult = { ok: false, reason: 'status 503' }
const PASSING_REASON = '2 consecutive successful probes'
const FAILING_REASON = 'status 503'
const buildState = (state: HealthCheckStatus, inRow: number): HealthCheckState => ({ state, streak: inRow })

const STEPS: Readonly<{
  name: string
  before: HealthCheckState
  event: HealthProbeResult
  after: HealthCheckState
  reason: string | null
}>[] = [
  {
    name: 'stays unknown after the first success',
    before: INITIAL_HEALTH_CHECK_STATE,
    event: OK,
    after: buildState('unknown', 1),
    reason: null,
  },
  {
    name: 'goes from unknown to passing after the second success',
    before: buildState('unknown', 1),
    event: OK,
    after: buildState('passing', 2),
    reason: PASSING_REASON,
  },
  {
    name: 'stays unknown after the first failure',
    before: INITIAL_HEALTH_CHECK_STATE,
    event: BAD,
    after: buildState('unknown', -1),
    reason: null,
  },
  {
    name: 'stays unknown after the second failure',
    before: buildState('unknown', -1),
    event: BAD,
    after: buildState('unknown', -2),
    reason: null,
  },
  {
    name: 'goes from unknown to failing after the third failure',
    before: buildState('unknown', -2),
    event: BAD,
    after: buildState('failing', -3),
    reason: FAILING_REASON,
  },
  {
    name: 'stays unknown and resets the streak on a failure after a success',
    before: buildState('unknown', 1),
    event: BAD,
    after: buildState('unknown', -1),
    reason: null,
  },
  {
    name: 'stays unknown and resets the streak on a success after two failures',
    before: buildState('unknown', -2),
    event: OK,
    after: buildState('unknown', 1),
    reason: null,
  },
  {
    name: 'stays passing after another success',
    before: buildState('passing', 2),
    event: OK,
    after: buildState('passing', 2),
    reason: null,
  },
  {
    name: 'stays passing after the first failure',
    before: buildState('passing', 2),
    event: BAD,
    after: buildState('passing', -1),
    reason: null,
  },
  {
    name: 'stays passing after the second failure',
    before: buildState('passing', -1),
    event: BAD,
    after: buildState('passing', -2),
    reason: null,
  },
  {
    name: 'goes from passing to failing after the third failure',
    before: buildState('passing', -2),
    event: BAD,
    after: buildState('failing', -3),
    reason: FAILING_REASON,
  },
  {
    name: 'stays passing and resets the streak on a success after two failures',
    before: buildState('passing', -2),
    event: OK,
    after: buildState('passing', 1),
    reason: null,
  },
  {
    name: 'reports no change when a passing check reaches the success threshold again',
    before: buildState('passing', 1),
    event: OK,
    after: buildState('passing', 2),
    reason: null,
  },
  {
    name: 'stays failing after another failure',
    before: buildState('failing', -3),
    event: BAD,
    after: buildState('failing', -3),
    reason: null,
  },
  {
    name: 'stays failing after the first success',
    before: buildState('failing', -3),
    event: OK,
    after: buildState('failing', 1),
    reason: null,
  },
  {
    name: 'goes from failing to passing after the second success',
    before: buildState('failing', 1),
    event: OK,
    after: buildState('passing', 2),
    reason: PASSING_REASON,
  },
  {
    name: 'stays failing and resets the streak on a failure after a success',
    before: buildState('failing', 1),
    event: BAD,
    after: buildState('failing', -1),
    reason: null,
  },
  {
    name: 'reports no change when a failing check reaches the failure threshold again',
    before: buildState('failing', -2),
    event: BAD,
    after: buildState('failing', -3),
    reason: null,
  },
]
for (const { name, before, event, after, reason } of STEPS) {
  test(`the state machine of a Service health check ${name}`, () =>
    assert.deepEqual(applyProbeResult(before, event), [after, reason]))
}

test('a health check keeps its status under alternating results and caps its count of consecutive results at the threshold', () => {
  for (const state of ['unknown', 'passing', 'failing'] as const) {
    let checkState = buildState(state, 0)
    for (let i = 0; i < 1000; i++) {
      const [next, reason] = applyProbeResult(checkState, i % 2 === 0 ? OK : BAD)
      assert.equal(reason, null)
      checkState = next
    }
    assert.equal(checkState.state, state)
  }
  let checkState = INITIAL_HEALTH_CHECK_STATE
  for (let i = 0; i < 1000; i++) [checkState] = applyProbeResult(checkState, BAD)
  assert.deepEqual(checkState, buildState('failing', -3))
})
