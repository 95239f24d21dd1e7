// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type LabelRequirement, MATCH_ALL_SELECTOR, matchesAnySelector, matchesSelector } from './label-selector.ts'

const LABELS = { zone: 'a', empty: '' }
const buildRequirement = (
  key: string,
  operator: LabelRequirement['operator'],
  ...values: string[]
): LabelRequirement => ({
  key,
  operator,
  values,
})

const CASES: readonly (readonly [string, readonly LabelRequirement[], boolean])[] = [
  ['matchesSelector accepts an empty selector', [], true],
  ['matchesSelector accepts In with a listed value', [buildRequirement('zone', 'In', 'b', 'a')], true],
  ['matchesSelector rejects In with an unlisted value', [buildRequirement('zone', 'In', 'b')], false],
  ['matchesSelector rejects In for a missing label', [buildRequirement('rack', 'In', 'a')], false],
  ['matchesSelector rejects In for an inherited property', [buildRequirement('constructor', 'In', 'a')], false],
  ['matchesSelector accepts In with an empty value', [buildRequirement('empty', 'In', '')], true],
  ['NotIn', [buildRequirement('zone', 'NotIn', 'b')], true],
  ['matchesSelector rejects NotIn with a listed value', [buildRequirement('zone', 'NotIn', 'a')], false],
  ['matchesSelector accepts NotIn for a missing label', [buildRequirement('rack', 'NotIn', 'a')], true],
  ['Exists', [buildRequirement('empty', 'Exists')], true],
  ['matchesSelector rejects Exists for a missing label', [buildRequirement('rack', 'Exists')], false],
  ['matchesSelector rejects Exists for an inherited property', [buildRequirement('toString', 'Exists')], false],
  ['DoesNotExist', [buildRequirement('rack', 'DoesNotExist')], true],
  ['matchesSelector rejects DoesNotExist for a present label', [buildRequirement('zone', 'DoesNotExist')], false],
  [
    'matchesSelector requires all requirements to match',
    [buildRequirement('zone', 'In', 'a'), buildRequirement('rack', 'Exists')],
    false,
  ],
]
for (const [name, requirements, expected] of CASES) {
  test(name, () => assert.equal(matchesSelector({ requirements }, LABELS), expected))
}

test('matchesAnySelector accepts one matching selector or an empty list', () => {
  const other = { requirements: [buildRequirement('zone', 'In', 'b')] }
  assert.equal(matchesAnySelector([], LABELS), true)
  assert.equal(matchesAnySelector([other], LABELS), false)
  assert.equal(matchesAnySelector([other, MATCH_ALL_SELECTOR], LABELS), true)
})
