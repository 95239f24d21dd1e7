// SPDX-License-Identifier: Apache-2.0
/** What clients notice of failures is what docs/dev/failures-measured.md says, and that describes all of them. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { broken, undescribed } from './page.ts'
import { measured, PAGE } from './run.ts'
import { SCENARIOS } from './scenarios.ts'

/** Ten minutes in `make soak`. */
const AWAY_S = 20
/** The machine may be busy. */
const TOLERANCE = 2

test('every scenario has its place in the document', () => {
  assert.deepEqual(undescribed(readFileSync(PAGE, 'utf8'), SCENARIOS), [])
})

test('whatever fails, clients notice no more than is promised', async (context) => {
  const all = await measured(AWAY_S)
  for (const { title, seconds } of all) context.diagnostic(`${title}: ${seconds.toFixed(0)} s`)
  assert.equal(all.length, SCENARIOS.length)
  assert.deepEqual(broken(SCENARIOS, all, TOLERANCE), [])
})
