// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { AcceptRateLimiter, buildAcceptThrottleBpfFilter } from './accept-rate-limit.ts'
import { encodeBpfProgram } from './bpf-filter.ts'

/** Each case gives a name, the connections as (source, count, time in ms), and the sources that must be throttled. */
const CASES: readonly Readonly<{
  name: string
  connections: readonly (readonly [string, number, number])[]
  expected: readonly string[]
}>[] = [
  { name: 'allows 127 connections per second', connections: [['a', 127, 0]], expected: [] },
  { name: 'throttles a source at 128 connections within a second', connections: [['a', 128, 999]], expected: ['a'] },
  {
    name: 'resets the count in the next window',
    connections: [
      ['a', 100, 0],
      ['a', 100, 1000],
    ],
    expected: [],
  },
  {
    name: 'counts each source separately',
    connections: [
      ['a', 1200, 0],
      ['b', 100, 0],
      ['c', 128, 0],
    ],
    expected: ['a', 'c'],
  },
]
for (const { name, connections, expected } of CASES) {
  test(`the per-source rate limiter for incoming TCP connections ${name}`, () => {
    const limiter = new AcceptRateLimiter()
    for (const [source, count, atMs] of connections) {
      for (let i = 0; i < count; i++) limiter.recordConnection(source, atMs)
    }
    assert.deepEqual(limiter.listThrottledSources(1000), expected)
  })
}

test('AcceptRateLimiter stops throttling a source 10 s after it last exceeded the limit', () => {
  const limiter = new AcceptRateLimiter()
  const connectBurst = (atMs: number) =>
    Array.from({ length: 128 }, () => limiter.recordConnection('a', atMs)).filter(Boolean).length
  assert.deepEqual([connectBurst(0), connectBurst(5000)], [1, 0])
  assert.deepEqual([limiter.listThrottledSources(14_999), limiter.listThrottledSources(15_000)], [['a'], []])
})

test('the rate limiter for incoming TCP connections evicts the oldest source address when more than 32 are throttled', () => {
  const limiter = new AcceptRateLimiter()
  for (let source = 0; source < 40; source++) {
    for (let i = 0; i < 128; i++) limiter.recordConnection(`2001:db8:0:${source}::`, 0)
  }
  const sources = limiter.listThrottledSources(0)
  assert.deepEqual([sources.length, sources[0]], [32, '2001:db8:0:8::'])
  assert.ok(
    encodeBpfProgram(buildAcceptThrottleBpfFilter(sources)).length <= 4096 * 8,
    "the filter must fit the kernel's limit of 4,096 instructions",
  )
})
