// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EVERYTHING, matches, matchesAny, type Requirement } from './selector.ts'

const LABELS = { zone: 'a', empty: '' }
const is = (key: string, operator: Requirement['operator'], ...values: string[]): Requirement => ({
  key,
  operator,
  values,
})

const CASES: readonly (readonly [string, readonly Requirement[], boolean])[] = [
  ['matchesSelector accepts an empty selector', [], true],
  ['matchesSelector accepts In with a listed value', [is('zone', 'In', 'b', 'a')], true],
  ['matchesSelector rejects In with an unlisted value', [is('zone', 'In', 'b')], false],
  ['matchesSelector rejects In for a missing label', [is('rack', 'In', 'a')], false],
  ['matchesSelector rejects In for an inherited property', [is('constructor', 'In', 'a')], false],
  ['matchesSelector accepts In with an empty value', [is('empty', 'In', '')], true],
  ['NotIn', [is('zone', 'NotIn', 'b')], true],
  ['matchesSelector rejects NotIn with a listed value', [is('zone', 'NotIn', 'a')], false],
  ['matchesSelector accepts NotIn for a missing label', [is('rack', 'NotIn', 'a')], true],
  ['Exists', [is('empty', 'Exists')], true],
  ['matchesSelector rejects Exists for a missing label', [is('rack', 'Exists')], false],
  ['matchesSelector rejects Exists for an inherited property', [is('toString', 'Exists')], false],
  ['DoesNotExist', [is('rack', 'DoesNotExist')], true],
  ['matchesSelector rejects DoesNotExist for a present label', [is('zone', 'DoesNotExist')], false],
  ['matchesSelector requires all requirements to match', [is('zone', 'In', 'a'), is('rack', 'Exists')], false],
]
for (const [name, requirements, expected] of CASES) {
  test(name, () => assert.equal(matches({ requirements }, LABELS), expected))
}

test('matchesAnySelector accepts one matching selector or an empty list', () => {
  const other = { requirements: [is('zone', 'In', 'b')] }
  assert.equal(matchesAny([], LABELS), true)
  assert.equal(matchesAny([other], LABELS), false)
  assert.equal(matchesAny([other, EVERYTHING], LABELS), true)
})
