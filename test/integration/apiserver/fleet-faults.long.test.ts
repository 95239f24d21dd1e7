// SPDX-License-Identifier: Apache-2.0
/**
 * Tests three clusters with routers, DNS servers and balancers, of which one has no GlobalService and one is
 * partitioned and fails.
 */
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('a fleet of three clusters handles a missing GlobalService, a partition and an application failure', async () => {
  await runScriptInSandbox([join(import.meta.dirname, 'fleet-faults-cases.ts')])
})
