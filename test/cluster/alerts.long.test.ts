// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the alert rules against the metrics of real failures, with speakers, a controller and routers in sandboxed
 * network namespaces.
 */
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../lab/failover-sandbox.ts'
import { buildNativeTestTool } from '../lab/wire-namespace.ts'

test('Prometheus alerts fire during their failure and at no other time', async () => {
  buildNativeTestTool('test/lab/tap.c') // This also builds the native addon.
  await runScriptInSandbox([join(import.meta.dirname, 'alerts-cases.ts')])
})
