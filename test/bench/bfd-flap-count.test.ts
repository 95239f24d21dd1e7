// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type BfdEndpointCounters, countFlaps } from './bfd-flap-count.ts'

const buildCounters = (id: number, downs: number): BfdEndpointCounters => ({ id, downs })

const CASES: Readonly<{ name: string; before: BfdEndpointCounters; after: BfdEndpointCounters; count: number }>[] = [
  { name: 'returns 0 for an unchanged session', before: buildCounters(7, 0), after: buildCounters(7, 0), count: 0 },
  {
    name: 'ignores failures before the first sample',
    before: buildCounters(7, 2),
    after: buildCounters(7, 2),
    count: 0,
  },
  {
    name: 'returns the increase of the down counter',
    before: buildCounters(7, 1),
    after: buildCounters(7, 3),
    count: 2,
  },
  {
    name: 'counts a replaced session as one failure',
    before: buildCounters(7, 0),
    after: buildCounters(8, 0),
    count: 1,
  },
  {
    name: 'adds the failures of a replacement session, whose counter starts at 0',
    before: buildCounters(7, 5),
    after: buildCounters(8, 2),
    count: 3,
  },
]
for (const { name, before, after, count } of CASES) {
  test(`the benchmark's count of BFD session flaps ${name}`, () => assert.equal(countFlaps(before, after), count))
}

for (const { name, downs } of [
  { name: 'has decreased', downs: 0 },
  { name: 'is missing', downs: Number.NaN },
] as const) {
  test(`the benchmark's BFD flap counter throws if a session's count of Down events ${name}`, () =>
    assert.throws(() => countFlaps(buildCounters(7, 1), buildCounters(7, downs)), /the same session 7/))
}
