// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { compareGrowth, memoize } from './row.ts'

const BOUND_CASES = [
  { name: 'there is no output', largeBytes: 0, tenTimesBytes: 0, expected: 12 },
  { name: 'only the larger input has output', largeBytes: 0, tenTimesBytes: 500, expected: 12 },
  { name: 'the output stays the same', largeBytes: 100, tenTimesBytes: 100, expected: 12 },
  { name: 'the output grows like the input', largeBytes: 100, tenTimesBytes: 1020, expected: 12 },
  { name: 'the output grows a hundredfold', largeBytes: 100, tenTimesBytes: 10_000, expected: 120 },
]
for (const { name, largeBytes, tenTimesBytes, expected } of BOUND_CASES) {
  test(`compareGrowth has the bound ${expected} if ${name}`, () => {
    const figure = compareGrowth({ cpuMs: 100, outputBytes: largeBytes }, { cpuMs: 1500, outputBytes: tenTimesBytes })

    assert.deepEqual([figure.value, figure.threshold], [15, expected])
  })
}

test('memoize runs a function once for the same arguments', () => {
  const calls: number[] = []
  const record = memoize((size: number) => calls.push(size))

  assert.deepEqual([record(5), record(50), record(5)], [1, 2, 1])
  assert.deepEqual(calls, [5, 50])
})
