// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('the nftables agent writes and repairs the return path without a sanitizer error', async () => {
  await runScriptInSandbox([join(import.meta.dirname, 'return-path-rules-cases.ts'), 'long', 'sanitized'])
})
