// SPDX-License-Identifier: Apache-2.0
/** Counting the objects on the heap takes seconds. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { queryObjects } from 'node:v8'
import {
  buildAppliedEvent,
  buildDeletedEvent,
  buildObject,
  createFixture,
} from '../../../../test/framework/builders/local-cluster-cache-fixture.ts'

test('LocalClusterCache retains no list of networks for a deleted Node', () => {
  const { cache } = createFixture()
  const nodeCount = 1000
  const status = { addresses: [{ type: 'InternalIP', address: '10.0.0.1' }] }
  const before = queryObjects(Array, { format: 'count' })
  for (let index = 0; index < nodeCount; index++) {
    const node = buildObject('Node', `n${index}`, { status })
    cache.applyEvents([buildAppliedEvent(node), buildDeletedEvent(node)], false)
  }
  const retained = queryObjects(Array, { format: 'count' }) - before
  cache.close()
  assert.ok(retained < nodeCount / 2, `${retained} arrays are retained`)
})
