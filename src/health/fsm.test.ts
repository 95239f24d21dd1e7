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

const STEPS: [string, HealthCheckState, HealthProbeResult, HealthCheckState, string | null][] = [
  ['stays unknown after the first success', INITIAL_HEALTH_CHECK_STATE, OK, buildState('unknown', 1), null],
  [
    'goes from unknown to passing after the second success',
    buildState('unknown', 1),
    OK,
    buildState('passing', 2),
    PASSING_REASON,
  ],
  ['stays unknown after the first failure', INITIAL_HEALTH_CHECK_STATE, BAD, buildState('unknown', -1), null],
  ['stays unknown after the second failure', buildState('unknown', -1), BAD, buildState('unknown', -2), null],
  [
    'goes from unknown to failing after the third failure',
    buildState('unknown', -2),
    BAD,
    buildState('failing', -3),
    FAILING_REASON,
  ],
  [
    'stays unknown and resets the streak on a failure after a success',
    buildState('unknown', 1),
    BAD,
    buildState('unknown', -1),
    null,
  ],
  [
    'stays unknown and resets the streak on a success after two failures',
    buildState('unknown', -2),
    OK,
    buildState('unknown', 1),
    null,
  ],
  ['stays passing after another success', buildState('passing', 2), OK, buildState('passing', 2), null],
  ['stays passing after the first failure', buildState('passing', 2), BAD, buildState('passing', -1), null],
  ['stays passing after the second failure', buildState('passing', -1), BAD, buildState('passing', -2), null],
  [
    'goes from passing to failing after the third failure',
    buildState('passing', -2),
    BAD,
    buildState('failing', -3),
    FAILING_REASON,
  ],
  [
    'stays passing and resets the streak on a success after two failures',
    buildState('passing', -2),
    OK,
    buildState('passing', 1),
    null,
  ],
  [
    'reports no change when a passing check reaches the success threshold again',
    buildState('passing', 1),
    OK,
    buildState('passing', 2),
    null,
  ],
  ['stays failing after another failure', buildState('failing', -3), BAD, buildState('failing', -3), null],
  ['stays failing after the first success', buildState('failing', -3), OK, buildState('failing', 1), null],
  [
    'goes from failing to passing after the second success',
    buildState('failing', 1),
    OK,
    buildState('passing', 2),
    PASSING_REASON,
  ],
  [
    'stays failing and resets the streak on a failure after a success',
    buildState('failing', 1),
    BAD,
    buildState('failing', -1),
    null,
  ],
  [
    'reports no change when a failing check reaches the failure threshold again',
    buildState('failing', -2),
    BAD,
    buildState('failing', -3),
    null,
  ],
]
for (const [name, before, event, after, reason] of STEPS) {
  test(`health check state machine ${name}`, () => assert.deepEqual(applyProbeResult(before, event), [after, reason]))
}

test('health check state machine keeps its status under alternating results and caps the streak at the threshold', () => {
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
