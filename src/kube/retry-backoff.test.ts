// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { computeRetryDelayMs } from './retry-backoff.ts'

const BACKOFF_CASES: Readonly<{
  name: string
  failures: number
  retryAfterMs: number | null
  random: number
  expected: number
}>[] = [
  { name: 'backoff is zero after the first failure', failures: 1, retryAfterMs: null, random: 0.5, expected: 0 },
  {
    name: 'backoff is at least 250 ms after the second failure',
    failures: 2,
    retryAfterMs: null,
    random: 0,
    expected: 250,
  },
  {
    name: 'backoff is at most 500 ms after the second failure',
    failures: 2,
    retryAfterMs: null,
    random: 1,
    expected: 500,
  },
  { name: 'backoff doubles with each further failure', failures: 4, retryAfterMs: null, random: 1, expected: 2000 },
  { name: 'backoff reaches its maximum of 30 s', failures: 8, retryAfterMs: null, random: 1, expected: 30_000 },
  {
    name: 'backoff stays at 30 s after thousands of failures',
    failures: 5000,
    retryAfterMs: null,
    random: 1,
    expected: 30_000,
  },
  {
    name: 'backoff honors Retry-After from the first failure',
    failures: 1,
    retryAfterMs: 3000,
    random: 0,
    expected: 3000,
  },
  { name: 'backoff adds jitter to Retry-After', failures: 1, retryAfterMs: 3000, random: 1, expected: 3750 },
  {
    name: 'backoff ignores a Retry-After that is shorter than the exponential delay',
    failures: 6,
    retryAfterMs: 1000,
    random: 1,
    expected: 8000,
  },
  {
    name: 'backoff caps Retry-After at two minutes',
    failures: 1,
    retryAfterMs: 3_600_000,
    random: 0,
    expected: 120_000,
  },
]
for (const { name, failures, retryAfterMs, random, expected } of BACKOFF_CASES) {
  test(name, () => assert.equal(computeRetryDelayMs(failures, retryAfterMs, random), expected))
}
