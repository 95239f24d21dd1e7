// SPDX-License-Identifier: Apache-2.0
/**
 * Runs the lifecycle test with the seed in LIFECYCLE_SEED, and with load balancing if LIFECYCLE_BALANCING is 1. Each seed
 * needs a new cluster, so the stage `lifecycle` loops.
 */
import '../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runLifecycle } from '../framework/lifecycle/runner.ts'
import { FULL_ROUND_COUNT } from '../framework/lifecycle/schedule.ts'

const SEED = process.env['LIFECYCLE_SEED'] ?? '1'
const IS_BALANCED = process.env['LIFECYCLE_BALANCING'] === '1'

test(`Services keep their addresses and answer throughout the life of a cluster, seed ${SEED}${IS_BALANCED ? ', balanced' : ''}`, async () => {
  assert.match(SEED, /^\d+$/, `the seed is "${SEED}"; expected a whole number`)
  await runLifecycle(Number(SEED), FULL_ROUND_COUNT, { isBalanced: IS_BALANCED })
})
