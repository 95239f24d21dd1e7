// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { findClosestMatch } from './did-you-mean.ts'

const FIELDS = ['addresses', 'autoAssign', 'avoidBuggyIPs', 'serviceAllocation', 'peerASN', 'peerPort', 'vrf']

const CASES: Readonly<{ name: string; word: string; expected: string | undefined }>[] = [
  { name: 'corrects a missing letter', word: 'adresses', expected: 'addresses' },
  { name: 'corrects an extra letter', word: 'addressess', expected: 'addresses' },
  { name: 'corrects two swapped letters', word: 'autoAsisgn', expected: 'autoAssign' },
  { name: 'treats a swap as one edit, even in a short word', word: 'vfr', expected: 'vrf' },
  { name: 'corrects a wrong letter in a seven-letter word', word: 'peeeASN', expected: 'peerASN' },
  { name: 'corrects a swap and a missing letter, the maximum for this length', word: 'perePrt', expected: 'peerPort' },
  { name: 'ignores case', word: 'AVOIDbuggyIPS', expected: 'avoidBuggyIPs' },
  { name: 'picks the closest of several candidates', word: 'peerPrt', expected: 'peerPort' },
  { name: 'allows a third of the letters to differ', word: 'vrx', expected: 'vrf' },
  { name: 'finds nothing if more than a third of the letters differ', word: 'vxx', expected: undefined },
  { name: 'finds nothing for three edits in a long word', word: 'serviceAllacotino', expected: undefined },
  { name: 'finds nothing for an unrelated word', word: 'loadBalancerIP', expected: undefined },
  { name: 'finds nothing for an empty word', word: '', expected: undefined },
  { name: 'finds nothing for an overlong word', word: 'a'.repeat(1_000_000), expected: undefined },
]
for (const { name, word, expected } of CASES) {
  test(`the "did you mean" lookup for misspelled names ${name}`, () =>
    assert.equal(findClosestMatch(word, FIELDS), expected))
}

test('the "did you mean" lookup suggests nothing if there are no candidates', () =>
  assert.equal(findClosestMatch('addresses', []), undefined))
