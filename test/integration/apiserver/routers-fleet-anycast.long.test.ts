// SPDX-License-Identifier: Apache-2.0
/** Tests one anycast address in three clusters, with two routers and a client behind them. */
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('three clusters share one anycast address through health check failures, misconfiguration and partitions', async () => {
  await runScriptInSandbox([join(import.meta.dirname, 'routers-fleet-anycast-cases.ts')])
})
