// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { suggestValueFix } from './schema-messages.ts'

const LIST_CASES = [
  { name: 'too few', value: [], expected: 'Add an entry.' },
  { name: 'too many', value: ['a', 'b', 'c'], expected: 'Remove the extra entries.' },
]
for (const { name, value, expected } of LIST_CASES) {
  test(`suggestValueFix says "${expected}" for a list with ${name} entries`, () => {
    assert.equal(suggestValueFix(value, { type: 'array', minItems: 1, maxItems: 2 }), expected)
  })
}
