// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { findClosestMatch } from './did-you-mean.ts'

const FIELDS = ['addresses', 'autoAssign', 'avoidBuggyIPs', 'serviceAllocation', 'peerASN', 'peerPort', 'vrf']

const CASES: [name: string, word: string, meant: string | undefined][] = [
  ['corrects a missing letter', 'adresses', 'addresses'],
  ['corrects an extra letter', 'addressess', 'addresses'],
  ['corrects two swapped letters', 'autoAsisgn', 'autoAssign'],
  ['treats a swap as one edit, even in a short word', 'vfr', 'vrf'],
  ['corrects a wrong letter in a seven-letter word', 'peeeASN', 'peerASN'],
  ['corrects a swap and a missing letter, the maximum for this length', 'perePrt', 'peerPort'],
  ['ignores case', 'AVOIDbuggyIPS', 'avoidBuggyIPs'],
  ['picks the closest of several candidates', 'peerPrt', 'peerPort'],
  ['allows a third of the letters to differ', 'vrx', 'vrf'],
  ['finds nothing if more than a third of the letters differ', 'vxx', undefined],
  ['finds nothing for three edits in a long word', 'serviceAllacotino', undefined],
  ['finds nothing for an unrelated word', 'loadBalancerIP', undefined],
  ['finds nothing for an empty word', '', undefined],
  ['finds nothing for an overlong word', 'a'.repeat(1_000_000), undefined],
]
for (const [name, word, expected] of CASES) {
  test(`findClosestMatch ${name}`, () => assert.equal(findClosestMatch(word, FIELDS), expected))
}

test('findClosestMatch finds nothing without candidates', () =>
  assert.equal(findClosestMatch('addresses', []), undefined))
