// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { findUnexplainedFailures, type RequestRecord } from './polling-client.ts'

const succeeded: RequestRecord = { startMs: 1000, endMs: 1005, reason: null, isInterrupted: false }
const reset: RequestRecord = { ...succeeded, reason: 'read ECONNRESET', isInterrupted: true }
const nextReset: RequestRecord = { ...reset, startMs: 1055, endMs: 1060 }
const refused: RequestRecord = { ...succeeded, reason: 'connect ECONNREFUSED' }

const CASES = [
  { name: 'ignores successful requests', requests: [succeeded], movesMs: [], expected: [] },
  { name: 'accepts a connection reset during an address move', requests: [reset], movesMs: [1002], expected: [] },
  {
    name: 'accepts one connection reset for each address move',
    requests: [reset, nextReset],
    movesMs: [1002, 1057],
    expected: [],
  },
  {
    name: 'reports a second connection reset during one address move',
    requests: [reset, nextReset],
    movesMs: [1002],
    expected: [nextReset],
  },
  {
    name: 'reports a connection reset long after an address move',
    requests: [reset],
    movesMs: [100],
    expected: [reset],
  },
  {
    name: 'reports a connection reset long before an address move',
    requests: [reset],
    movesMs: [2000],
    expected: [reset],
  },
  {
    name: 'reports a refused connection during an address move',
    requests: [refused],
    movesMs: [1002],
    expected: [refused],
  },
]

for (const { name, requests, movesMs, expected } of CASES) {
  test(`when classifying a test client's failed requests, findUnexplainedFailures ${name}`, () =>
    assert.deepEqual(findUnexplainedFailures(requests, movesMs), expected))
}
