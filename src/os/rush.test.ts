// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encodeFilter } from './neighbor-filter.ts'
import { Rush, rushFilter } from './rush.ts'

/** Each case gives a name, the connections as (source, count, time in ms), and the sources that must be throttled. */
const CASES: readonly (readonly [string, readonly (readonly [string, number, number])[], readonly string[]])[] = [
  ['allows 127 connections per second', [['a', 127, 0]], []],
  ['throttles a source at 128 connections within a second', [['a', 128, 999]], ['a']],
  [
    'resets the count in the next window',
    [
      ['a', 100, 0],
      ['a', 100, 1000],
    ],
    [],
  ],
  [
    'counts each source separately',
    [
      ['a', 1200, 0],
      ['b', 100, 0],
      ['c', 128, 0],
    ],
    ['a', 'c'],
  ],
]
for (const [name, comings, expected] of CASES) {
  test(`AcceptRateLimiter ${name}`, () => {
    const rush = new Rush()
    for (const [source, count, atMs] of comings) for (let i = 0; i < count; i++) rush.came(source, atMs)
    assert.deepEqual(rush.sources(1000), expected)
  })
}

test('AcceptRateLimiter stops throttling a source 10 s after it last exceeded the limit', () => {
  const rush = new Rush()
  const come = (atMs: number) => Array.from({ length: 128 }, () => rush.came('a', atMs)).filter(Boolean).length
  assert.deepEqual([come(0), come(5000)], [1, 0])
  assert.deepEqual([rush.sources(14_999), rush.sources(15_000)], [['a'], []])
})

test('AcceptRateLimiter evicts the oldest source when more than 32 are throttled', () => {
  const rush = new Rush()
  for (let source = 0; source < 40; source++) for (let i = 0; i < 128; i++) rush.came(`2001:db8:0:${source}::`, 0)
  const sources = rush.sources(0)
  assert.deepEqual([sources.length, sources[0]], [32, '2001:db8:0:8::'])
  assert.ok(
    encodeFilter(rushFilter(sources)).length <= 4096 * 8,
    "the filter must fit the kernel's limit of 4,096 instructions",
  )
})
