// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { GlobalService } from './global-service.ts'
import { formatServingMessage, listStandbyClusters, type MemberSummary } from './status-message.ts'

type Fields = Partial<MemberSummary>
const HEALTHY: Fields = {}
const FAILING: Fields = { impairment: 'failing', reason: 'status 500' }

/**
 * Each case has the failback setting, the clusters that receive traffic, the members a, b, c, and the expected message.
 */
const CASES: readonly (readonly [GlobalService['failbackMs'], string, readonly Fields[], string])[] = [
  [0, 'abc', [HEALTHY, HEALTHY, HEALTHY], 'a, b and c serve'],
  [0, 'a', [HEALTHY, HEALTHY, HEALTHY], 'a serves; b and c are on standby'],
  [0, 'b', [FAILING, HEALTHY], 'b serves; a fails the health check (status 500)'],
  [
    0,
    'c',
    [FAILING, { impairment: 'drained' }, HEALTHY],
    'c serves; a fails the health check (status 500); b is drained',
  ],
  [0, 'b', [{ code: 'clusterUnreachable', ...FAILING }, HEALTHY], 'b serves; a fails the health check (status 500)'],
  [
    0,
    'b',
    [{ code: 'clusterUnreachable', impairment: 'unknown' }, HEALTHY],
    'b serves; a cannot be reached and may serve, too',
  ],
  [
    0,
    '',
    [{ impairment: 'withoutEndpoints' }, { impairment: 'withoutEndpoints' }],
    'no cluster serves; a and b have no endpoints',
  ],
  [0, 'ab', [FAILING, HEALTHY], 'b serves; a gets traffic, but fails the health check (status 500)'],
  [
    'manual',
    'b',
    [HEALTHY, HEALTHY, HEALTHY],
    'b serves; a can serve again and waits for its failback; c is on standby',
  ],
  [60_000, 'b', [HEALTHY, HEALTHY], 'b serves; a can serve again and waits for its failback'],
  [0, 'a', [HEALTHY, { code: 'clockSkew' }], 'a serves; b is on standby'],
  [0, 'a', [HEALTHY, { code: 'memberMissing', impairment: 'withoutEndpoints' }], 'a serves; b has no such Service'],
]
for (const [failbackMs, serving, members, expected] of CASES) {
  test(`formatServingMessage returns "${expected}"`, () => {
    const summaries = members.map((fields, index): MemberSummary => {
      return { cluster: 'abc'[index] ?? '', impairment: null, reason: '', code: null, ...fields }
    })
    assert.equal(
      formatServingMessage({ address: null, isStrict: false, failbackMs }, serving.split(''), summaries),
      expected,
    )
  })
}

test('listStandbyClusters returns the healthy clusters that receive no traffic', () => {
  const healthy = { impairment: null, reason: '', code: null } as const
  const members: readonly MemberSummary[] = [
    { ...healthy, cluster: 'healthy' },
    { ...healthy, cluster: 'serving' },
    { ...healthy, cluster: 'drained', impairment: 'drained' },
    { ...healthy, cluster: 'unreachable', impairment: 'unknown' },
    { ...healthy, cluster: 'without-quorum', code: 'noQuorum' },
    { ...healthy, cluster: 'with-warning', code: 'clockSkew' },
  ]
  assert.deepEqual(listStandbyClusters(['serving'], members), ['healthy', 'with-warning'])
})
