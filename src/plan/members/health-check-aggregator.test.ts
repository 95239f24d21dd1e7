// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { HealthCheckKey } from '../health-check.ts'
import { HealthCheckAggregator } from './health-check-aggregator.ts'
import type { HealthCheckResult, HealthCheckResults } from './health-check-codec.ts'

/** Parses health check results such as `80 ok, 81 ill`, where `ill` means failing. */
function parseResults(text: string): HealthCheckResults {
  const states = text.split(', ').flatMap((entry): [HealthCheckKey, HealthCheckResult][] => {
    const [port = '', state] = entry.split(' ')
    return port === '' ? [] : [[`${Number(port)}/`, state === 'ok' ? 'passing' : 'failing']]
  })
  return new Map(states)
}

/** Each step has a name, the results of members a and b, the starting member, and the checks that the step affects. */
const STEPS: Readonly<{
  name: string
  a: string
  b: string
  startingMember: string | null
  expected: readonly HealthCheckKey[]
}>[] = [
  { name: 'both members pass a check', a: '80 ok', b: '80 ok', startingMember: null, expected: [] },
  {
    name: 'one member fails a second check that no member passes',
    a: '80 ok, 81 ill',
    b: '80 ok',
    startingMember: null,
    expected: [],
  },
  {
    name: 'one member fails a check that the other passes',
    a: '80 ill, 81 ill',
    b: '80 ok',
    startingMember: null,
    expected: ['80/'],
  },
  { name: 'the results are unchanged', a: '80 ill, 81 ill', b: '80 ok', startingMember: null, expected: [] },
  {
    name: 'a member starts passing the second check',
    a: '80 ill, 81 ill',
    b: '80 ok, 81 ok',
    startingMember: null,
    expected: ['81/'],
  },
  { name: 'both checks recover', a: '80 ok, 81 ok', b: '80 ok, 81 ok', startingMember: null, expected: ['80/', '81/'] },
  { name: 'one member stops publishing results', a: '80 ok, 81 ok', b: '', startingMember: null, expected: [] },
  { name: 'one member is starting', a: '80 ok, 81 ok', b: '', startingMember: 'b', expected: ['80/', '81/'] },
  {
    name: 'the starting member has published its results',
    a: '80 ok, 81 ok',
    b: '81 ok',
    startingMember: null,
    expected: ['81/', '80/'],
  },
  { name: 'no member publishes results', a: '', b: '', startingMember: null, expected: [] },
]

test('HealthCheckAggregator reports which health checks are affected by each update from a speaker', () => {
  const aggregator = new HealthCheckAggregator()
  for (const { name, a, b, startingMember, expected } of STEPS) {
    const results = { a: parseResults(a), b: parseResults(b) }
    aggregator.update(new Map(Object.entries(results)), startingMember)
    assert.deepEqual(new Set(aggregator.takeChanged()), new Set(expected), name)
  }
})

test('HealthCheckAggregator drops the health check results of a speaker that has left the memberlist', () => {
  const aggregator = new HealthCheckAggregator()
  const a = parseResults('80 ok, 81 ill')
  aggregator.update(
    new Map([
      ['a', a],
      ['b', parseResults('80 ill, 81 ok')],
    ]),
    null,
  )
  assert.deepEqual([aggregator.get('80/'), aggregator.get('81/')], [new Set(['b']), new Set(['a'])])
  aggregator.update(new Map([['a', a]]), null)
  assert.deepEqual(
    [aggregator.isPassed('80/'), aggregator.isPassed('81/'), aggregator.get('81/')],
    [true, false, undefined],
  )
  assert.deepEqual(new Set(aggregator.takeChanged()), new Set(['80/', '81/']))
})
