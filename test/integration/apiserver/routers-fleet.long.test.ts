// SPDX-License-Identifier: Apache-2.0
/** Tests the third-party multi-cluster guide with three running clusters, two routers and a client behind them. */
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('the third-party multi-cluster guide works with three running clusters and real routers', async () => {
  await runScriptInSandbox([join(import.meta.dirname, 'routers-fleet-all.ts')])
})
