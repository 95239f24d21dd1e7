// SPDX-License-Identifier: Apache-2.0
/** Runs the randomized histories of src/ipam/histories.test.ts in a quantity that is too slow for `make test`. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { playStaying } from '../ipam/staying.ts'

test('no retained or reserved address is reassigned in 10,000 random histories with a greedy tenant and leader crashes', (t) => {
  const tally = playStaying(10_000)
  t.diagnostic(JSON.stringify(tally))
  for (const [what, count] of Object.entries(tally)) assert.ok(count >= 1000, `${what} occurred only ${count} times`)
})
