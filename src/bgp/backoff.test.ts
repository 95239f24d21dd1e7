// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { computeConnectRetryMs, computeIdleHoldMs } from './timers.ts'

const mapRange = <Row>(from: number, to: number, compute: (n: number) => Row): Row[] =>
  Array.from({ length: to - from + 1 }, (_, at) => compute(from + at))

test('BGP idle hold time is 0 at first, then doubles from 1 s up to two minutes', () => {
  assert.deepEqual(
    mapRange(0, 11, (n) => computeIdleHoldMs(n) / 1000),
    [0, 0, 1, 2, 4, 8, 16, 32, 64, 120, 120, 120],
  )
  assert.equal(computeIdleHoldMs(1e6), 120_000)
})

test('BGP connect retry delay doubles from 1 s up to 10 s unless an interval is configured', () => {
  assert.deepEqual(
    mapRange(1, 7, (n) => computeConnectRetryMs(n, null) / 1000),
    [1, 2, 4, 8, 10, 10, 10],
  )
  assert.deepEqual(
    mapRange(1, 3, (n) => computeConnectRetryMs(n, 65_535_000)),
    [65_535_000, 65_535_000, 65_535_000],
  )
})
