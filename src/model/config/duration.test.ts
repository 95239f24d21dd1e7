// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseDuration } from './duration.ts'

/** Cases based on the documentation of Go's time.ParseDuration. */
const CASES: readonly Readonly<{ text: string; expected: number | undefined }>[] = [
  { text: '0', expected: 0 },
  { text: '-0', expected: 0 },
  { text: '0s', expected: 0 },
  { text: '90s', expected: 90_000 },
  { text: '1m30s', expected: 90_000 },
  { text: '1.5h', expected: 5_400_000 },
  { text: '.5s', expected: 500 },
  { text: '1.s', expected: 1000 },
  { text: '+5s', expected: 5000 },
  { text: '-1.5s', expected: -1500 },
  { text: '300ms', expected: 300 },
  { text: '1us', expected: 0.001 },
  { text: '1µs', expected: 0.001 },
  { text: '1μs', expected: 0.001 },
  { text: '1ns', expected: 0.000001 },
  { text: '0.1s', expected: 100 },
  { text: '3h2m1s', expected: 10_921_000 },
  { text: '1s1s', expected: 2000 },
  { text: '', expected: undefined },
  { text: '-', expected: undefined },
  { text: '90', expected: undefined },
  { text: 's', expected: undefined },
  { text: '.s', expected: undefined },
  { text: '1d', expected: undefined },
  { text: '1 s', expected: undefined },
  { text: '1s ', expected: undefined },
  { text: '1S', expected: undefined },
  { text: '--1s', expected: undefined },
  { text: '1e3s', expected: undefined },
  { text: '99999999999h', expected: undefined },
]
for (const { text, expected } of CASES) {
  test(`parseDuration parses the duration string ${JSON.stringify(text)} as ${expected ?? 'undefined'}`, () =>
    assert.equal(parseDuration(text), expected))
}
