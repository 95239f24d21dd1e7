// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('speakers avoid a split brain and report the problem when port 7946 is blocked between two of three nodes', async () => {
  await runScriptInSandbox([join(import.meta.dirname, 'gossip-port-blocked-cases.ts')])
})
