// SPDX-License-Identifier: Apache-2.0
/**
 * Tests three clusters with routers, DNS servers and balancers while API servers are upgraded and clusters are removed
 * or lost.
 */
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('fleet traffic reaches a working cluster through API server upgrades, cluster removal and cluster loss', async () => {
  await runScriptInSandbox([join(import.meta.dirname, 'fleet-faults-upgrade-cases.ts')])
})
