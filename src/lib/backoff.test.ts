// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { applyJitter, computeBackoffMs } from './backoff.ts'

const CASES = [
  { name: 'returns the initial delay for the first retry', retry: 0, expectedMs: 100 },
  { name: 'treats a negative retry as the first', retry: -1, expectedMs: 100 },
  { name: 'doubles the delay with each retry', retry: 3, expectedMs: 800 },
  { name: 'caps the delay at the maximum', retry: 4, expectedMs: 1000 },
  { name: 'returns the maximum when the power of two overflows', retry: 5000, expectedMs: 1000 },
]
for (const { name, retry, expectedMs } of CASES) {
  test(`when computing the exponential backoff delay of a retry, computeBackoffMs ${name}`, () => {
    assert.equal(computeBackoffMs(retry, { initialMs: 100, maxMs: 1000 }), expectedMs)
  })
}

test('applyJitter scales a delay to between 50% and 100%', () => {
  assert.deepEqual(
    [0, 0.5, 1].map((random) => applyJitter(1000, random)),
    [500, 750, 1000],
  )
})
