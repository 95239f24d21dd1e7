// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formatFindingSubject } from './finding.ts'

const CASES = [
  { code: 'unknownPool', group: 'configuration', expected: 'IPAddressPool b' },
  { code: 'defaultPoolRangeInUse', group: 'configuration', expected: 'IPAddressPool a, IPAddressPool b' },
  { code: 'invalidReservation', group: 'configuration', expected: 'IPAddressPool a, IPAddressPool b' },
  { code: 'nodeLost', group: 'nodes', expected: 'IPAddressPool a, IPAddressPool b' },
] as const

for (const { code, group, expected } of CASES) {
  test(`formatFindingSubject omits the first object only for a configuration problem, whose message names it: ${code}`, () => {
    const concerns = ['IPAddressPool a', 'IPAddressPool b'] as const
    assert.equal(formatFindingSubject({ code, group, concerns, severity: 'error', message: '', fix: '' }), expected)
  })
}
