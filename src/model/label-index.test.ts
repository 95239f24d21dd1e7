// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { LabelIndex, SelectorIndex } from './label-index.ts'
import { type LabelRequirement, matchesAnySelector, matchesSelector } from './label-selector.ts'

const keys = fc.constantFrom('a', 'b', 'constructor')
const values = fc.constantFrom('', 'x', 'y')
const labelSets = fc.dictionary(keys, values)
const requirements = fc.record<LabelRequirement>({
  key: keys,
  operator: fc.constantFrom('In', 'NotIn', 'Exists', 'DoesNotExist'),
  values: fc.uniqueArray(values),
})
const selectorLists = fc.array(fc.record({ requirements: fc.array(requirements, { maxLength: 3 }) }), { maxLength: 4 })

test('LabelIndex selects the objects that a test of each object selects, sorted by name', async () => {
  const property = fc.property(fc.array(labelSets), selectorLists, (allLabels, selectors) => {
    const items = allLabels.map((labels, position) => ({ name: `item-${99 - position}`, labels }))
    const expected = items.filter(({ labels }) => matchesAnySelector(selectors, labels)).map(({ name }) => name)

    assert.deepEqual([...new LabelIndex(items).select(selectors)], expected.toSorted())
  })
  await fc.assert(property)
})

test('LabelIndex returns the same set for equal selectors', () => {
  const index = new LabelIndex([{ name: 'n1', labels: {} }])

  assert.equal(index.select([{ requirements: [] }]), index.select([{ requirements: [] }]))
})

test('SelectorIndex finds the selectors that a test of each selector finds', async () => {
  const property = fc.property(labelSets, selectorLists, (labels, selectors) => {
    const index = new SelectorIndex<number>()
    for (const [position, selector] of selectors.entries()) index.add(selector, position)
    const expected = selectors.flatMap((selector, position) => (matchesSelector(selector, labels) ? [position] : []))

    assert.deepEqual(index.find(labels), new Set(expected))
  })
  await fc.assert(property)
})
