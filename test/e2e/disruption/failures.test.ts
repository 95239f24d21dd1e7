// SPDX-License-Identifier: Apache-2.0
/**
 * Verifies that the client impact of each failure is within the limits in scenarios.ts, and that
 * docs/dev/benchmarks.md covers every scenario.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { findLimitViolations, findUndocumentedScenarios } from './results-table.ts'
import { measureFailureScenarios, RESULTS_DOC_PATH } from './sandbox-launcher.ts'
import { FAILURE_SCENARIOS } from './scenarios.ts'

/** Duration of the API server outage. `make soak` uses ten minutes. */
const API_OUTAGE_SECONDS = 20
/** Factor on the time limits, because the machine may be busy. */
const TOLERANCE = 2

test('docs/dev/benchmarks.md describes every failure scenario', () => {
  assert.deepEqual(findUndocumentedScenarios(readFileSync(RESULTS_DOC_PATH, 'utf8'), FAILURE_SCENARIOS), [])
})

test('the client impact of every failure scenario is within its documented limit', async (context) => {
  const all = await measureFailureScenarios(API_OUTAGE_SECONDS)
  for (const { title, seconds } of all) context.diagnostic(`${title}: ${seconds.toFixed(0)} s`)
  assert.equal(all.length, FAILURE_SCENARIOS.length)
  assert.deepEqual(findLimitViolations(FAILURE_SCENARIOS, all, TOLERANCE), [])
})
