// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { pauseMs } from './retry-backoff.ts'

const BACKOFF_CASES: [string, number, number | null, number, number][] = [
  ['backoff is zero after the first failure', 1, null, 0.5, 0],
  ['backoff is at least 250 ms after the second failure', 2, null, 0, 250],
  ['backoff is at most 500 ms after the second failure', 2, null, 1, 500],
  ['backoff doubles with each further failure', 4, null, 1, 2000],
  ['backoff reaches its maximum of 30 s', 8, null, 1, 30_000],
  ['backoff stays at 30 s after thousands of failures', 5000, null, 1, 30_000],
  ['backoff honors Retry-After from the first failure', 1, 3000, 0, 3000],
  ['backoff adds jitter to Retry-After', 1, 3000, 1, 3750],
  ['backoff ignores a Retry-After that is shorter than the exponential delay', 6, 1000, 1, 8000],
  ['backoff caps Retry-After at two minutes', 1, 3_600_000, 0, 120_000],
]
for (const [name, failures, retryAfterMs, random, expected] of BACKOFF_CASES) {
  test(name, () => assert.equal(pauseMs(failures, retryAfterMs, random), expected))
}
