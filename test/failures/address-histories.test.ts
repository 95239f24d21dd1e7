// SPDX-License-Identifier: Apache-2.0
/** The histories of src/ipam/histories.test.ts, as many as take too long for `make test`. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { playStaying } from '../ipam/staying.ts'

test('10,000 histories with a greedy neighbour and dying leaders: no kept or reserved address goes elsewhere', (t) => {
  const tally = playStaying(10_000)
  t.diagnostic(JSON.stringify(tally))
  for (const [what, count] of Object.entries(tally)) assert.ok(count >= 1000, `only ${count} times ${what}`)
})
