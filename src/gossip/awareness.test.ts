// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LocalHealthAwareness } from './awareness.ts'

test('LocalHealthAwareness clamps the health score between 0 and its maximum, and scales timeouts by it', () => {
  const awareness = new LocalHealthAwareness(8)
  const rows: readonly (readonly [number, number, number])[] = [
    [0, 0, 1_000],
    [-1, 0, 1_000],
    [1, 1, 2_000],
    [3, 4, 5_000],
    [10, 7, 8_000],
    [1, 7, 8_000],
    [-1, 6, 7_000],
    [-10, 0, 1_000],
  ]
  for (const [delta, score, scaledMs] of rows) {
    awareness.applyDelta(delta)
    assert.deepEqual([awareness.score, awareness.scaleTimeout(1_000)], [score, scaledMs])
  }
})
