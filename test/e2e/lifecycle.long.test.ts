// SPDX-License-Identifier: Apache-2.0
/** Runs one short seed of the lifecycle test. The stage `lifecycle` runs ten full ones. */
import '../framework/netns/enter-sandbox.ts'
import { test } from 'node:test'
import { runLifecycle } from '../framework/lifecycle/runner.ts'
import { SHORT_RUN } from '../framework/lifecycle/schedule.ts'

test(`Services keep their addresses and answer throughout the life of a cluster, seed ${SHORT_RUN.seed}`, async () => {
  await runLifecycle(SHORT_RUN.seed, SHORT_RUN.roundCount)
})
