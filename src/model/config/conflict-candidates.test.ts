// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { listConflictCandidates } from './conflict-candidates.ts'

/** Each letter of an item is one of its keys. */
const CASES = [
  { name: 'no candidates for items without a common key', items: ['a', 'b', 'c'], expected: [] },
  { name: 'the items with a common key in order', items: ['ab', 'x', 'y', 'c', 'z', 'cba'], expected: ['ab', 'c'] },
  { name: 'all earlier items if most keys are common', items: ['abc', 'x', 'cba'], expected: ['abc', 'x'] },
]
for (const { name, items, expected } of CASES) {
  test(`listConflictCandidates yields ${name}`, () => {
    const candidates = [...listConflictCandidates(items, (item) => item)]

    assert.deepEqual(candidates.at(-1), [items.at(-1), expected])
  })
}
