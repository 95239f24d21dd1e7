// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type BfdEndpointCounters, countFlaps } from './bfd-flap-count.ts'

const buildCounters = (id: number, downs: number): BfdEndpointCounters => ({ id, downs })

const CASES: [string, BfdEndpointCounters, BfdEndpointCounters, number][] = [
  ['returns 0 for an unchanged session', buildCounters(7, 0), buildCounters(7, 0), 0],
  ['ignores failures before the first sample', buildCounters(7, 2), buildCounters(7, 2), 0],
  ['returns the increase of the down counter', buildCounters(7, 1), buildCounters(7, 3), 2],
  ['counts a replaced session as one failure', buildCounters(7, 0), buildCounters(8, 0), 1],
  [
    'adds the failures of a replacement session, whose counter starts at 0',
    buildCounters(7, 5),
    buildCounters(8, 2),
    3,
  ],
]
for (const [name, before, after, count] of CASES) {
  test(`countFlaps ${name}`, () => assert.equal(countFlaps(before, after), count))
}

for (const [name, downs] of [
  ['has decreased', 0],
  ['is missing', Number.NaN],
] as const) {
  test(`countFlaps throws if the down counter ${name}`, () =>
    assert.throws(() => countFlaps(buildCounters(7, 1), buildCounters(7, downs)), /the same session 7/))
}
