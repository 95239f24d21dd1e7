// SPDX-License-Identifier: Apache-2.0
/** Tests an upgrade from the released version with the manifests, while only the last valid configuration is usable. */
import '../../framework/netns/enter-sandbox.ts'
import { test } from 'node:test'
import { MANIFESTS } from './installers.ts'
import { createUpgradeFixture, runRollbackStep, runUpgradeSteps, withInvalidPool } from './scenario.ts'

test('the manifests upgrade from the released version while a pool is invalid, and roll back', async (t) => {
  const fixture = await createUpgradeFixture(MANIFESTS)

  // The pool is valid again for the rollback, because a released speaker may miss the last valid configuration.
  await withInvalidPool(fixture, () => runUpgradeSteps(t, fixture))
  await runRollbackStep(t, fixture)
})
