// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type GateSession, NEW_GATE, type ProbeResult, type ProbeState, step } from './fsm.ts'

const OK: ProbeResult = { ok: true }
const BAD: ProbeResult = { ok: false, reason: 'status 503' }
const RISEN = '2 good answers in a row'
const FALLEN = 'status 503'
const at = (state: ProbeState, inRow: number): GateSession => ({ state, inRow })

const STEPS: [string, GateSession, ProbeResult, GateSession, string | null][] = [
  ['stays unknown after the first success', NEW_GATE, OK, at('unknown', 1), null],
  ['goes from unknown to passing after the second success', at('unknown', 1), OK, at('passing', 2), RISEN],
  ['stays unknown after the first failure', NEW_GATE, BAD, at('unknown', -1), null],
  ['stays unknown after the second failure', at('unknown', -1), BAD, at('unknown', -2), null],
  ['goes from unknown to failing after the third failure', at('unknown', -2), BAD, at('failing', -3), FALLEN],
  ['stays unknown and resets the streak on a failure after a success', at('unknown', 1), BAD, at('unknown', -1), null],
  [
    'stays unknown and resets the streak on a success after two failures',
    at('unknown', -2),
    OK,
    at('unknown', 1),
    null,
  ],
  ['stays passing after another success', at('passing', 2), OK, at('passing', 2), null],
  ['stays passing after the first failure', at('passing', 2), BAD, at('passing', -1), null],
  ['stays passing after the second failure', at('passing', -1), BAD, at('passing', -2), null],
  ['goes from passing to failing after the third failure', at('passing', -2), BAD, at('failing', -3), FALLEN],
  [
    'stays passing and resets the streak on a success after two failures',
    at('passing', -2),
    OK,
    at('passing', 1),
    null,
  ],
  [
    'reports no change when a passing check reaches the success threshold again',
    at('passing', 1),
    OK,
    at('passing', 2),
    null,
  ],
  ['stays failing after another failure', at('failing', -3), BAD, at('failing', -3), null],
  ['stays failing after the first success', at('failing', -3), OK, at('failing', 1), null],
  ['goes from failing to passing after the second success', at('failing', 1), OK, at('passing', 2), RISEN],
  ['stays failing and resets the streak on a failure after a success', at('failing', 1), BAD, at('failing', -1), null],
  [
    'reports no change when a failing check reaches the failure threshold again',
    at('failing', -2),
    BAD,
    at('failing', -3),
    null,
  ],
]
for (const [name, before, event, after, why] of STEPS) {
  test(`health check state machine ${name}`, () => assert.deepEqual(step(before, event), [after, why]))
}

test('health check state machine keeps its status under alternating results and caps the streak at the threshold', () => {
  for (const state of ['unknown', 'passing', 'failing'] as const) {
    let session = at(state, 0)
    for (let i = 0; i < 1000; i++) {
      const [next, why] = step(session, i % 2 === 0 ? OK : BAD)
      assert.equal(why, null)
      session = next
    }
    assert.equal(session.state, state)
  }
  let session = NEW_GATE
  for (let i = 0; i < 1000; i++) [session] = step(session, BAD)
  assert.deepEqual(session, at('failing', -3))
})
