// SPDX-License-Identifier: Apache-2.0
/** Runs the randomized histories of src/ipam/allocator.property.slow.test.ts in a quantity that is too slow for a unit test. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runRetentionHistories } from '../../framework/builders/ipam/retention-histories.ts'

test('no retained or reserved address is reassigned in 10,000 random histories with a greedy tenant and leader crashes', (t) => {
  const counts = runRetentionHistories(10_000)
  t.diagnostic(JSON.stringify(counts))
  for (const [event, count] of Object.entries(counts)) assert.ok(count >= 1000, `${event} occurred only ${count} times`)
})
