// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('the nftables agent writes and deletes the table of each feature independently', async () => {
  await runScriptInSandbox([join(import.meta.dirname, 'nftables-features-cases.ts')])
})
