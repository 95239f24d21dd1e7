// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { countBucketTokens } from './token-bucket.ts'

const CASES = [
  { name: 'treats an unused bucket as full', bucket: undefined, expected: 10 },
  { name: 'adds no tokens if no time has passed', bucket: { tokens: 2, atMs: 5000 }, expected: 2 },
  { name: 'adds fractional tokens for the elapsed time', bucket: { tokens: 2, atMs: 4750 }, expected: 4.5 },
  { name: 'caps the tokens at the burst size', bucket: { tokens: 2, atMs: 0 }, expected: 10 },
]
for (const { name, bucket, expected } of CASES) {
  test(`the token bucket rate limiter (countBucketTokens) ${name}`, () => {
    assert.equal(countBucketTokens(bucket, { burst: 10, refillMs: 100 }, 5000), expected)
  })
}
