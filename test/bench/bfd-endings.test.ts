// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { endings, type Side } from './bfd-endings.ts'

const side = (id: number, downs: number): Side => ({ id, downs })

const CASES: [string, Side, Side, number][] = [
  ['returns 0 for an unchanged session', side(7, 0), side(7, 0), 0],
  ['ignores failures before the first sample', side(7, 2), side(7, 2), 0],
  ['returns the increase of the down counter', side(7, 1), side(7, 3), 2],
  ['counts a replaced session as one failure', side(7, 0), side(8, 0), 1],
  ['adds the failures of a replacement session, whose counter starts at 0', side(7, 5), side(8, 2), 3],
]
for (const [name, before, after, count] of CASES) {
  test(`countFlaps ${name}`, () => assert.equal(endings(before, after), count))
}

for (const [name, downs] of [
  ['has decreased', 0],
  ['is missing', Number.NaN],
] as const) {
  test(`countFlaps throws if the down counter ${name}`, () =>
    assert.throws(() => endings(side(7, 1), side(7, downs)), /the same session 7/))
}
