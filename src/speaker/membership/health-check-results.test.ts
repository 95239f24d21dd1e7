// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { HealthCheckKey } from '../../plan/health-check.ts'
import type { HealthCheckResult, HealthCheckResults } from './health-check-codec.ts'
import { HealthCheckAggregator } from './health-check-results.ts'

/** Parses health check results such as `80 ok, 81 ill`, where `ill` means failing. */
function parseResults(text: string): HealthCheckResults {
  const states = text.split(', ').flatMap((entry): [HealthCheckKey, HealthCheckResult][] => {
    const [port = '', state] = entry.split(' ')
    return port === '' ? [] : [[`${Number(port)}/`, state === 'ok' ? 'passing' : 'failing']]
  })
  return new Map(states)
}

const NO_EXCEPTIONS = { startingMember: null, noBgpSession: new Set<string>() }

/** Each step has a name, the results of members a and b, the starting member, and the checks that the step affects. */
const STEPS: [string, string, string, string | null, readonly HealthCheckKey[]][] = [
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
  const aggregator = new HealthCheckAggregator()
  for (const [name, a, b, startingMember, expected] of STEPS) {
    const results = { a: parseResults(a), b: parseResults(b) }
    aggregator.update(new Map(Object.entries(results)), { ...NO_EXCEPTIONS, startingMember })
    assert.deepEqual(new Set(aggregator.takeChanged()), new Set(expected), name)
  }
})

test('HealthCheckAggregator drops the results of a member that has left', () => {
  const aggregator = new HealthCheckAggregator()
  const a = parseResults('80 ok, 81 ill')
  aggregator.update(
    new Map([
      ['a', a],
      ['b', parseResults('80 ill, 81 ok')],
    ]),
    NO_EXCEPTIONS,
  )
  assert.deepEqual([aggregator.get('80/'), aggregator.get('81/')], [new Set(['b']), new Set(['a'])])
  aggregator.update(new Map([['a', a]]), NO_EXCEPTIONS)
  assert.deepEqual(
    [aggregator.isPassed('80/'), aggregator.isPassed('81/'), aggregator.get('81/')],
    [true, false, undefined],
  )
  assert.deepEqual(new Set(aggregator.takeChanged()), new Set(['80/', '81/']))
})
