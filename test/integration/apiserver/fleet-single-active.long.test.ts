// SPDX-License-Identifier: Apache-2.0
/**
 * Tests two data centres with `strict: true` and a witness API server: routers, DNS servers and balancers never send
 * traffic to both.
 */
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('a fleet in strict mode never serves from two data centres at once', async () => {
  await runScriptInSandbox([join(import.meta.dirname, 'fleet-single-active-cases.ts')])
})
