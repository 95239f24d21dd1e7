// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('speakers tolerate a blocked gossip port between two of three nodes', async () => {
  await runScriptInSandbox([join(import.meta.dirname, 'indirect-reachability-cases.ts')])
})
