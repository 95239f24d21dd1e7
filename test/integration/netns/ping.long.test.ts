// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('the nftables agent writes the ping rules without a sanitizer error', async () => {
  await runScriptInSandbox([join(import.meta.dirname, 'ping-cases.ts'), 'sanitized'])
})
