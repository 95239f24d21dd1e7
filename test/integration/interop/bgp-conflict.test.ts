// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('the speaker does not displace the BGP session of another daemon on the node', async () => {
  await runScriptInSandbox([join(import.meta.dirname, 'bgp-conflict-cases.ts')])
})
