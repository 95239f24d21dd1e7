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

const CASES: readonly Readonly<{ name: string; requirements: readonly LabelRequirement[]; expected: boolean }>[] = [
  { name: 'matchesSelector accepts an empty selector', requirements: [], expected: true },
  {
    name: 'matchesSelector accepts In with a listed value',
    requirements: [buildRequirement('zone', 'In', 'b', 'a')],
    expected: true,
  },
  {
    name: 'matchesSelector rejects In with an unlisted value',
    requirements: [buildRequirement('zone', 'In', 'b')],
    expected: false,
  },
  {
    name: 'matchesSelector rejects In for a missing label',
    requirements: [buildRequirement('rack', 'In', 'a')],
    expected: false,
  },
  {
    name: 'matchesSelector rejects In for an inherited property',
    requirements: [buildRequirement('constructor', 'In', 'a')],
    expected: false,
  },
  {
    name: 'matchesSelector accepts In with an empty value',
    requirements: [buildRequirement('empty', 'In', '')],
    expected: true,
  },
  { name: 'NotIn', requirements: [buildRequirement('zone', 'NotIn', 'b')], expected: true },
  {
    name: 'matchesSelector rejects NotIn with a listed value',
    requirements: [buildRequirement('zone', 'NotIn', 'a')],
    expected: false,
  },
  {
    name: 'matchesSelector accepts NotIn for a missing label',
    requirements: [buildRequirement('rack', 'NotIn', 'a')],
    expected: true,
  },
  { name: 'Exists', requirements: [buildRequirement('empty', 'Exists')], expected: true },
  {
    name: 'matchesSelector rejects Exists for a missing label',
    requirements: [buildRequirement('rack', 'Exists')],
    expected: false,
  },
  {
    name: 'matchesSelector rejects Exists for an inherited property',
    requirements: [buildRequirement('toString', 'Exists')],
    expected: false,
  },
  { name: 'DoesNotExist', requirements: [buildRequirement('rack', 'DoesNotExist')], expected: true },
  {
    name: 'matchesSelector rejects DoesNotExist for a present label',
    requirements: [buildRequirement('zone', 'DoesNotExist')],
    expected: false,
  },
  {
    name: 'matchesSelector requires all requirements to match',
    requirements: [buildRequirement('zone', 'In', 'a'), buildRequirement('rack', 'Exists')],
    expected: false,
  },
]
for (const { name, requirements, expected } of CASES) {
  test(name, () => assert.equal(matchesSelector({ requirements }, LABELS), expected))
}

test('matchesAnySelector accepts labels that match at least one selector, and any labels if the selector list is empty', () => {
  const other = { requirements: [buildRequirement('zone', 'In', 'b')] }
  assert.equal(matchesAnySelector([], LABELS), true)
  assert.equal(matchesAnySelector([other], LABELS), false)
  assert.equal(matchesAnySelector([other, MATCH_ALL_SELECTOR], LABELS), true)
})
