// SPDX-License-Identifier: Apache-2.0
/**
 * Tests what third-party routers receive for the guides' BGP code blocks, with nodes, routers and a client on one link
 * in network namespaces of a temporary sandbox.
 */
import { join } from 'node:path'
import { test } from 'node:test'
import { buildNativeTestTool } from '../../framework/netns/network-namespace.ts'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('FRR and BIRD get the sessions and routes that the third-party BGP guides describe', async () => {
  buildNativeTestTool('test/integration/netns/tap.c') // This also builds the native addon.
  await runScriptInSandbox([join(import.meta.dirname, 'routers-cases.ts')])
})
