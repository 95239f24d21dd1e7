// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the alert rules against the metrics of real failures, with speakers, a controller and routers in sandboxed
 * network namespaces.
 */
import { join } from 'node:path'
import { test } from 'node:test'
import { buildNativeTestTool } from '../../framework/netns/network-namespace.ts'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('Prometheus alerts fire during their failure and at no other time', async () => {
  buildNativeTestTool('test/integration/netns/tap.c') // This also builds the native addon.
  await runScriptInSandbox([join(import.meta.dirname, 'alerts-cases.ts')])
})
