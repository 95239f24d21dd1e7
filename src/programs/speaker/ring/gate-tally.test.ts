// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { GateKey } from '../../../plan/gate.ts'
import type { GateState, GateStates } from './gate-states.ts'
import { GateTally } from './gate-tally.ts'

/** Parses health check results such as `80 ok, 81 ill`, where `ill` means failing. */
function statesOf(text: string): GateStates {
  const states = text.split(', ').flatMap((words): [GateKey, GateState][] => {
    const [port = '', state] = words.split(' ')
    return port === '' ? [] : [[`${Number(port)}/`, state === 'ok' ? 'passing' : 'failing']]
  })
  return new Map(states)
}

const NOBODY = { beginner: null, unheard: new Set<string>() }

/** Each step has a name, the results of members a and b, the starting member, and the checks that the step affects. */
const STORY: [string, string, string, string | null, readonly GateKey[]][] = [
  ['both members pass a check', '80 ok', '80 ok', null, []],
  ['one member fails a second check that no member passes', '80 ok, 81 ill', '80 ok', null, []],
  ['one member fails a check that the other passes', '80 ill, 81 ill', '80 ok', null, ['80/']],
  ['the results are unchanged', '80 ill, 81 ill', '80 ok', null, []],
  ['a member starts passing the second check', '80 ill, 81 ill', '80 ok, 81 ok', null, ['81/']],
  ['both checks recover', '80 ok, 81 ok', '80 ok, 81 ok', null, ['80/', '81/']],
  ['one member stops publishing results', '80 ok, 81 ok', '', null, []],
  ['one member is starting', '80 ok, 81 ok', '', 'b', ['80/', '81/']],
  ['the starting member has published its results', '80 ok, 81 ok', '81 ok', null, ['81/', '80/']],
  ['no member publishes results', '', '', null, []],
]

test('HealthCheckAggregator reports which health checks each update affects', () => {
  const tally = new GateTally()
  for (const [name, a, b, beginner, expected] of STORY) {
    const told = { a: statesOf(a), b: statesOf(b) }
    tally.update(new Map(Object.entries(told)), { ...NOBODY, beginner })
    assert.deepEqual(new Set(tally.takeChanged()), new Set(expected), name)
  }
})

test('HealthCheckAggregator drops the results of a member that has left', () => {
  const tally = new GateTally()
  const a = statesOf('80 ok, 81 ill')
  tally.update(
    new Map([
      ['a', a],
      ['b', statesOf('80 ill, 81 ok')],
    ]),
    NOBODY,
  )
  assert.deepEqual([tally.get('80/'), tally.get('81/')], [new Set(['b']), new Set(['a'])])
  tally.update(new Map([['a', a]]), NOBODY)
  assert.deepEqual([tally.isPassed('80/'), tally.isPassed('81/'), tally.get('81/')], [true, false, undefined])
  assert.deepEqual(new Set(tally.takeChanged()), new Set(['80/', '81/']))
})
