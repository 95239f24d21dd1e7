// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { exceedsThreshold } from '../report.ts'
import type { Sample } from './client.ts'
import { buildFigures } from './figures.ts'

/** `outcomes` has one request for each second: the cluster that answered, or `!` for a failure. */
const CASES = [
  { title: 'accepts a failover in time', serving: ['a', 'b'], outcomes: '!!bb', beyond: [] },
  { title: 'counts an outage until its last failure', serving: ['a', 'b'], outcomes: '!b!b', beyond: [3] },
  { title: 'rejects a fault that moves nothing', serving: ['a', 'b'], outcomes: 'aaaa', beyond: [Number.NaN] },
  { title: 'rejects a run without requests', serving: ['a'], outcomes: '', beyond: [Number.NaN] },
  { title: 'rejects an address that moves three times', serving: ['b', 'a'], outcomes: 'abba', beyond: [3] },
  { title: 'rejects one answer from the standby', serving: ['a'], outcomes: 'abaa', beyond: [2] },
] as const

for (const { title, serving, outcomes, beyond } of CASES) {
  test(`buildFigures ${title}`, () => {
    const samples = outcomes
      .split('')
      .map((outcome, index): Sample => ({ path: 'anycast', sentMs: (index + 1) * 1000, ok: outcome !== '!', outcome }))
    const expectation = { name: 'fault', serving, maxOutageSeconds: { anycast: 2, DNS: 0, balancer: 0 } }
    const failed = buildFigures(expectation, 'anycast', samples).filter(exceedsThreshold)
    assert.deepEqual(
      failed.map(({ value }) => value),
      beyond,
    )
  })
}
