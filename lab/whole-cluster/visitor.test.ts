// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { findUnexplainedFailures, type Visit } from './visitor.ts'

const answered: Visit = { startMs: 1000, endMs: 1005, reason: null, isInterrupted: false }
const reset: Visit = { ...answered, reason: 'read ECONNRESET', isInterrupted: true }
const nextReset: Visit = { ...reset, startMs: 1055, endMs: 1060 }
const refused: Visit = { ...answered, reason: 'connect ECONNREFUSED' }

const CASES = [
  { name: 'ignores successful requests', visits: [answered], movesMs: [], expected: [] },
  { name: 'accepts a connection reset during an address move', visits: [reset], movesMs: [1002], expected: [] },
  {
    name: 'accepts one connection reset for each address move',
    visits: [reset, nextReset],
    movesMs: [1002, 1057],
    expected: [],
  },
  {
    name: 'reports a second connection reset during one address move',
    visits: [reset, nextReset],
    movesMs: [1002],
    expected: [nextReset],
  },
  { name: 'reports a connection reset long after an address move', visits: [reset], movesMs: [100], expected: [reset] },
  {
    name: 'reports a connection reset long before an address move',
    visits: [reset],
    movesMs: [2000],
    expected: [reset],
  },
  {
    name: 'reports a refused connection during an address move',
    visits: [refused],
    movesMs: [1002],
    expected: [refused],
  },
]

for (const { name, visits, movesMs, expected } of CASES) {
  test(`findUnexplainedFailures ${name}`, () => assert.deepEqual(findUnexplainedFailures(visits, movesMs), expected))
}
