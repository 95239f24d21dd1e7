// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LocalHealthAwareness } from './awareness.ts'

test('LocalHealthAwareness clamps the health score between 0 and its maximum, and scales timeouts by it', () => {
  const awareness = new LocalHealthAwareness(8)
  const rows: readonly Readonly<{ delta: number; score: number; scaledMs: number }>[] = [
    { delta: 0, score: 0, scaledMs: 1_000 },
    { delta: -1, score: 0, scaledMs: 1_000 },
    { delta: 1, score: 1, scaledMs: 2_000 },
    { delta: 3, score: 4, scaledMs: 5_000 },
    { delta: 10, score: 7, scaledMs: 8_000 },
    { delta: 1, score: 7, scaledMs: 8_000 },
    { delta: -1, score: 6, scaledMs: 7_000 },
    { delta: -10, score: 0, scaledMs: 1_000 },
  ]
  for (const { delta, score, scaledMs } of rows) {
    awareness.applyDelta(delta)
    assert.deepEqual([awareness.score, awareness.scaleTimeout(1_000)], [score, scaledMs])
  }
})
