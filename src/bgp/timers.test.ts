// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  applyTimerJitter,
  BGP_TIMER_NAMES,
  computeKeepaliveMs,
  computeSendHoldMs,
  negotiateHoldTimeMs,
} from './timers.ts'

const HOLDS: [number, number, number][] = [
  [90, 180, 90],
  [180, 90, 90],
  [90, 90, 90],
  [90, 0, 0],
  [0, 90, 0],
  [3, 65_535, 3],
]
for (const [local, peer, seconds] of HOLDS) {
  test(`BGP hold time is ${seconds} s if the local OPEN proposes ${local} s and the peer's ${peer} s`, () => {
    assert.equal(negotiateHoldTimeMs(local, peer), seconds * 1000)
  })
}

const KEEPALIVES: [number, number | null, number][] = [
  [90, null, 30],
  [90, 30, 30],
  [90, 10, 10],
  [90, 60, 30],
  [90, 0, 30],
  [3, null, 1],
  [9, 0.1, 1],
  [0, null, 0],
  [0, 10, 0],
]
for (const [hold, configured, seconds] of KEEPALIVES) {
  test(`BGP keepalive interval is ${seconds} s with hold time ${hold} s and ${configured ?? 'nothing'} configured`, () => {
    assert.equal(computeKeepaliveMs(hold * 1000, configured === null ? null : configured * 1000), seconds * 1000)
  })
}

test('BGP send hold time is the larger of eight minutes and twice the hold time (RFC 9687)', () => {
  assert.deepEqual([0, 90_000, 240_000, 300_000].map(computeSendHoldMs), [480_000, 480_000, 480_000, 600_000])
})

test('jitter shortens only the recurring BGP timers, by up to 25 % (RFC 4271 §10)', () => {
  const shortened = BGP_TIMER_NAMES.filter((timer) => applyTimerJitter(timer, 1000, 0.999) < 1000)
  assert.deepEqual(shortened, ['connectRetry', 'keepalive', 'idleHold'])
  assert.deepEqual(
    [0, 0.5, 1].map((random) => applyTimerJitter('keepalive', 1000, random)),
    [1000, 875, 750],
  )
})
