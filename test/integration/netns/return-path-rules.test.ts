// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('the nftables agent sends replies back through the gateway', async () => {
  await runScriptInSandbox([join(import.meta.dirname, 'return-path-rules-cases.ts')])
})
