// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the Grafana dashboards with nodes, routers and Prometheus on one link, in network namespaces of a temporary
 * sandbox.
 */
import { join } from 'node:path'
import { test } from 'node:test'
import { buildNativeTestTool } from '../../framework/netns/network-namespace.ts'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('Grafana dashboards show the failures of an unhealthy cluster', async () => {
  buildNativeTestTool('test/integration/netns/tap.c') // This also builds the native addon.
  await runScriptInSandbox([join(import.meta.dirname, 'dashboards-cases.ts')])
})
