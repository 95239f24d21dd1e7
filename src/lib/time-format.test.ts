// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formatApproximateDuration, formatPreciseDuration, formatTime } from './time-format.ts'

const TIME_CASES = [
  { time: '2026-01-31T10:05:00.999+01:00', expected: '2026-01-31 09:05:00 UTC' },
  { time: 0, expected: '1970-01-01 00:00:00 UTC' },
  { time: 'soon', expected: 'an unknown time' },
]
for (const { time, expected } of TIME_CASES) {
  test(`formatTime formats ${time} as ${expected}`, () => assert.equal(formatTime(time), expected))
}

const DURATION_CASES = [
  { ms: -5, expected: '0 s' },
  { ms: 119_999, expected: '119 s' },
  { ms: 120_000, expected: '2 min' },
  { ms: 7_200_000, expected: '2 h' },
  { ms: 172_800_000, expected: '2 d' },
  { ms: Number.NaN, expected: 'an unknown time' },
]
for (const { ms, expected } of DURATION_CASES) {
  test(`formatApproximateDuration formats ${ms} ms as ${expected}`, () =>
    assert.equal(formatApproximateDuration(ms), expected))
}

const PRECISE_CASES = [
  { ms: -5, expected: '0 ms' },
  { ms: 999, expected: '999 ms' },
  { ms: 59_999, expected: '59.99 s' },
  { ms: 312_000, expected: '5 min 12 s' },
  { ms: 3_659_000, expected: '1 h' },
  { ms: 97_200_000, expected: '1 d 3 h' },
]
for (const { ms, expected } of PRECISE_CASES) {
  test(`formatPreciseDuration formats ${ms} ms as ${expected}`, () => assert.equal(formatPreciseDuration(ms), expected))
}
