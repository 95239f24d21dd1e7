// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { findUnexplainedFailures, type Visit } from './visitor.ts'

const answered: Visit = { startMs: 1000, endMs: 1005, reason: null, isInterrupted: false }
const reset: Visit = { ...answered, reason: 'read ECONNRESET', isInterrupted: true }
const nextReset: Visit = { ...reset, startMs: 1055, endMs: 1060 }
const refused: Visit = { ...answered, reason: 'connect ECONNREFUSED' }

const CASES = [
  { name: 'ignores answered requests', visits: [answered], movesMs: [], expected: [] },
  { name: 'accepts a reset during a move', visits: [reset], movesMs: [1002], expected: [] },
  { name: 'accepts one reset for each move', visits: [reset, nextReset], movesMs: [1002, 1057], expected: [] },
  { name: 'reports a second reset for one move', visits: [reset, nextReset], movesMs: [1002], expected: [nextReset] },
  { name: 'reports a reset long after a move', visits: [reset], movesMs: [100], expected: [reset] },
  { name: 'reports a reset long before a move', visits: [reset], movesMs: [2000], expected: [reset] },
  { name: 'reports a refused connection during a move', visits: [refused], movesMs: [1002], expected: [refused] },
]

for (const { name, visits, movesMs, expected } of CASES) {
  test(`findUnexplainedFailures ${name}`, () => assert.deepEqual(findUnexplainedFailures(visits, movesMs), expected))
}
