// SPDX-License-Identifier: Apache-2.0
/** Follows the runbooks during real failures, with nodes, routers and a client on one link in a sandbox. */
import { join } from 'node:path'
import { test } from 'node:test'
import { buildNativeTestTool } from '../../framework/netns/network-namespace.ts'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('the commands of each runbook reveal the cause of its alert', async () => {
  buildNativeTestTool('test/integration/netns/tap.c') // This also builds the native addon.
  await runScriptInSandbox([join(import.meta.dirname, 'runbooks-cases.ts')])
})
