// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { mention } from './mention.ts'

const MESSAGE = 'Warning: spec.addresses[0] of pool\n  "lan" overlaps 192.0.2.10/32. (poolOverlap)'
const CASES = [
  { name: 'ignores the text between the facts', pattern: mention('lan', 'poolOverlap'), matches: true },
  { name: 'ignores case', pattern: mention('warning'), matches: true },
  { name: 'ignores line breaks and punctuation within a fact', pattern: mention('pool lan'), matches: true },
  { name: 'takes a fact that ends with punctuation', pattern: mention('spec.addresses[0]'), matches: true },
  { name: 'takes a fact that starts with punctuation', pattern: mention('/32'), matches: true },
  { name: 'needs every fact', pattern: mention('pool lan', 'pool dmz'), matches: false },
  { name: 'needs the facts in their order', pattern: mention('poolOverlap', 'lan'), matches: false },
  { name: 'allows no other word within a fact', pattern: mention('of lan'), matches: false },
  { name: 'does not match the start of a longer address', pattern: mention('192.0.2.1'), matches: false },
  { name: 'does not match the end of a longer word', pattern: mention('laps'), matches: false },
  { name: 'takes a dot literally', pattern: mention('over.aps'), matches: false },
]
for (const { name, pattern, matches } of CASES) {
  test(`mention ${name}`, () => {
    assert.equal(pattern.test(MESSAGE), matches)
  })
}
