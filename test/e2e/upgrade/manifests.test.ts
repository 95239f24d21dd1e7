// SPDX-License-Identifier: Apache-2.0
/** Tests an upgrade from the released version with the manifests, while only the last valid configuration is usable. */
import '../../framework/netns/enter-sandbox.ts'
import { test } from 'node:test'
import { MANIFESTS } from './installers.ts'
import { createUpgradeFixture, runRollbackStep, runUpgradeSteps, withInvalidPool } from './scenario.ts'

test('the manifests upgrade from the released version and roll back while a pool is invalid', async (t) => {
  const fixture = await createUpgradeFixture(MANIFESTS)

  await withInvalidPool(fixture, async () => {
    await runUpgradeSteps(t, fixture)
    await runRollbackStep(t, fixture)
  })
})
