// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildLabelSelector,
  buildPool,
  withServiceAllocation,
} from '../../test/framework/builders/ipam/parsed-objects.ts'
import type { Selector } from '../model/label-selector.ts'
import { describeServiceAllocation } from './pool-selection.ts'

const NEGATED: Selector = {
  requirements: [
    { key: 'a', operator: 'NotIn', values: ['x', 'y'] },
    { key: 'b', operator: 'DoesNotExist', values: [] },
    { key: 'c', operator: 'Exists', values: [] },
  ],
}

const CASES = [
  { allocation: { namespaces: ['x', 'y'] }, expected: 'namespaces x and y' },
  {
    allocation: { namespaces: ['x'], selectors: [buildLabelSelector('tier', 'web')] },
    expected: 'namespace x, with label tier=web',
  },
  {
    allocation: { selectors: [buildLabelSelector('zone', 'a', 'b'), NEGATED] },
    expected: 'label zone in (a, b) or label a not in (x, y) and no label b and label c',
  },
] as const

for (const { allocation, expected } of CASES) {
  test(`describeServiceAllocation describes a pool's serviceAllocation as "${expected}"`, () => {
    assert.equal(describeServiceAllocation(buildPool('p', '192.0.2.0/28', withServiceAllocation(allocation))), expected)
  })
}
