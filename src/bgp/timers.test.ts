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

const HOLDS: Readonly<{ local: number; peer: number; seconds: number }>[] = [
  { local: 90, peer: 180, seconds: 90 },
  { local: 180, peer: 90, seconds: 90 },
  { local: 90, peer: 90, seconds: 90 },
  { local: 90, peer: 0, seconds: 0 },
  { local: 0, peer: 90, seconds: 0 },
  { local: 3, peer: 65_535, seconds: 3 },
]
for (const { local, peer, seconds } of HOLDS) {
  test(`BGP hold time is ${seconds} s if the local OPEN proposes ${local} s and the peer's ${peer} s`, () => {
    assert.equal(negotiateHoldTimeMs(local, peer), seconds * 1000)
  })
}

const KEEPALIVES: Readonly<{ hold: number; configured: number | null; seconds: number }>[] = [
  { hold: 90, configured: null, seconds: 30 },
  { hold: 90, configured: 30, seconds: 30 },
  { hold: 90, configured: 10, seconds: 10 },
  { hold: 90, configured: 60, seconds: 30 },
  { hold: 90, configured: 0, seconds: 30 },
  { hold: 3, configured: null, seconds: 1 },
  { hold: 9, configured: 0.1, seconds: 1 },
  { hold: 0, configured: null, seconds: 0 },
  { hold: 0, configured: 10, seconds: 0 },
]
for (const { hold, configured, seconds } of KEEPALIVES) {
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
