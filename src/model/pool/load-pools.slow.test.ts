// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildPoolObject, loadTestConfig } from '../../../test/framework/builders/model/kube-objects.ts'

test('loadConfig checks 100,000 identical or disjoint pool entries for overlaps', () => {
  const identical = Array.from({ length: 100_000 }, () => '192.0.2.0/24')
  const disjoint = Array.from({ length: 100_000 }, (_, i) => `${(i >> 16) & 255}.${(i >> 8) & 255}.${i & 255}.0/24`)
  assert.equal(loadTestConfig(buildPoolObject('a', identical)).problems.length, identical.length - 1)
  assert.equal(loadTestConfig(buildPoolObject('a', disjoint)).problems.length, 0)
})
