// SPDX-License-Identifier: Apache-2.0
/**
 * Verifies that the client impact of each failure is within the limits in docs/dev/failures-measured.md, and that the
 * document covers every scenario.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { broken, undescribed } from './page.ts'
import { measured, PAGE } from './run.ts'
import { SCENARIOS } from './scenarios.ts'

/** Duration of the API server outage. `make soak` uses ten minutes. */
const AWAY_S = 20
/** Factor on the time limits, because the machine may be busy. */
const TOLERANCE = 2

test('docs/dev/failures-measured.md describes every failure scenario', () => {
  assert.deepEqual(undescribed(readFileSync(PAGE, 'utf8'), SCENARIOS), [])
})

test('the client impact of every failure scenario is within its documented limit', async (context) => {
  const all = await measured(AWAY_S)
  for (const { title, seconds } of all) context.diagnostic(`${title}: ${seconds.toFixed(0)} s`)
  assert.equal(all.length, SCENARIOS.length)
  assert.deepEqual(broken(SCENARIOS, all, TOLERANCE), [])
})
