// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectRetryMs, idleHoldMs } from './timing.ts'

const rows = <Row>(from: number, to: number, of: (n: number) => Row): Row[] =>
  Array.from({ length: to - from + 1 }, (_, at) => of(from + at))

test('BGP idle hold time is 0 at first, then doubles from 1 s up to two minutes', () => {
  assert.deepEqual(
    rows(0, 11, (n) => idleHoldMs(n) / 1000),
    [0, 0, 1, 2, 4, 8, 16, 32, 64, 120, 120, 120],
  )
  assert.equal(idleHoldMs(1e6), 120_000)
})

test('BGP connect retry delay doubles from 1 s up to 10 s unless an interval is configured', () => {
  assert.deepEqual(
    rows(1, 7, (n) => connectRetryMs(n, null) / 1000),
    [1, 2, 4, 8, 10, 10, 10],
  )
  assert.deepEqual(
    rows(1, 3, (n) => connectRetryMs(n, 65_535_000)),
    [65_535_000, 65_535_000, 65_535_000],
  )
})
